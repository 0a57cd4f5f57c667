//! Validates static and dynamic configuration files.

use crate::{
    keys::{known_key, nearest, retired_key},
    load,
    node::{Data, YamlNode},
    problem::{Cause, Position, Problem, Problems},
    static_config::StaticConfig,
    template::{Environment, render, template_line},
    wrapped,
};

/// Kinds of configuration files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// Startup configuration: stores, services, security.
    Static,
    /// Limits and switches that may change at run time.
    Dynamic,
    /// A Kubernetes ConfigMap that contains static or dynamic files.
    ConfigMap,
    /// Values of Temporal's Helm chart, from which it generates both kinds.
    HelmValues,
}

/// What a check found.
#[derive(Clone, Debug, PartialEq)]
pub struct Checked {
    /// The kind of file, if it could be determined.
    pub kind: Option<FileKind>,
    /// All problems, in file order.
    pub problems: Vec<Problem>,
}

/// Checks a file, which may be a template, a Kubernetes ConfigMap, or values of Temporal's Helm chart. If `kind` is
/// `None`, it is inferred from the keys.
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

/// Checks the text of a file. If `kind` is `None`, it is inferred from the top-level keys.
pub fn check(text: &str, kind: Option<FileKind>) -> Checked {
    let kind = match kind {
        Some(kind) => kind,
        None => match kind_of(text) {
            Ok(kind) if is_empty(text) => {
                let text =
                    "the file is empty; if it is meant as dynamic configuration without entries, pass --kind dynamic";
                let problem = Problem { at: Position::start(0), cause: Cause::Contradiction(text.to_owned()) };
                return Checked { kind: Some(kind), problems: vec![problem] };
            }
            Ok(kind) => kind,
            Err(problems) => return Checked { kind: None, problems },
        },
    };
    match kind {
        // A caller that passes a wrapper kind here is checking the static configuration itself.
        FileKind::Static | FileKind::ConfigMap | FileKind::HelmValues => check_merged(&[text]),
        FileKind::Dynamic => Checked { kind: Some(kind), problems: load::check(text) },
    }
}

/// Merges static files, with later ones overriding earlier ones, and checks the result.
pub fn check_merged(texts: &[&str]) -> Checked {
    let (config, mut problems) = StaticConfig::read(texts);
    problems.extend(config.unserved(&[]));
    problems.sort_by_key(|problem| problem.at);
    Checked { kind: Some(FileKind::Static), problems }
}

/// Infers the kind of file from its top-level keys.
fn kind_of(text: &str) -> Result<FileKind, Vec<Problem>> {
    if template_line(text).is_some() {
        return Ok(FileKind::Static);
    }
    let mut problems = Problems::default();
    let Some(root) = YamlNode::parse(text, 0, &mut problems) else { return Err(problems.into_sorted()) };
    let keys = match &root.data {
        // Temporal's image ships an empty dynamic configuration file.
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
    // No key is known. Guess the kind, so that a misspelled key is reported as such.
    if keys.iter().any(|entry| nearest(&entry.key, StaticConfig::SECTIONS).is_some()) {
        return Ok(FileKind::Static);
    }
    if keys.iter().any(|entry| entry.key.contains('.')) {
        return Ok(FileKind::Dynamic);
    }
    Err(unrecognised(root.at))
}

/// An empty file usually means a failed template or download.
fn is_empty(text: &str) -> bool {
    text.trim().is_empty()
}

fn is_dynamic(key: &str) -> bool {
    known_key(key).is_some() || retired_key(key).is_some()
}

fn unrecognised(at: Position) -> Vec<Problem> {
    vec![Problem { at, cause: Cause::Unrecognised }]
}
