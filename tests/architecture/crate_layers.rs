//! A crate depends only on lower layers. These tests compare `docs/architecture/layers.md` with `cargo metadata`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use cargo_metadata::{DependencyKind, Metadata, MetadataCommand, Package};

use crate::{
    markdown::{table, words},
    read, root,
};

const DOCUMENT: &str = "docs/architecture/layers.md";

/// The workspace's own packages; external dependencies are not resolved.
static METADATA: LazyLock<Metadata> = LazyLock::new(|| {
    let manifest = root().join("Cargo.toml");
    MetadataCommand::new().manifest_path(manifest).no_deps().exec().unwrap()
});

/// Each crate's documented layer.
fn layers() -> BTreeMap<String, u32> {
    table(&read(DOCUMENT), "Layers").into_iter().map(|row| (row[1].clone(), row[0].parse().unwrap())).collect()
}

/// A crate's dependencies; with `dev`, its dev-dependencies too.
fn dependencies(package: &Package, dev: bool) -> BTreeSet<&str> {
    let wanted = |kind| dev || kind != DependencyKind::Development;
    let all = package.dependencies.iter().filter(|dependency| wanted(dependency.kind));
    all.map(|dependency| dependency.name.as_str()).collect()
}

fn none_wrong(wrong: &[String]) {
    assert!(wrong.is_empty(), "{} (see {DOCUMENT}):\n{}", wrong.len(), wrong.join("\n"));
}

#[test]
fn every_crate_has_a_layer() {
    let crates: BTreeSet<String> = METADATA.packages.iter().map(|package| package.name.to_string()).collect();
    let known: BTreeSet<String> = layers().into_keys().collect();
    assert_eq!(crates, known, "the workspace and the table in {DOCUMENT} name different crates");
}

#[test]
fn crates_are_in_their_documented_directories() {
    let paths: BTreeMap<String, String> =
        table(&read(DOCUMENT), "Layers").into_iter().map(|row| (row[1].clone(), row[2].clone())).collect();
    let root = root().canonicalize().unwrap();
    for package in &METADATA.packages {
        let folder = package.manifest_path.parent().unwrap().as_std_path();
        let folder = folder.strip_prefix(&root).unwrap().display().to_string();
        assert_eq!(paths[package.name.as_str()].trim_end_matches('/'), folder, "{}", package.name);
    }
}

#[test]
fn dependencies_go_down() {
    let layers = layers();
    let mut wrong = Vec::new();
    for package in &METADATA.packages {
        let own = layers[package.name.as_str()];
        for name in dependencies(package, false) {
            if let Some(layer) = layers.get(name).filter(|layer| **layer >= own) {
                wrong.push(format!("{} (layer {own}) depends on {name} (layer {layer})", package.name));
            }
        }
    }
    none_wrong(&wrong);
}

/// Tests may use crates of their own layer, but none of a higher one.
#[test]
fn tests_do_not_reach_up() {
    let layers = layers();
    let mut wrong = Vec::new();
    for package in &METADATA.packages {
        let own = layers[package.name.as_str()];
        for name in dependencies(package, true) {
            if let Some(layer) = layers.get(name).filter(|layer| **layer > own) {
                wrong.push(format!("tests of {} (layer {own}) use {name} (layer {layer})", package.name));
            }
        }
    }
    none_wrong(&wrong);
}

#[test]
fn confined_dependencies_stay_confined() {
    let mut wrong = Vec::new();
    for row in table(&read(DOCUMENT), "Confined dependencies") {
        let allowed = words(&row[1]);
        for outside in words(&row[0]) {
            let users =
                METADATA.packages.iter().filter(|package| dependencies(package, true).contains(outside.as_str()));
            let others = users.filter(|package| !allowed.contains(&package.name.to_string()));
            wrong.extend(others.map(|package| format!("{} depends on {outside}", package.name)));
        }
    }
    none_wrong(&wrong);
}

#[test]
fn machines_are_pure() {
    let document = read(DOCUMENT);
    let allowed: BTreeSet<String> =
        table(&document, "Dependencies of state machines").into_iter().map(|row| row[0].clone()).collect();
    let layers = layers();
    let mut wrong = Vec::new();
    for package in &METADATA.packages {
        if !package.manifest_path.as_str().contains("/core/") {
            continue;
        }
        for name in dependencies(package, false) {
            if !layers.contains_key(name) && !allowed.contains(name) {
                wrong.push(format!("{} depends on {name}", package.name));
            }
        }
    }
    none_wrong(&wrong);
}

#[test]
fn every_crate_uses_the_workspace_lints() {
    for package in &METADATA.packages {
        let manifest = std::fs::read_to_string(&package.manifest_path).unwrap();
        assert!(manifest.contains("[lints]\nworkspace = true"), "{} has lints of its own", package.name);
        assert!(package.description.is_some(), "{} does not say what it is", package.name);
    }
}
