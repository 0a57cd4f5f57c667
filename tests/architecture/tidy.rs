//! Style rules that no other tool checks.

use std::{fs, path::Path};

use crate::{read, root};

/// Generated directories.
const MADE: [&str; 6] = ["target", ".git", "node_modules", ".venv", "__pycache__", ".pytest_cache"];

/// Extensions of hand-written files.
const WRITTEN: [&str; 11] = ["rs", "toml", "md", "proto", "sql", "sh", "py", "ts", "yaml", "yml", "json"];

/// All hand-written files, relative to the root.
pub(crate) fn files() -> impl Iterator<Item = String> {
    let mut found = Vec::new();
    walk(&root(), "", &mut found);
    found.sort();
    found.into_iter()
}

fn walk(folder: &Path, prefix: &str, found: &mut Vec<String>) {
    for entry in fs::read_dir(folder).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        let path = format!("{prefix}{name}");
        let kind = entry.file_type().unwrap();
        if kind.is_dir() && !MADE.contains(&name.as_str()) {
            walk(&entry.path(), &format!("{path}/"), found);
        } else if kind.is_file() && (written(&name) || name == "Makefile" || prefix == ".ci/") {
            found.push(path);
        }
    }
}

fn written(name: &str) -> bool {
    let kind = Path::new(name).extension().and_then(|kind| kind.to_str());
    kind.is_some_and(|kind| WRITTEN.contains(&kind)) && name != "package-lock.json"
}

fn rust() -> impl Iterator<Item = String> {
    files().filter(|path| path.ends_with(".rs"))
}

/// Whether a file contains only tests.
fn is_test(path: &str) -> bool {
    path.contains("/tests/") || path.ends_with("tests.rs")
}

#[test]
fn nothing_is_left_for_later() {
    // Split in two, so that this file does not match.
    let words = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("todo", "!("), concat!("unimplemented", "!(")];
    let mut found = Vec::new();
    for path in files() {
        for (number, line) in read(&path).lines().enumerate() {
            if words.iter().any(|word| line.contains(word)) {
                found.push(format!("{path}:{}: {}", number + 1, line.trim()));
            }
        }
    }
    assert!(found.is_empty(), "say what is so, or open an issue:\n{}", found.join("\n"));
}

#[test]
fn modules_say_what_they_are() {
    let silent: Vec<String> = rust().filter(|path| !is_test(path) && !read(path).starts_with("//!")).collect();
    assert!(silent.is_empty(), "a file begins with a line that says what it holds:\n{}", silent.join("\n"));
}

#[test]
fn tests_do_not_sleep_for_luck() {
    let sleeping: Vec<String> = rust()
        .filter(|path| !path.starts_with("bench/") && !path.starts_with("tests/architecture/"))
        .filter(|path| read(path).contains("std::thread::sleep(") || read(path).contains(" thread::sleep("))
        .collect();
    assert!(sleeping.is_empty(), "wait on a predicate or on paused time:\n{}", sleeping.join("\n"));
}

/// Without `biased;` tokio orders the branches with an unseeded RNG, and simulations would not be reproducible.
#[test]
fn selects_poll_in_a_fixed_order() {
    let is_fair = |branches: &str| {
        let mut lines = branches.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("//"));
        lines.next() != Some("biased;")
    };
    let fair: Vec<String> = rust()
        .filter(|path| !is_test(path) && !path.starts_with("tests/") && !path.starts_with("bench/"))
        .filter(|path| read(path).split("select! {").skip(1).any(is_fair))
        .collect();
    assert!(fair.is_empty(), "a select! begins with `biased;`:\n{}", fair.join("\n"));
}

/// The simulator links tokio's `test-util` into the binary. It has no effect until a clock is paused, which only a
/// simulation may do.
#[test]
fn only_the_simulator_pauses_the_clock() {
    let pauses = |path: &String| {
        let text = read(path);
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        ["start_paused", "time::pause", "time::advance"].iter().any(|call| product.contains(call))
    };
    let pausing: Vec<String> =
        rust().filter(|path| !is_test(path) && !path.starts_with("tests/")).filter(pauses).collect();
    assert_eq!(pausing, ["chaos-tests/src/simulate/mod.rs"]);
}

#[test]
fn the_readme_shows_the_example_as_it_is() {
    let readme = read("README.md");
    let shown = readme.split("```python\n").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
    assert!(read("examples/hello.py").ends_with(shown), "README.md and examples/hello.py differ");
}

/// Whether a Markdown page has a heading with this anchor, as GitHub derives anchors.
fn has_heading(page: &Path, anchor: &str) -> bool {
    let text = fs::read_to_string(page).unwrap();
    text.lines().filter(|line| line.starts_with('#')).any(|heading| {
        let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        words.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).eq(anchor.chars())
    })
}

#[test]
fn links_lead_somewhere() {
    let mut broken = Vec::new();
    for path in files().filter(|path| path.ends_with(".md")) {
        let folder = root().join(&path).parent().unwrap().to_path_buf();
        for target in read(&path).split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let page = if file.is_empty() { root().join(&path) } else { folder.join(file) };
            if !file.contains(':') && !(page.exists() && (anchor.is_empty() || has_heading(&page, anchor))) {
                broken.push(format!("{path}: {target}"));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}
