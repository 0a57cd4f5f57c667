//! `perdure config check`: reports every problem in configuration files without starting a server.

use std::{
    fmt::Write as _,
    io::{self, Write},
    path::Path,
};

use clap::{Args, Subcommand, ValueEnum};
use perdure_config::{
    Checked, Environment, FileKind, Position, Problem, Severity, check_file, check_merged, render,
    static_config::StaticConfig,
};
use perdure_kernel::Clock;
use perdure_runtime::SystemClock;
use serde_json::{Value, json};

use crate::{StartError, config_source::credentials, files};

const EXAMPLES: &str = "\
Examples:
  A server's configuration and the dynamic configuration that goes with it:
      perdure config check production.yaml dynamicconfig.yaml
  Files that Temporal would merge:
      perdure config check --merge base.yaml production.yaml
  A template (# enable-template) with the variables that it will see:
      POD_IP=10.0.0.7 perdure config check production.yaml

A line for each problem: FILE:LINE:COLUMN: error (or warning, or note): what is wrong and what to write instead.

Exit codes:
  0  no errors
  2  errors, or a file that cannot be read";

/// Subcommands of `perdure config`.
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Report the problems in configuration files without starting a server.
    ///
    /// Accepts Temporal's static configuration (log, persistence, services...) and dynamic configuration, also inside a
    /// Kubernetes ConfigMap or the values of Temporal's Helm chart. The kind is detected from the top-level keys.
    #[command(args_override_self = true, after_help = EXAMPLES)]
    Check(CheckOptions),
    /// List the dynamic settings: key, default, scope and meaning.
    Keys,
}

/// Options of `config check`.
#[derive(Args, Debug, PartialEq)]
pub struct CheckOptions {
    /// Files to check; - is standard input.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<String>,
    /// Kind of the files, instead of detecting it.
    #[arg(long, value_enum)]
    pub kind: Option<Kind>,
    /// Merge static files as Temporal does and check the result. Later files override earlier ones.
    #[arg(long)]
    pub merge: bool,
}

/// Kinds of configuration files.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub enum Kind {
    /// Read once at startup.
    Static,
    /// Limits and switches that are reloaded at run time.
    Dynamic,
}

/// Checks the files and prints the problems to stdout as text.
///
/// # Errors
///
/// The files have errors. All of them have been printed.
pub fn run(options: &CheckOptions) -> Result<(), StartError> {
    run_with(options, false)
}

/// Like [`run`]. With `json`, prints one JSON object instead of text.
///
/// # Errors
///
/// As for [`run`].
pub fn run_with(options: &CheckOptions, json: bool) -> Result<(), StartError> {
    if options.merge && options.kind == Some(Kind::Dynamic) {
        return Err(StartError::Usage("--merge takes static files; check dynamic ones without it".to_owned()));
    }
    let CheckReport { text, configurations, errors } = report(options);
    let text = if json { format!("{}\n", json!({ "errors": errors, "configurations": configurations })) } else { text };
    // A closed pipe (`perdure config check x.yaml | head -1`) is not an error.
    let _ = io::stdout().write_all(text.as_bytes());
    match errors {
        0 => Ok(()),
        _ => Err(StartError::Usage(format!("the configuration has {}", count(errors, "error")))),
    }
}

/// The result of a check, in both output formats.
#[derive(Default)]
struct CheckReport {
    text: String,
    /// One JSON object per file, or per merged configuration.
    configurations: Vec<Value>,
    errors: usize,
}

/// Checks the files.
fn report(options: &CheckOptions) -> CheckReport {
    let mut report = CheckReport::default();
    let mut files: Vec<(&str, String)> = Vec::new();
    for name in &options.files {
        match read(name) {
            Ok(content) => files.push((name, content)),
            Err(error) => add_unreadable(&mut report, name, &error),
        }
    }
    let environment: Environment<'_> = &|variable| std::env::var(variable).ok();
    if options.merge {
        return merged(&files, environment, report);
    }
    let kind = options.kind.map(|kind| match kind {
        Kind::Static => FileKind::Static,
        Kind::Dynamic => FileKind::Dynamic,
    });
    for (name, content) in &files {
        let mut checked = check_file(content, kind, environment);
        if checked.kind == Some(FileKind::Static)
            && !has_errors(&checked)
            && let Ok(rendered) = render(content, environment)
        {
            let found = of_credentials(&[&rendered.text]).into_iter().map(|problem| rendered.placed(problem));
            checked.problems.extend(found);
        }
        add(&mut report, &[name], name, checked);
    }
    report
}

/// Checks files that are merged into one configuration.
fn merged(files: &[(&str, String)], environment: Environment<'_>, mut report: CheckReport) -> CheckReport {
    let mut rendered = Vec::new();
    for (name, content) in files {
        match render(content, environment) {
            Ok(file) => rendered.push(file),
            Err(problem) => {
                let checked = Checked { kind: Some(FileKind::Static), problems: vec![problem] };
                add(&mut report, &[name], name, checked);
            }
        }
    }
    // A merged configuration is meaningless if one of its files is missing.
    if report.errors == 0 {
        let names: Vec<&str> = files.iter().map(|(name, _)| *name).collect();
        let texts: Vec<&str> = rendered.iter().map(|rendered| rendered.text.as_str()).collect();
        let mut checked = check_merged(&texts);
        if !has_errors(&checked) {
            checked.problems.extend(of_credentials(&texts));
        }
        let Checked { kind, problems } = checked;
        let placed = problems.into_iter().map(|problem| match rendered.get(problem.at.file) {
            Some(file) => file.placed(problem),
            None => problem,
        });
        let checked = Checked { kind, problems: placed.collect() };
        add(&mut report, &names, &names.join("+"), checked);
    }
    report
}

fn has_errors(checked: &Checked) -> bool {
    checked.problems.iter().any(|problem| problem.severity() == Severity::Error)
}

/// Checks what a static configuration refers to: certificates, keys, access rules and SQL connection attributes.
fn of_credentials(texts: &[&str]) -> Vec<Problem> {
    let (config, now) = (StaticConfig::read(texts).0, SystemClock::new().time_of_day());
    let mut problems = credentials(&config, now);
    // An error of the same section would be reported twice.
    if problems.iter().all(|problem| problem.severity() != Severity::Error) {
        let global = &config.global;
        problems.extend(perdure_tls::check_node(&global.tls.internode, *global.membership.broadcast_address, now));
    }
    problems.extend(crate::stores::servers::check(&config.persistence));
    problems
}

fn add_unreadable(report: &mut CheckReport, name: &str, error: &io::Error) {
    let message = format!("cannot be read: {error}");
    line(&mut report.text, format_args!("{name}: error: {message}"));
    let problem = json!({ "file": name, "line": null, "column": null, "severity": "error", "message": message });
    report.configurations.push(json!({ "name": name, "kind": null, "problems": [problem] }));
    report.errors += 1;
}

/// Adds a configuration's problems and verdict. `names` are its files, and `all` is the name of the whole.
fn add(report: &mut CheckReport, names: &[&str], all: &str, checked: Checked) {
    let (text, mut problems) = (&mut report.text, Vec::new());
    for problem in &checked.problems {
        let Position { file, line: row, column } = problem.at;
        let name = names.get(file).unwrap_or(&all);
        let (severity, message) = (problem.severity().to_string(), problem.cause.to_string());
        line(text, format_args!("{name}:{row}:{column}: {severity}: {message}"));
        problems.push(json!({ "file": name, "line": row, "column": column, "severity": severity, "message": message }));
    }
    let of = |severity| checked.problems.iter().filter(|problem| problem.severity() == severity).count();
    let errors = of(Severity::Error);
    let counts: Vec<String> = [(errors, "error"), (of(Severity::Warning), "warning"), (of(Severity::Note), "note")]
        .into_iter()
        .filter(|(number, _)| *number > 0)
        .map(|(number, word)| count(number, word))
        .collect();
    let (kind, json_kind) = match checked.kind {
        Some(FileKind::Static) => ("static configuration", Some("static")),
        Some(FileKind::Dynamic) => ("dynamic configuration", Some("dynamic")),
        Some(FileKind::ConfigMap) => ("ConfigMap of Kubernetes", Some("config_map")),
        Some(FileKind::HelmValues) => ("values of Temporal's Helm chart", Some("helm_values")),
        None => ("not a configuration", None),
    };
    match (errors, counts.join(", ")) {
        (0, counts) if counts.is_empty() => line(text, format_args!("{all}: {kind}, ok")),
        (0, counts) => line(text, format_args!("{all}: {kind}, ok ({counts})")),
        (_, counts) => line(text, format_args!("{all}: {kind}, {counts}")),
    }
    report.configurations.push(json!({ "name": all, "kind": json_kind, "problems": problems }));
    report.errors += errors;
}

fn line(text: &mut String, words: std::fmt::Arguments<'_>) {
    // Writing to a String cannot fail.
    let _ = writeln!(text, "{words}");
}

fn count(number: usize, word: &str) -> String {
    format!("{number} {word}{}", if number == 1 { "" } else { "s" })
}

fn read(name: &str) -> io::Result<String> {
    if name == "-" { files::text(io::stdin().lock()) } else { files::read(Path::new(name)) }
}
