//! Generates the pages in `docs/reference/` from the code, and checks that they are current.

use std::{collections::BTreeMap, fs, path::Path};

use clap::{Arg, Command};
use perdure_server::{
    cli,
    metrics::help::{COUNTERS, GAUGES, HISTOGRAMS},
};
use serde_json::Value;

const RENEW: &str = "PERDURE_RENEW=1 cargo test --workspace --test start the_reference_is_current";

/// Help headings whose flags are the same in every command that has them.
const SHARED: [&str; 4] = ["Configuration", "Logging", "Output", "Security"];

const FLAGS_HEADER: &str = "\n| Flag | Meaning |\n|---|---|\n";

#[test]
fn the_reference_is_current() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference");
    for (name, page) in [("dynamic-config.md", dynamic_config()), ("metrics.md", metrics()), ("cli.md", command_line())]
    {
        let page = format!("{page}\n<!-- Generated from the code. To update: {RENEW} -->\n");
        if std::env::var("PERDURE_RENEW").is_ok_and(|value| value == "1") {
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join(name), &page).unwrap();
        }
        let current = fs::read_to_string(folder.join(name)).unwrap_or_default();
        assert!(current == page, "docs/reference/{name} is out of date; run: {RENEW}");
    }
}

/// Escapes text for a table cell.
fn cell(text: &str) -> String {
    text.replace('|', "\\|").replace('\n', " ")
}

fn dynamic_config() -> String {
    let Ok(cli::Command::Print(json)) = cli::parse(["perdure", "config", "keys", "-o", "json"]) else {
        panic!("config keys printed nothing");
    };
    let mut page = "# Dynamic settings\n\n\
        The keys of Temporal's dynamic configuration that Perdure acts on. `perdure config keys` prints the same list.\n\
        The scope is what an entry's `constraints` can select. The defaults are those of `perdure start`;\n\
        `perdure server start-dev --log-config` prints a development server's.\n"
        .to_owned();
    let mut section = String::new();
    for key in serde_json::from_str::<Vec<Value>>(&json).unwrap() {
        let [name, default, scope, meaning] = ["key", "default", "scope", "meaning"]
            .map(|field| cell(&key[field].as_str().map_or_else(|| key[field].to_string(), str::to_owned)));
        let prefix = name.split('.').next().unwrap();
        if prefix != section {
            section = prefix.to_owned();
            page += &format!("\n## {section}\n\n| Key | Default | Scope | Meaning |\n|---|---|---|---|\n");
        }
        let default = if default.is_empty() { "\"\"" } else { &default };
        page += &format!("| `{name}` | `{default}` | {scope} | {meaning} |\n");
    }
    page
}

fn metrics() -> String {
    let mut page = "# Metrics\n\n\
        The metrics that a node serves at `/metrics`, under their default names. Latencies are in seconds.\n\
        `global.metrics` in the static configuration can add a prefix, labels, and OpenTelemetry's suffixes and units.\n"
        .to_owned();
    for (title, metrics) in [("Counters", COUNTERS), ("Gauges", GAUGES), ("Histograms", HISTOGRAMS)] {
        page += &format!("\n## {title}\n\n| Metric | Meaning |\n|---|---|\n");
        page.extend(metrics.iter().map(|(name, meaning)| format!("| `{name}` | {} |\n", cell(meaning))));
    }
    page
}

fn command_line() -> String {
    let mut root = cli::command();
    root.build();
    let mut page = "# Command line\n\n\
        `perdure COMMAND --help` adds examples and exit codes. To work with workflows, schedules and namespaces, use the\n\
        `temporal` CLI. Flags that several commands share are listed once, at the end.\n"
        .to_owned();
    let mut shared = BTreeMap::new();
    add_command(&root, "perdure", &mut page, &mut shared);
    for (heading, rows) in shared {
        page += &format!("\n## {heading} flags\n{FLAGS_HEADER}{rows}");
    }
    page
}

/// Adds a section for each runnable command at or below `command`, and collects the shared flags by heading.
fn add_command(command: &Command, path: &str, page: &mut String, shared: &mut BTreeMap<&str, String>) {
    if command.has_subcommands() {
        for child in command.get_subcommands().filter(|child| child.get_name() != "help") {
            add_command(child, &format!("{path} {}", child.get_name()), page, shared);
        }
        return;
    }
    let about = command.get_long_about().or(command.get_about()).unwrap().to_string();
    *page += &format!("\n## {path}\n\n{}.\n", about.replace("\n\n", " ").trim_end_matches('.'));
    let rows = |heading: Option<&str>| -> String {
        let group = |flag: &Arg| SHARED.into_iter().find(|shared| flag.get_help_heading() == Some(shared));
        let listed = command.get_arguments().filter(|flag| !flag.is_hide_set() && flag.get_id() != "help");
        listed.filter(|flag| group(flag) == heading).map(row).collect()
    };
    let own = rows(None);
    if !own.is_empty() {
        *page += &format!("{FLAGS_HEADER}{own}");
    }
    let mut links = Vec::new();
    for heading in SHARED {
        let rows = rows(Some(heading));
        if !rows.is_empty() {
            assert_eq!(*shared.entry(heading).or_insert_with(|| rows.clone()), rows, "{heading} flags of {path}");
            links.push(format!("[{0}](#{0}-flags)", heading.to_lowercase()));
        }
    }
    if !links.is_empty() {
        *page += &format!("\nShared flags: {}.\n", links.join(", "));
    }
}

fn row(flag: &Arg) -> String {
    let has_value = flag.get_num_args().is_some_and(|count| count.min_values() > 0);
    let value = flag.get_value_names().filter(|_| has_value).map(|names| names[0].to_string());
    let mut names: Vec<String> = flag.get_short().iter().map(|short| format!("-{short}")).collect();
    names.extend(flag.get_long_and_visible_aliases().into_iter().flatten().map(|long| format!("--{long}")));
    let usage = format!("{} {}", names.join(", "), value.unwrap_or_default());
    let help = flag.get_long_help().or(flag.get_help()).map(ToString::to_string).unwrap_or_default();
    let mut meaning = if help.ends_with(['.', ']']) { help } else { format!("{help}.") };
    if has_value {
        let values: Vec<String> = flag.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect();
        if !values.is_empty() && !flag.is_hide_possible_values_set() {
            meaning += &format!(" [values: {}]", values.join(", "));
        }
        let default =
            flag.get_default_values().first().filter(|value| !value.is_empty() && !flag.is_hide_default_value_set());
        meaning.extend(default.map(|value| format!(" [default: {}]", value.display())));
    }
    meaning.extend(flag.get_env().map(|name| format!(" [env: {}]", name.display())));
    format!("| `{}` | {} |\n", cell(usage.trim()), cell(&meaning))
}
