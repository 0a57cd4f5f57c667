//! `perdure config check`: tells everything that is wrong with configuration files, before a server meets
//! them.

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

/// Commands about configuration files.
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Tell what is wrong with configuration files, without starting anything.
    ///
    /// Takes Temporal's static configuration (log, persistence, services...) and files of dynamic configuration, also
    /// inside of a ConfigMap of Kubernetes or of the values of Temporal's Helm chart. Top-level keys tell which is which.
    #[command(args_override_self = true, after_help = EXAMPLES)]
    Check(CheckOptions),
}

/// What to check.
#[derive(Args, Debug, PartialEq)]
pub struct CheckOptions {
    /// Files to check; - is standard input.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<String>,
    /// What the files are, whatever they look like.
    #[arg(long, value_enum)]
    pub kind: Option<Kind>,
    /// Check static files as the one configuration that Temporal merges them to, later files over earlier
    /// ones.
    #[arg(long)]
    pub merge: bool,
}

/// Kinds of configuration files.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub enum Kind {
    /// What a server is started with.
    Static,
    /// Limits and switches that may change while it runs.
    Dynamic,
}

/// Checks the files and prints what is found to stdout.
///
/// # Errors
///
/// There are errors in the files; all of them have been printed.
pub fn run(options: &CheckOptions) -> Result<(), StartError> {
    if options.merge && options.kind == Some(Kind::Dynamic) {
        return Err(StartError::Usage("--merge takes static files; check dynamic ones without it".to_owned()));
    }
    let (text, errors) = report(options);
    // A reader that has gone (`perdure config check x.yaml | head -1`) is no failure.
    let _ = io::stdout().write_all(text.as_bytes());
    match errors {
        0 => Ok(()),
        _ => Err(StartError::Usage(format!("the configuration has {}", count(errors, "error")))),
    }
}

/// What is printed, and the number of errors in it.
fn report(options: &CheckOptions) -> (String, usize) {
    let (mut text, mut errors) = (String::new(), 0);
    let mut files: Vec<(&str, String)> = Vec::new();
    for name in &options.files {
        match read(name) {
            Ok(content) => files.push((name, content)),
            Err(problem) => {
                errors += 1;
                line(&mut text, format_args!("{name}: error: cannot be read: {problem}"));
            }
        }
    }
    let environment: Environment<'_> = &|variable| std::env::var(variable).ok();
    if options.merge {
        return merged(&files, environment, text, errors);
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
        errors += tell(&mut text, &[name], name, checked);
    }
    (text, errors)
}

/// The same for files that are one configuration.
fn merged(
    files: &[(&str, String)],
    environment: Environment<'_>,
    mut text: String,
    mut errors: usize,
) -> (String, usize) {
    let mut rendered = Vec::new();
    for (name, content) in files {
        match render(content, environment) {
            Ok(file) => rendered.push(file),
            Err(problem) => {
                let checked = Checked { kind: Some(FileKind::Static), problems: vec![problem] };
                errors += tell(&mut text, &[name], name, checked);
            }
        }
    }
    // Without one of its files a merged configuration says nothing.
    if errors == 0 {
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
        errors += tell(&mut text, &names, &names.join("+"), checked);
    }
    (text, errors)
}

fn has_errors(checked: &Checked) -> bool {
    checked.problems.iter().any(|problem| problem.severity() == Severity::Error)
}

/// What is wrong with the files that a static configuration names: certificates, keys, rules.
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

/// Writes the problems of a configuration and its verdict; returns how many errors there are.
fn tell(text: &mut String, names: &[&str], all: &str, checked: Checked) -> usize {
    for problem in &checked.problems {
        let Position { file, line: row, column } = problem.at;
        let name = names.get(file).unwrap_or(&all);
        line(text, format_args!("{name}:{row}:{column}: {}: {}", problem.severity(), problem.cause));
    }
    let of = |severity| checked.problems.iter().filter(|problem| problem.severity() == severity).count();
    let errors = of(Severity::Error);
    let counts: Vec<String> = [(errors, "error"), (of(Severity::Warning), "warning"), (of(Severity::Note), "note")]
        .into_iter()
        .filter(|(number, _)| *number > 0)
        .map(|(number, word)| count(number, word))
        .collect();
    let kind = match checked.kind {
        Some(FileKind::Static) => "static configuration",
        Some(FileKind::Dynamic) => "dynamic configuration",
        Some(FileKind::ConfigMap) => "ConfigMap of Kubernetes",
        Some(FileKind::HelmValues) => "values of Temporal's Helm chart",
        None => "not a configuration",
    };
    match (errors, counts.join(", ")) {
        (0, counts) if counts.is_empty() => line(text, format_args!("{all}: {kind}, ok")),
        (0, counts) => line(text, format_args!("{all}: {kind}, ok ({counts})")),
        (_, counts) => line(text, format_args!("{all}: {kind}, {counts}")),
    }
    errors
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
