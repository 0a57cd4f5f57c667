//! A history shard's module may import only from its own and earlier layers. The table in the shard's documentation
//! defines the layers.

use std::collections::BTreeMap;

use crate::{read, tidy::files};

const FOLDER: &str = "actors/history/src/shard";

/// Each module's layer number.
fn layers() -> BTreeMap<String, usize> {
    let text = read(&format!("{FOLDER}/mod.rs"));
    let table: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("//! |")).collect();
    let modules = |(layer, row): (usize, &&str)| {
        let names = row.split('`').skip(1).step_by(2).map(str::to_owned);
        names.map(|name| (name, layer)).collect::<Vec<_>>()
    };
    table.iter().enumerate().flat_map(modules).collect()
}

/// Expands a `use` tree into paths.
fn paths(tree: &str, prefix: &str, found: &mut Vec<String>) {
    let (mut depth, mut start) = (0, 0);
    let ends = tree.char_indices().filter(|(_, letter)| {
        depth += i32::from(*letter == '{') - i32::from(*letter == '}');
        *letter == ',' && depth == 0
    });
    for end in ends.map(|(at, _)| at).chain([tree.len()]).collect::<Vec<_>>() {
        let branch = tree[start..end].trim();
        start = (end + 1).min(tree.len());
        match branch.split_once('{') {
            Some((path, inner)) => paths(inner.trim_end_matches('}'), &format!("{prefix}{path}"), found),
            None if branch.is_empty() => {}
            None => found.push(format!("{prefix}{branch}")),
        }
    }
}

/// The shard modules that a file imports with `use`.
fn named(path: &str, text: &str) -> Vec<String> {
    // In the shard's top folder its modules are siblings; in a subfolder they are one level up.
    let beside = !path.contains('/') || path.ends_with("/mod.rs");
    let mut found = Vec::new();
    let code = text.split("#[cfg(test)]").next().unwrap_or(text);
    for declaration in code.split("\nuse ").skip(1) {
        let tree: String = declaration.split(';').next().unwrap_or("").split_whitespace().collect();
        paths(&tree, "", &mut found);
    }
    let prefix = |path: &String| {
        let beside = if beside { path.strip_prefix("super::") } else { None };
        beside.or_else(|| path.strip_prefix("crate::shard::")).map(str::to_owned)
    };
    found.iter().filter_map(prefix).map(|path| path.split("::").next().unwrap_or("").to_owned()).collect()
}

#[test]
fn modules_of_a_shard_name_no_later_layer() {
    let layers = layers();
    let mut wrong = Vec::new();
    for path in files().filter_map(|path| path.strip_prefix(&format!("{FOLDER}/")).map(str::to_owned)) {
        let module = path.split('/').next().unwrap_or("").trim_end_matches(".rs");
        if module == "mod" {
            continue;
        }
        let own = *layers.get(module).unwrap_or_else(|| panic!("the table in {FOLDER}/mod.rs has no {module}"));
        for name in named(&path, &read(&format!("{FOLDER}/{path}"))) {
            if layers.get(&name).is_some_and(|layer| *layer > own) {
                wrong.push(format!("{path} names {name}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn reads_use_declarations() {
    let text =
        "//! x\n\nuse std::fmt;\n\nuse super::{Shard, load::{a, b::c}, memory::Job};\nuse crate::shard::ledger;\n";
    assert_eq!(named("timers.rs", text), ["Shard", "load", "load", "memory", "ledger"]);
    assert_eq!(named("calls/start.rs", text), ["ledger"]);
}
