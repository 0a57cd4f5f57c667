//! Dynamic settings: values that an operator can change at run time, under Temporal's dynamic configuration keys.
//!
//! Each setting is declared once, as a field of the struct that uses it, with its key, default and description.
//! [`settings!`](crate::settings!) generates the rest. Defaults are Temporal's unless the field explains why not.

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

/// A dynamic configuration key that this server supports.
#[derive(Clone, Debug)]
pub struct Served {
    /// Name as Temporal spells it.
    pub name: &'static str,
    /// The constraints that the key's entries may have.
    pub scope: Scope,
    /// The default value. Its variant is the key's type.
    pub default: Setting,
    /// The accepted values.
    pub range: Range,
    /// The description shown to operators: the field's doc comment.
    pub feeds: String,
}

/// The constraints that a key's entries may have.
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
    /// By history task type.
    HistoryTaskType,
    /// By namespace and destination of an outbound call.
    Destination,
    /// By CHASM task type.
    ChasmTaskType,
}

/// The values that a key accepts. Negative numbers and durations are always rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Range {
    /// Every value of the type.
    Any,
    /// Every value of the type except 0.
    Positive,
    /// Every value except 0, capped at this number (of seconds, for a duration).
    UpTo(u32),
}

/// A typed value.
#[derive(Clone, Debug, PartialEq)]
pub enum Setting {
    /// A count or a size in bytes.
    Count(usize),
    /// A factor.
    Ratio(f64),
    /// A boolean.
    Switch(bool),
    /// A duration.
    Time(Duration),
    /// Allowed callback addresses.
    Addresses(AllowedAddresses),
    /// A list of names.
    Names(Vec<String>),
    /// Which of two visibility stores are written.
    VisibilityWriteMode(VisibilityWriteMode),
    /// A string.
    Text(String),
    /// Defaults for unset fields of a retry policy.
    Retries(RetryDefaults),
}

/// A Rust type that a [`Setting`] can hold.
pub trait SettingType: Sized {
    /// Returns the value if the setting has this type. Numbers that do not fit saturate.
    fn of(setting: &Setting) -> Option<Self>;

    /// The value as a setting.
    fn into_setting(self) -> Setting;
}

/// Settings that are read together.
pub trait Group: Sized {
    /// The keys of the group's fields.
    fn keys() -> Vec<Served>;

    /// Builds the group from the values that `find` returns, with defaults for the other keys.
    fn read<'a>(find: impl Fn(&'static str) -> Option<&'a Setting>) -> Self;
}

/// Declares a [`Group`]: its struct, defaults and keys.
///
/// A line is `field: Type = default, "key" (Scope, Range);`, or `field: Type = default;` for a fixed value. The doc
/// comment of a field with a key is shown to operators, so it must make sense on its own.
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
    /// True if the value is a zero number or duration.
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

    /// Caps the value at the range's upper bound.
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
            /// A field without a key.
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
    fn values_are_capped_at_the_upper_bound() {
        assert_eq!(Setting::Count(10).within(Range::UpTo(9)), Setting::Count(9));
        assert_eq!(
            Setting::Time(Duration::from_secs(10)).within(Range::UpTo(9)),
            Setting::Time(Duration::from_secs(9))
        );
        assert_eq!(Setting::Count(10).within(Range::Positive), Setting::Count(10));
    }
}
