//! The dynamic configuration keys that this server supports. They are declared where their values are used: see
//! [`mod@perdure_kernel::settings`].

use std::sync::LazyLock;

pub use perdure_kernel::settings::{Range, Served, Setting};
use perdure_kernel::{
    Limits,
    limits::RequestSettings,
    settings::{
        ArchiveSettings, ClusterFrontendSettings, ConnectionSettings, DeletionRules, FrontendSettings, Group,
        JobSettings, MemorySettings, NamespaceSettings, Partitions, QueueSettings, RegistrySettings, StoreRates,
        VisibilitySettings, VisibilityWriteMode,
    },
};

use crate::{format_duration, value::Value};

/// Every supported key.
pub static SERVED: LazyLock<Vec<Served>> = LazyLock::new(|| {
    [
        Limits::keys(),
        RequestSettings::keys(),
        Partitions::keys(),
        QueueSettings::keys(),
        RegistrySettings::keys(),
        JobSettings::keys(),
        DeletionRules::keys(),
        FrontendSettings::keys(),
        ConnectionSettings::keys(),
        MemorySettings::keys(),
        VisibilitySettings::keys(),
        ArchiveSettings::keys(),
        NamespaceSettings::keys(),
        StoreRates::keys(),
        ClusterFrontendSettings::keys(),
    ]
    .concat()
});

/// Keys that have a fixed value in this server. Test harnesses and operators often set them, so that value is accepted
/// silently. Any other value causes a warning.
pub static FIXED: &[(&str, Value)] = &[
    ("frontend.enableServerVersionCheck", Value::Bool(false)),
    ("frontend.keepAlivePermitWithoutStream", Value::Bool(true)),
    ("frontend.enablePrincipalPropagation", Value::Bool(false)),
    ("frontend.enableTokenNamespaceEnforcement", Value::Bool(true)),
    ("frontend.exposeAuthorizerErrors", Value::Bool(false)),
    ("history.allowResetWithPendingChildren", Value::Bool(true)),
    ("history.cacheSizeBasedLimit", Value::Bool(true)),
    ("history.enableDropRepeatedWorkflowTaskFailures", Value::Bool(false)),
    ("history.enableUpdateCallbacks", Value::Bool(false)),
    ("history.enableUpdateWithStartRetryOnClosedWorkflowAbort", Value::Bool(true)),
    ("history.enableUpdateWithStartRetryableErrorOnClosedWorkflowAbort", Value::Bool(true)),
    ("system.enableStickyQuery", Value::Bool(true)),
    // Reset points are rebuilt from history, so they must not depend on a setting that can change.
    ("history.historyMaxAutoResetPoints", Value::Int(20)),
    ("system.forceSearchAttributesCacheRefreshOnRead", Value::Bool(true)),
];

/// Converts a value to its key's type. The error describes the accepted values.
pub(crate) fn read(served: &Served, value: &Value) -> Result<Setting, &'static str> {
    let setting = match served.default {
        Setting::Count(_) => value
            .as_int()
            .and_then(|value| usize::try_from(value).ok())
            .map(Setting::Count)
            .ok_or("a whole number of 0 or more"),
        Setting::Ratio(_) => value
            .as_float()
            .filter(|value| value.is_finite() && *value >= 0.0)
            .map(Setting::Ratio)
            .ok_or("a number of 0 or more"),
        Setting::Switch(_) => value.as_bool().map(Setting::Switch).ok_or("true or false"),
        Setting::Time(_) => value.as_duration().map(Setting::Time),
        Setting::Addresses(_) => value.as_addresses().map(|rules| Setting::Addresses(rules.into())),
        Setting::Names(_) => value.as_names().map(Setting::Names).ok_or("a list of names"),
        Setting::VisibilityWriteMode(_) => match value {
            Value::Text(name) => VisibilityWriteMode::from_name(name),
            // YAML may parse unquoted `off` and `on` as booleans.
            Value::Bool(false) => Some(VisibilityWriteMode::First),
            Value::Bool(true) => Some(VisibilityWriteMode::Second),
            Value::Null | Value::Int(_) | Value::Float(_) | Value::List(_) | Value::Map(_) => None,
        }
        .map(Setting::VisibilityWriteMode)
        .ok_or("off, on or dual"),
        Setting::Text(_) => value.as_text().map(Setting::Text).ok_or("a string"),
        Setting::Retries(_) => value.as_retries().map(Setting::Retries),
    }?;
    match served.range {
        Range::Positive | Range::UpTo(_) if setting.is_zero() => Err("a value above 0"),
        range => Ok(setting.within(range)),
    }
}

/// Formats a value in file syntax.
pub fn written(setting: &Setting) -> String {
    match setting {
        Setting::Count(value) => value.to_string(),
        // Debug keeps the point, so that the value stays a float when read again.
        Setting::Ratio(value) => format!("{value:?}"),
        Setting::Switch(value) => value.to_string(),
        Setting::Time(value) => format_duration(*value),
        Setting::Addresses(allowed) => {
            let shown = allowed
                .rules()
                .iter()
                .map(|rule| format!("{{Pattern: {:?}, AllowInsecure: {}}}", rule.pattern, rule.allow_insecure));
            format!("[{}]", shown.collect::<Vec<_>>().join(", "))
        }
        Setting::Names(names) => format!("{names:?}"),
        Setting::VisibilityWriteMode(writes) => format!("{:?}", writes.name()),
        Setting::Text(text) => format!("{text:?}"),
        Setting::Retries(it) => format!(
            "{{InitialInterval: {}, BackoffCoefficient: {:?}, MaximumIntervalCoefficient: {:?}, MaximumAttempts: {}}}",
            format_duration(it.initial_interval),
            it.backoff_coefficient,
            it.maximum_interval_coefficient,
            it.maximum_attempts
        ),
    }
}

/// A key's index in the table. The name is case-insensitive.
pub(crate) fn slot(name: &str) -> Option<usize> {
    SERVED.iter().position(|served| served.name.eq_ignore_ascii_case(name))
}

/// The fixed value of a [`FIXED`] key.
pub(crate) fn fixed(name: &str) -> Option<&'static Value> {
    FIXED.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::BTreeSet;

    use super::*;
    use crate::{Scope, known_key};

    #[test]
    fn the_table_agrees_with_the_list_of_keys() {
        for served in SERVED.iter() {
            let known = known_key(served.name).unwrap();
            assert_eq!(known.name, served.name);
            assert_eq!(known.scope, served.scope, "{}", served.name);
            let kind = match served.default {
                Setting::Count(_) => "int",
                Setting::Ratio(_) => "float",
                Setting::Switch(_) => "bool",
                Setting::Time(_) => "duration",
                Setting::Addresses(_) | Setting::Retries(_) => "struct",
                Setting::Names(_) => "list<string",
                Setting::VisibilityWriteMode(_) | Setting::Text(_) => "string",
            };
            assert!(known.kind.starts_with(kind), "{}", served.name);
            // Lookups support only these three scopes.
            assert!(matches!(served.scope, Scope::Global | Scope::Namespace | Scope::TaskQueue));
        }
        for (name, value) in FIXED {
            let known = known_key(name).unwrap();
            let kind = if matches!(value, Value::Bool(_)) { "bool" } else { "int" };
            assert_eq!((known.name, known.kind), (*name, kind));
            assert_eq!(slot(name), None, "{name} is both served and fixed");
        }
    }

    #[test]
    fn no_key_is_served_twice() {
        let names: BTreeSet<_> = SERVED.iter().map(|served| served.name).collect();
        assert_eq!(names.len(), SERVED.len());
    }

    #[test]
    fn defaults_are_in_range() {
        for served in SERVED.iter() {
            assert!(served.range == Range::Any || !served.default.is_zero(), "{}", served.name);
            assert_eq!(served.default.clone().within(served.range), served.default, "{}", served.name);
        }
    }
}
