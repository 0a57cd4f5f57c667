//! Tells what is wrong with a configuration file of either kind.

use crate::{
    keys::{known_key, nearest, retired_key},
    load,
    node::{Data, Node},
    problem::{Cause, Position, Problem, Problems},
    static_config::StaticConfig,
    template::{Environment, render, template_line},
    wrapped,
};

/// Kinds of configuration files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// What a server is started with: stores, services, security.
    Static,
    /// Limits and switches that may change while it runs.
    Dynamic,
    /// Kubernetes' own, with files of either kind in it.
    ConfigMap,
    /// What Temporal's Helm chart makes both of.
    HelmValues,
}

/// What a check found.
#[derive(Clone, Debug, PartialEq)]
pub struct Checked {
    /// What the file was taken for, if that could be told.
    pub kind: Option<FileKind>,
    /// Everything found, in the order of the files.
    pub problems: Vec<Problem>,
}

/// Checks a file as people have it: rendered if it is a template, and found in a ConfigMap of Kubernetes or in the values
/// of Temporal's Helm chart. Without a kind its keys tell which it is.
pub fn check_file(text: &str, kind: Option<FileKind>, environment: Environment<'_>) -> Checked {
    if kind.is_none()
        && let Some(checked) = wrapped::check(text, environment)
    {
        return checked;
    }
    match render(text, environment) {
        Ok(rendered) => {
            let Checked { kind, problems } = check(&rendered.text, kind);
            Checked { kind, problems: problems.into_iter().map(|problem| rendered.placed(problem)).collect() }
        }
        Err(problem) => Checked { kind: Some(FileKind::Static), problems: vec![problem] },
    }
}

/// Checks the text of a file. Without a kind its top-level keys tell which it is.
pub fn check(text: &str, kind: Option<FileKind>) -> Checked {
    let kind = match kind {
        Some(kind) => kind,
        None => match kind_of(text) {
            Ok(kind) if is_empty(text) => {
                let text =
                    "the file is empty; if it is meant as dynamic configuration without entries, say --kind dynamic";
                let problem = Problem { at: Position::start(0), cause: Cause::Contradiction(text.to_owned()) };
                return Checked { kind: Some(kind), problems: vec![problem] };
            }
            Ok(kind) => kind,
            Err(problems) => return Checked { kind: None, problems },
        },
    };
    match kind {
        // Whoever says so means what is to be read.
        FileKind::Static | FileKind::ConfigMap | FileKind::HelmValues => check_merged(&[text]),
        FileKind::Dynamic => Checked { kind: Some(kind), problems: load::check(text) },
    }
}

/// Checks static files as the one configuration that they merge to, later ones over earlier ones.
pub fn check_merged(texts: &[&str]) -> Checked {
    let (config, mut problems) = StaticConfig::read(texts);
    problems.extend(config.unserved(&[]));
    problems.sort_by_key(|problem| problem.at);
    Checked { kind: Some(FileKind::Static), problems }
}

/// What the top-level keys of a text say it is.
fn kind_of(text: &str) -> Result<FileKind, Vec<Problem>> {
    if template_line(text).is_some() {
        return Ok(FileKind::Static);
    }
    let mut problems = Problems::default();
    let Some(root) = Node::parse(text, 0, &mut problems) else { return Err(problems.into_sorted()) };
    let keys = match &root.data {
        // Temporal's image brings an empty file of dynamic configuration along.
        Data::Null => return Ok(FileKind::Dynamic),
        Data::Map(entries) if entries.is_empty() => return Ok(FileKind::Dynamic),
        Data::Map(entries) => entries,
        Data::Scalar(..) | Data::List(_) => return Err(unrecognised(root.at)),
    };
    let is_section = |key: &str| StaticConfig::SECTIONS.contains(&key);
    if keys.iter().any(|entry| is_section(&entry.key)) {
        return Ok(FileKind::Static);
    }
    if keys.iter().any(|entry| is_dynamic(&entry.key)) {
        return Ok(FileKind::Dynamic);
    }
    // Nothing is known. A slip in the only key is told as such.
    if keys.iter().any(|entry| nearest(&entry.key, StaticConfig::SECTIONS).is_some()) {
        return Ok(FileKind::Static);
    }
    if keys.iter().any(|entry| entry.key.contains('.')) {
        return Ok(FileKind::Dynamic);
    }
    Err(unrecognised(root.at))
}

/// As a file is whose template did not render, or whose download failed.
fn is_empty(text: &str) -> bool {
    text.trim().is_empty()
}

fn is_dynamic(key: &str) -> bool {
    known_key(key).is_some() || retired_key(key).is_some()
}

fn unrecognised(at: Position) -> Vec<Problem> {
    vec![Problem { at, cause: Cause::Unrecognised }]
}
