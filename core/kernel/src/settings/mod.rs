//! Settings: what an operator may change while a server runs, by the keys of Temporal's dynamic configuration.
//!
//! A setting is written once: as a field of the struct that its users hold, with its key, its default and what it
//! decides. [`settings!`](crate::settings!) makes the rest of it. Defaults are Temporal's unless the field says why not.

mod frontend;
mod jobs;
mod namespace;
mod node;
mod queue;
mod visibility;

use std::time::Duration;

pub use frontend::{ConnectionSettings, FrontendSettings};
pub use jobs::{ArchiveSettings, DeletionRules, JobSettings, MemorySettings};
pub use namespace::NamespaceSettings;
pub use node::{ClusterFrontendSettings, StoreRates, share_of};
pub use queue::{Partitions, QueueSettings, RegistrySettings};
pub use visibility::{VisibilitySettings, VisibilityWriteMode};

use crate::{AllowedAddresses, retry_policy::RetryDefaults};

/// A key that is served.
#[derive(Clone, Debug)]
pub struct Served {
    /// Name as Temporal spells it.
    pub name: &'static str,
    /// What its entries may be constrained by.
    pub scope: Scope,
    /// Value without any entry. Its variant is the key's type.
    pub default: Setting,
    /// Which values are taken.
    pub range: Range,
    /// What the value decides.
    pub feeds: String,
}

/// What the entries of a key may be constrained by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// One value for the whole server.
    Global,
    /// By namespace name.
    Namespace,
    /// By namespace id.
    NamespaceId,
    /// By namespace, task queue name and task queue type.
    TaskQueue,
    /// By shard number.
    Shard,
    /// By kind of history task.
    HistoryTaskType,
    /// By namespace and destination of an outbound call.
    Destination,
    /// By kind of a component's task.
    ChasmTaskType,
}

/// Which values a key takes. Negative numbers and durations are never taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Range {
    /// Every value of the type.
    Any,
    /// Every value of the type but 0.
    Positive,
    /// The same; what is above this number, or this number of seconds, counts as it.
    UpTo(u32),
}

/// A typed value.
#[derive(Clone, Debug, PartialEq)]
pub enum Setting {
    /// A count or a size in bytes.
    Count(usize),
    /// A factor.
    Ratio(f64),
    /// Something on or off.
    Switch(bool),
    /// A duration.
    Time(Duration),
    /// Addresses of callbacks.
    Addresses(AllowedAddresses),
    /// Names.
    Names(Vec<String>),
    /// Which of two stores lists are written to.
    VisibilityWriteMode(VisibilityWriteMode),
    /// A word.
    Text(String),
    /// What unset fields of a retry policy become.
    Retries(RetryDefaults),
}

/// A Rust type that a [`Setting`] can hold.
pub trait SettingType: Sized {
    /// The value, when the setting holds one of this type. Numbers that do not fit are cut.
    fn of(setting: &Setting) -> Option<Self>;

    /// The value as a setting.
    fn into_setting(self) -> Setting;
}

/// Settings that are read together.
pub trait Group: Sized {
    /// The keys that feed them.
    fn keys() -> Vec<Served>;

    /// The settings with the values that `find` has for their keys, and defaults for the rest.
    fn read<'a>(find: impl Fn(&'static str) -> Option<&'a Setting>) -> Self;
}

/// Makes a [`Group`]: its struct, its defaults, its keys.
///
/// A line is `field: Type = default, "key" (Scope, Range);`, or `field: Type = default;` for what cannot be set. The
/// comment above it says what the value decides.
#[macro_export]
macro_rules! settings {
    (
        $(#[$meta:meta])*
        pub struct $name:ident {
            $($(#[doc = $doc:literal])+ $field:ident: $kind:ty = $default:expr $(, $key:literal ($scope:ident, $range:expr))?;)*
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name {
            $($(#[doc = $doc])+ $(#[doc = concat!("\n`", $key, "`")])? pub $field: $kind,)*
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $default,)* }
            }
        }

        impl $crate::settings::Group for $name {
            fn keys() -> Vec<$crate::settings::Served> {
                #[allow(unused_imports, reason = "some have none of the ranges")]
                use $crate::settings::Range::*;
                let standard = Self::default();
                let mut keys = Vec::new();
                $(
                    #[allow(unused_variables, reason = "some have no key")]
                    let feeds = [$($doc),+];
                    $(keys.push($crate::settings::Served {
                        name: $key,
                        scope: $crate::settings::Scope::$scope,
                        default: $crate::settings::SettingType::into_setting(standard.$field),
                        range: $range,
                        feeds: feeds.map(str::trim).join(" "),
                    });)?
                )*
                keys
            }

            fn read<'a>(find: impl Fn(&'static str) -> Option<&'a $crate::settings::Setting>) -> Self {
                let standard = Self::default();
                Self {
                    $($field: {
                        let value = standard.$field;
                        $(let value = find($key).and_then($crate::settings::SettingType::of).unwrap_or(value);)?
                        value
                    },)*
                }
            }
        }
    };
}

impl Setting {
    /// Whether it is nothing.
    pub fn is_zero(&self) -> bool {
        match self {
            Self::Count(value) => *value == 0,
            Self::Ratio(value) => *value == 0.0,
            Self::Switch(_)
            | Self::Addresses(_)
            | Self::Names(_)
            | Self::VisibilityWriteMode(_)
            | Self::Text(_)
            | Self::Retries(_) => false,
            Self::Time(value) => value.is_zero(),
        }
    }

    /// The value, or the greatest that a range has.
    #[must_use]
    pub fn within(self, range: Range) -> Self {
        match (self, range) {
            (Self::Count(value), Range::UpTo(most)) => Self::Count(value.min(usize::try_from(most).unwrap_or(value))),
            (Self::Ratio(value), Range::UpTo(most)) => Self::Ratio(value.min(most.into())),
            (Self::Time(value), Range::UpTo(most)) => Self::Time(value.min(Duration::from_secs(most.into()))),
            (value, Range::Any | Range::Positive | Range::UpTo(_)) => value,
        }
    }
}

macro_rules! setting_types {
    ($($kind:ident: $rust:ty),*) => {
        $(impl SettingType for $rust {
            fn of(setting: &Setting) -> Option<Self> {
                if let Setting::$kind(value) = setting { Some(value.clone()) } else { None }
            }

            fn into_setting(self) -> Setting {
                Setting::$kind(self)
            }
        })*
    };
}

setting_types!(
    Count: usize,
    Ratio: f64,
    Switch: bool,
    Time: Duration,
    Addresses: AllowedAddresses,
    Names: Vec<String>,
    Text: String,
    Retries: RetryDefaults
);

macro_rules! counts {
    ($($rust:ty),*) => {
        $(impl SettingType for $rust {
            fn of(setting: &Setting) -> Option<Self> {
                usize::of(setting).map(|value| Self::try_from(value).unwrap_or(Self::MAX))
            }

            fn into_setting(self) -> Setting {
                Setting::Count(usize::try_from(self).unwrap_or_default())
            }
        })*
    };
}

counts!(u32, i32);

#[cfg(test)]
mod tests {
    #![allow(unreachable_pub, reason = "what the macro makes is public")]
    use super::*;

    settings! {
        /// Some settings.
        pub struct Some3 {
            /// How many,
            /// and of what.
            count: u32 = 3, "a.count" (Global, UpTo(9));
            /// How long.
            time: Duration = Duration::from_secs(1), "a.time" (Namespace, Positive);
            /// What nobody can set.
            fixed: usize = 7;
        }
    }

    #[test]
    fn a_group_knows_its_keys_and_reads_them() {
        let keys = Some3::keys();
        let names: Vec<_> = keys.iter().map(|key| (key.name, key.scope, key.range)).collect();
        assert_eq!(names, [("a.count", Scope::Global, Range::UpTo(9)), ("a.time", Scope::Namespace, Range::Positive)]);
        assert_eq!((keys[0].feeds.as_str(), &keys[0].default), ("How many, and of what.", &Setting::Count(3)));
        assert_eq!(Some3::read(|_| None), Some3::default());
        let (count, time) = (Setting::Count(usize::MAX), Setting::Switch(true));
        let read = Some3::read(|key| Some(if key == "a.count" { &count } else { &time }));
        assert_eq!(read, Some3 { count: u32::MAX, ..Some3::default() });
    }

    #[test]
    fn a_range_has_an_end() {
        assert_eq!(Setting::Count(10).within(Range::UpTo(9)), Setting::Count(9));
        assert_eq!(
            Setting::Time(Duration::from_secs(10)).within(Range::UpTo(9)),
            Setting::Time(Duration::from_secs(9))
        );
        assert_eq!(Setting::Count(10).within(Range::Positive), Setting::Count(10));
    }
}
