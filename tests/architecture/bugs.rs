//! The patches that inject bugs for simulations to find still apply.

use std::{collections::BTreeMap, fs};

use crate::{markdown::table, read, root};

const FOLDER: &str = "chaos-tests/bugs";

/// The patches, by bug name.
fn patches() -> BTreeMap<String, String> {
    let names =
        fs::read_dir(root().join(FOLDER)).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let bugs = names.filter_map(|name| name.strip_suffix(".patch").map(str::to_owned));
    bugs.map(|bug| (bug.clone(), read(&format!("{FOLDER}/{bug}.patch")))).collect()
}

/// File, old text and new text of each change in a patch.
fn hunks(patch: &str) -> Vec<(String, String, String)> {
    let (mut path, mut hunks) = (String::new(), Vec::new());
    for line in patch.split_inclusive('\n') {
        if let Some(named) = line.strip_prefix("+++ b/") {
            named.trim_end().clone_into(&mut path);
        } else if line.starts_with("@@ ") {
            hunks.push((path.clone(), String::new(), String::new()));
        } else if line.starts_with("diff ") {
            path.clear();
        } else if let Some((_, old, new)) = hunks.last_mut().filter(|_| !path.is_empty()) {
            old.extend(line.strip_prefix([' ', '-']));
            new.extend(line.strip_prefix([' ', '+']));
        }
    }
    hunks
}

#[test]
fn deliberate_bugs_fit_the_code() {
    let (mut files, mut stale) = (BTreeMap::<String, String>::new(), Vec::new());
    for (bug, patch) in patches() {
        for (path, old, new) in hunks(&patch) {
            let text =
                files.entry(path.clone()).or_insert_with(|| if old.is_empty() { String::new() } else { read(&path) });
            if old.is_empty() {
                *text = new;
            } else if text.matches(&old).count() == 1 {
                *text = text.replace(&old, &new);
            } else {
                stale.push(format!("{bug}.patch: {path}"));
            }
        }
    }
    assert!(
        stale.is_empty(),
        "the lines around these bugs have changed, or are there twice. Correct them in the patch, or make the change anew \
         and put `git diff -U2` below its first lines:\n{}",
        stale.join("\n")
    );
}

#[test]
fn every_deliberate_bug_is_in_the_table() {
    let shown: Vec<String> = table(&read("docs/simulation.md"), "Bugs").into_iter().map(|row| row[0].clone()).collect();
    let bugs: Vec<String> = patches().into_keys().filter(|bug| bug != "switch").collect();
    assert!(bugs.len() >= 40, "{} bugs", bugs.len());
    assert_eq!(shown, bugs, "chaos-tests/bugs/run prints the table of docs/simulation.md");
}
