//! `perdure config keys`: lists the dynamic settings that this server acts on.

use perdure_config::{
    Scope,
    served::{SERVED, written},
};
use serde_json::{Value, json};

/// One dynamic setting.
struct Key {
    name: &'static str,
    /// The default as it is written in a file.
    default: String,
    scope: &'static str,
    meaning: &'static str,
}

/// All settings, sorted by key: a JSON array, or two lines of text each.
pub(crate) fn render(json: bool) -> String {
    let keys = keys().into_iter();
    if json {
        let object = |Key { name, default, scope, meaning }| {
            // Durations and YAML maps are not JSON, and become strings.
            let default = serde_json::from_str(&default).unwrap_or(Value::String(default));
            json!({ "key": name, "default": default, "scope": scope, "meaning": meaning })
        };
        return format!("{}\n", keys.map(object).collect::<Value>());
    }
    let lines =
        |Key { name, default, scope, meaning }| format!("{name} (default: {default}; scope: {scope})\n    {meaning}\n");
    keys.map(lines).collect()
}

fn keys() -> Vec<Key> {
    let mut keys: Vec<Key> = SERVED
        .iter()
        .map(|served| Key {
            name: served.name,
            default: written(&served.default),
            scope: scope(served.scope),
            meaning: &served.feeds,
        })
        .collect();
    keys.sort_by_key(|key| key.name.to_lowercase());
    keys
}

fn scope(scope: Scope) -> &'static str {
    match scope {
        Scope::Global => "global",
        Scope::Namespace => "namespace",
        Scope::NamespaceId => "namespace id",
        Scope::TaskQueue => "task queue",
        Scope::Shard => "shard",
        Scope::HistoryTaskType => "history task type",
        Scope::Destination => "destination",
        Scope::ChasmTaskType => "CHASM task type",
    }
}
