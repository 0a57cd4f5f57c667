//! Configuration embedded in Kubernetes ConfigMaps and in the values of Temporal's Helm chart.

use crate::{
    check::{Checked, FileKind, check_file},
    load,
    node::{Data, MapEntry, ScalarType, YamlNode},
    problem::{Cause, Position, Problem, Problems},
    static_config::StaticConfig,
    template::Environment,
};

/// Datastore keys in the chart's values that only the chart uses.
const OF_THE_CHART: [&str; 4] = ["existingSecret", "secretKey", "createDatabase", "manageSchema"];

/// Maps each key of the chart's `server.config` to a section and key of the static configuration.
const MOVED: [(&str, &str, &str); 5] = [
    ("logLevel", "log", "level"),
    ("tls", "global", "tls"),
    ("authorization", "global", "authorization"),
    ("metrics", "global", "metrics"),
    ("clusterMetadata", "clusterMetadata", ""),
];

/// Detects a ConfigMap or Helm values file. Returns `None` for any other file.
pub(crate) fn kind_of(root: &YamlNode) -> Option<FileKind> {
    if scalar(root, "kind") == Some("ConfigMap") || config_maps(root).next().is_some() {
        return Some(FileKind::ConfigMap);
    }
    let server = entry(root, "server")?;
    let of_chart = ["config", "dynamicConfig"].iter().any(|key| entry(&server.node, key).is_some());
    of_chart.then_some(FileKind::HelmValues)
}

/// The error message, with the remedy, for a server that is given such a file.
pub(crate) fn instead(root: &YamlNode) -> Option<&'static str> {
    match kind_of(root)? {
        FileKind::ConfigMap => Some(
            "this is a Kubernetes ConfigMap, not a configuration: name the file that is mounted from it, or save \
             the text below data in a file of its own",
        ),
        FileKind::HelmValues => Some(
            "these are values of a Helm chart, not a configuration: name the file that the chart generates from them \
             (helm template shows it)",
        ),
        FileKind::Static | FileKind::Dynamic => None,
    }
}

/// Checks the configuration embedded in such a file. Returns `None` for any other file.
pub(crate) fn check(text: &str, environment: Environment<'_>) -> Option<Checked> {
    // Most files are neither, and need not be read twice.
    let begins = |word: &str| text.lines().any(|line| line.starts_with(word));
    if begins("kind:") {
        check_manifests(text, environment)
    } else if begins("server:") {
        check_values(text)
    } else {
        None
    }
}

fn check_manifests(text: &str, environment: Environment<'_>) -> Option<Checked> {
    let (mut found, mut any) = (Vec::new(), false);
    let mut ours = false;
    for document in documents(text) {
        if !document.contains("ConfigMap") {
            continue;
        }
        let mut problems = Problems::default();
        let Some(root) = YamlNode::parse(&document, 0, &mut problems) else {
            any = true;
            found.extend(problems.into_sorted());
            continue;
        };
        for map in config_maps(&root) {
            any = true;
            for file in entry(map, "data").into_iter().flat_map(|data| entries(&data.node)) {
                if let Some(problems) = check_data(file, &document, environment) {
                    ours = true;
                    found.extend(problems);
                }
            }
        }
    }
    if any && !ours && found.is_empty() {
        found.push(Problem { at: Position::default(), cause: Cause::Unrecognised });
    }
    any.then_some(Checked { kind: Some(FileKind::ConfigMap), problems: found })
}

/// Splits a YAML stream into documents. Each is padded with empty lines to keep its line numbers.
fn documents(text: &str) -> Vec<String> {
    let mut documents = vec![String::new()];
    for (number, line) in text.lines().enumerate() {
        if line == "---" || line.starts_with("--- ") {
            documents.push("\n".repeat(number + 1));
        } else if let Some(document) = documents.last_mut() {
            document.push_str(line);
            document.push('\n');
        }
    }
    documents
}

/// Checks one file of a ConfigMap. Returns `None` if it is not a configuration.
fn check_data(file: &MapEntry, source: &str, environment: Environment<'_>) -> Option<Vec<Problem>> {
    let Data::Scalar(ScalarType::Text, text) = &file.node.data else { return None };
    let Checked { kind, problems } = check_file(text, None, environment);
    let is_yaml = [".yaml", ".yml"].iter().any(|end| file.key.ends_with(end));
    let is_broken = is_yaml && problems.iter().any(|problem| matches!(problem.cause, Cause::Form(_)));
    if kind.is_none() && !is_broken {
        return None;
    }
    let place = placed(file, source);
    Some(problems.into_iter().map(|problem| Problem { at: place(problem.at), cause: problem.cause }).collect())
}

/// Maps positions in an embedded file to the manifest. Unless the file is a literal block, they all map to its key.
fn placed<'a>(file: &MapEntry, source: &'a str) -> impl Fn(Position) -> Position + 'a {
    let key = file.at;
    let lines = |from: u64| source.lines().skip(usize::try_from(from).unwrap_or(usize::MAX));
    let is_literal = lines(key.line - 1).next().is_some_and(|line| {
        let value = line.split(" #").next().unwrap_or_default().trim_end();
        value.rsplit(' ').next().is_some_and(|word| word.starts_with('|'))
    });
    let first = lines(key.line).find(|line| !line.trim().is_empty()).unwrap_or_default();
    let indent = (first.len() - first.trim_start().len()) as u64;
    move |at| match is_literal {
        true => Position { file: key.file, line: key.line + at.line, column: indent + at.column },
        false => key,
    }
}

fn check_values(text: &str) -> Option<Checked> {
    let root = YamlNode::parse(text, 0, &mut Problems::default())?;
    let kind = kind_of(&root)?;
    let server = &entry(&root, "server")?.node;
    let mut problems = Vec::new();
    if let Some(config) = entry(server, "config") {
        problems.extend(StaticConfig::check_parts(&configuration(&config.node, server)));
    }
    if let Some(dynamic) = entry(server, "dynamicConfig") {
        problems.extend(load::check_node(dynamic.node.clone()));
    }
    problems.sort_by_key(|problem| problem.at);
    Some(Checked { kind: Some(kind), problems })
}

/// Builds the partial static configuration that the chart would generate from its values.
fn configuration(config: &YamlNode, server: &YamlNode) -> YamlNode {
    let mut sections: Vec<MapEntry> = Vec::new();
    let mut put = |section: &str, entry: MapEntry| match sections.iter_mut().find(|known| known.key == section) {
        Some(MapEntry { node: YamlNode { data: Data::Map(entries), .. }, .. }) => entries.push(entry),
        _ => {
            let node = YamlNode { at: entry.at, data: Data::Map(vec![entry]) };
            sections.push(MapEntry { key: section.to_owned(), at: node.at, node });
        }
    };
    for (from, section, key) in MOVED {
        match entry(config, from) {
            Some(found) if key.is_empty() => {
                for inner in entries(&found.node) {
                    put(section, inner.clone());
                }
            }
            Some(found) => put(section, MapEntry { key: key.to_owned(), ..found.clone() }),
            None => {}
        }
    }
    // Older charts without `datastores` describe stores in their own format.
    if let Some(persistence) = entry(config, "persistence").filter(|found| entry(&found.node, "datastores").is_some()) {
        let mut persistence = persistence.clone();
        remove(&mut persistence.node, &OF_THE_CHART);
        sections.push(persistence);
    }
    sections.extend(["archival", "namespaceDefaults"].iter().filter_map(|key| entry(server, key)).cloned());
    YamlNode { at: config.at, data: Data::Map(sections) }
}

fn remove(node: &mut YamlNode, keys: &[&str]) {
    if let Data::Map(entries) = &mut node.data {
        entries.retain(|entry| !keys.contains(&entry.key.as_str()));
        entries.iter_mut().for_each(|entry| remove(&mut entry.node, keys));
    }
}

/// The root ConfigMap, or the ConfigMaps in a `List`.
fn config_maps(root: &YamlNode) -> impl Iterator<Item = &YamlNode> {
    let items = match entry(root, "items").map(|items| &items.node.data) {
        Some(Data::List(items)) => items.as_slice(),
        _ => &[],
    };
    items.iter().chain([root]).filter(|node| scalar(node, "kind") == Some("ConfigMap"))
}

fn entries(node: &YamlNode) -> &[MapEntry] {
    match &node.data {
        Data::Map(entries) => entries,
        Data::Null | Data::Scalar(..) | Data::List(_) => &[],
    }
}

fn entry<'a>(node: &'a YamlNode, key: &str) -> Option<&'a MapEntry> {
    entries(node).iter().find(|entry| entry.key == key)
}

fn scalar<'a>(node: &'a YamlNode, key: &str) -> Option<&'a str> {
    match &entry(node, key)?.node.data {
        Data::Scalar(_, text) => Some(text),
        Data::Null | Data::List(_) | Data::Map(_) => None,
    }
}
