//! Every declared setting is used.

use crate::{read, tidy};

/// Where settings are declared: see `core/kernel/src/settings`.
const DECLARED: [&str; 7] = [
    "core/kernel/src/limits.rs",
    "core/kernel/src/settings/frontend.rs",
    "core/kernel/src/settings/jobs.rs",
    "core/kernel/src/settings/visibility.rs",
    "core/kernel/src/settings/namespace.rs",
    "core/kernel/src/settings/node.rs",
    "core/kernel/src/settings/queue.rs",
];

/// The fields that keys set: `field: Type = default, "key" (Scope, Range);`.
fn fields(source: &str) -> impl Iterator<Item = &str> {
    let declarations = source.lines().map(str::trim).filter(|line| line.contains("\" (") && line.ends_with(");"));
    declarations.filter_map(|line| line.split_once(": ").map(|(field, _)| field))
}

/// Whether the source reads a field with this name.
fn reads(source: &str, field: &str) -> bool {
    let used = format!(".{field}");
    source.match_indices(&used).any(|(at, _)| {
        let next = source[at + used.len()..].chars().next();
        next.is_none_or(|next| !next.is_alphanumeric() && next != '_')
    })
}

#[test]
fn whatever_can_be_set_is_read_by_somebody() {
    let is_test = |path: &str| path.contains("/tests/") || path.starts_with("tests/") || path.ends_with("tests.rs");
    let sources: Vec<String> =
        tidy::files().filter(|path| path.ends_with(".rs") && !is_test(path)).map(|path| read(&path)).collect();
    let mut count = 0;
    for path in DECLARED {
        for field in fields(&read(path)) {
            count += 1;
            assert!(
                sources.iter().any(|source| reads(source, field)),
                "{path}: {field} is read by nobody: its key is idle"
            );
        }
    }
    assert!(count > 90, "only {count} settings were found");
}
