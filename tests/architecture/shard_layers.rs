//! A history shard's module may import from and call only its own and earlier layers. The table in the shard's
//! documentation defines the layers.

use std::collections::{BTreeMap, BTreeSet};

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

/// The methods in a file's `impl Shard` blocks, each with the names that it calls on the shard.
fn methods(text: &str) -> Vec<(String, BTreeSet<String>)> {
    let name = |text: &str| text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or("").to_owned();
    let blocks = text.split("\nimpl Shard {\n").skip(1).filter_map(|rest| rest.split("\n}\n").next());
    let method = |code: &str| {
        let lines = code.lines().map(str::trim).filter(|line| !line.starts_with("//"));
        let code: String = lines.collect();
        let own = name(code.split_once("fn ")?.1);
        let uses = ["self.", "shard.", "Self::"].into_iter().flat_map(|receiver| code.split(receiver).skip(1));
        // A field may have the name of a method.
        let calls = uses.map(|rest| (name(rest), rest)).filter(|(name, rest)| rest[name.len()..].starts_with('('));
        Some((own, calls.map(|(name, _)| name).collect()))
    };
    blocks.flat_map(|block| block.split("\n    }")).filter_map(method).collect()
}

/// The shard's files: path, layer and text. The actor is the last layer.
fn shard_files() -> Vec<(String, usize, String)> {
    let layers = layers();
    let file = |path: String| {
        let module = path.split('/').next().unwrap_or("").trim_end_matches(".rs");
        let layer = if module == "mod" { Some(&usize::MAX) } else { layers.get(module) };
        let layer = *layer.unwrap_or_else(|| panic!("the table in {FOLDER}/mod.rs has no {module}"));
        let text = read(&format!("{FOLDER}/{path}"));
        (path, layer, text)
    };
    files().filter_map(|path| path.strip_prefix(&format!("{FOLDER}/")).map(str::to_owned)).map(file).collect()
}

#[test]
fn modules_of_a_shard_use_no_later_layer() {
    let (files, mut layers, mut wrong) = (shard_files(), layers(), Vec::new());
    for (_, layer, text) in &files {
        layers.extend(methods(text).into_iter().map(|(name, _)| (format!("{name}()"), *layer)));
    }
    for (path, own, text) in &files {
        let calls = methods(text).into_iter().flat_map(|(_, calls)| calls).map(|name| format!("{name}()"));
        let later = named(path, text).into_iter().chain(calls).filter(|name| layers.get(name) > Some(own));
        wrong.extend(later.map(|name| format!("{path} uses {name}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn methods_of_a_shard_call_each_other_in_no_cycle() {
    let mut left: BTreeMap<_, _> = shard_files().iter().flat_map(|(.., text)| methods(text)).collect();
    assert!(left.get("accept").is_some_and(|calls| calls.contains("submit")), "the methods were not found");
    // Remove methods that call none of those left. What stays leads to a cycle.
    while let Some((leaf, _)) =
        left.iter().find(|(own, calls)| calls.iter().all(|to| to == *own || !left.contains_key(to)))
    {
        left.remove(&leaf.clone());
    }
    assert!(left.is_empty(), "{:?}", left.keys());
}

#[test]
fn reads_calls() {
    let text =
        "\nimpl Shard {\n    /// self.x()\n    fn a(&self) {\n        self\n            .b(self.c.d());\n    }\n}\n";
    assert_eq!(methods(text), [("a".to_owned(), BTreeSet::from(["b".to_owned()]))]);
}

#[test]
fn reads_use_declarations() {
    let text =
        "//! x\n\nuse std::fmt;\n\nuse super::{Shard, load::{a, b::c}, memory::Job};\nuse crate::shard::ledger;\n";
    assert_eq!(named("timers.rs", text), ["Shard", "load", "load", "memory", "ledger"]);
    assert_eq!(named("calls/start.rs", text), ["ledger"]);
}
