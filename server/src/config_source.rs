//! Loads a static configuration from a file, from a directory of files merged as in Temporal, or from the environment.

use std::path::{Path, PathBuf};

use perdure_config::{
    Cause, Environment, Problem, Rendered, Severity, from_environment, render, static_config::StaticConfig,
    variables_at,
};

use perdure_kernel::Timestamp;

use crate::{StartError, files};

/// Where a static configuration comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigSource {
    /// One file.
    File(PathBuf),
    /// Files of a directory, merged in this order: `base.yaml`, `ENV.yaml`, `ENV_ZONE.yaml`. Later files override
    /// earlier ones, and missing files are skipped.
    Folder {
        /// The directory.
        folder: PathBuf,
        /// The environment name, such as `development`.
        env: String,
        /// The availability zone.
        zone: Option<String>,
    },
    /// The environment variables of Temporal's container image.
    Environment,
}

/// A static configuration without errors, and its warnings.
#[derive(Clone, Debug)]
pub struct LoadedConfig {
    /// The configuration.
    pub config: StaticConfig,
    /// A line for each warning.
    pub warnings: Vec<String>,
    texts: Vec<SourceText>,
}

/// One source text of a configuration.
#[derive(Clone, Debug)]
struct SourceText {
    /// The file's name; `None` for the environment.
    name: Option<String>,
    rendered: Rendered,
}

impl ConfigSource {
    /// Reads and validates the configuration. Templates are rendered with `environment`.
    ///
    /// # Errors
    ///
    /// A file cannot be read, or the configuration is invalid. The message has one line per error.
    pub fn load(&self, environment: Environment<'_>) -> Result<LoadedConfig, StartError> {
        let texts = self.texts(environment)?;
        let contents: Vec<&str> = texts.iter().map(|text| text.rendered.text.as_str()).collect();
        let (config, problems) = StaticConfig::read(&contents);
        let (errors, others): (Vec<Problem>, Vec<Problem>) =
            problems.into_iter().partition(|problem| problem.severity() == Severity::Error);
        let lines = |problems: Vec<Problem>| problems.into_iter().map(|problem| line(&texts, problem)).collect();
        refuse("the configuration has errors", lines(errors))?;
        Ok(LoadedConfig { config, warnings: lines(others), texts })
    }

    fn texts(&self, environment: Environment<'_>) -> Result<Vec<SourceText>, StartError> {
        match self {
            Self::File(path) => Ok(vec![text(path, environment)?]),
            Self::Folder { folder, env, zone } => {
                let mut names = vec!["base.yaml".to_owned(), format!("{env}.yaml")];
                names.extend(zone.iter().map(|zone| format!("{env}_{zone}.yaml")));
                let there: Vec<PathBuf> =
                    names.iter().map(|name| folder.join(name)).filter(|path| path.exists()).collect();
                if there.is_empty() {
                    return Err(StartError::Usage(format!(
                        "there is no configuration in {}: neither {}; name a file with --config-file",
                        folder.display(),
                        names.join(" nor ")
                    )));
                }
                there.iter().map(|path| text(path, environment)).collect()
            }
            Self::Environment => {
                if environment("DB").is_none_or(|name| name.is_empty()) {
                    return Err(StartError::Usage(
                        "there is no configuration; name a file with --config-file, or a store with the variable DB \
                         (sqlite, for one), as for Temporal's container image"
                            .to_owned(),
                    ));
                }
                let rendered = from_environment(environment).map_err(|problem| failed("the environment", &problem))?;
                Ok(vec![SourceText { name: None, rendered }])
            }
        }
    }
}

impl LoadedConfig {
    /// Rejects a configuration that needs an unsupported feature, and returns the keys that are safely ignored. `own`
    /// names the custom datastores that the embedding program provides.
    ///
    /// # Errors
    ///
    /// One line per unsupported feature.
    pub fn served(&self, own: &[&str]) -> Result<Vec<String>, StartError> {
        let (mut refused, mut without_effect) = (Vec::new(), Vec::new());
        for problem in self.config.unserved(own) {
            match &problem.cause {
                Cause::NoEffect { key, .. } => without_effect.push(key.clone()),
                _ => refused.push(line(&self.texts, problem)),
            }
        }
        refuse("the configuration needs unsupported features", refused)?;
        Ok(without_effect)
    }
}

impl LoadedConfig {
    /// Reads the certificates, keys and access rules that the configuration refers to. Returns one line per warning.
    ///
    /// # Errors
    ///
    /// One line per item that cannot be used.
    pub fn credentials(&self, now: Timestamp) -> Result<Vec<String>, StartError> {
        let found = credentials(&self.config, now).into_iter();
        let (errors, doubts): (Vec<_>, Vec<_>) = found.partition(|problem| problem.severity() == Severity::Error);
        if errors.is_empty() {
            Ok(doubts.into_iter().map(|problem| self.placed(problem)).collect())
        } else {
            Err(self.refused(errors))
        }
    }

    /// Turns problems into one error.
    pub(crate) fn refused(&self, problems: Vec<Problem>) -> StartError {
        let lines: Vec<String> = problems.into_iter().map(|problem| self.placed(problem)).collect();
        StartError::Usage(lines.join("\n"))
    }

    /// Formats a problem with its location.
    pub(crate) fn placed(&self, problem: Problem) -> String {
        line(&self.texts, problem)
    }
}

/// Checks the certificates, keys and access rules that a configuration refers to.
pub(crate) fn credentials(config: &StaticConfig, now: Timestamp) -> Vec<Problem> {
    let mut problems = perdure_tls::check(&config.global.tls, now);
    problems.extend(perdure_auth::check(&config.global.authorization));
    problems
}

/// Fails unless `lines` is empty. `about` is put in front if there are several lines.
pub(crate) fn refuse(about: &str, mut lines: Vec<String>) -> Result<(), StartError> {
    match lines.len() {
        0 => Ok(()),
        1 => Err(StartError::Usage(lines.remove(0))),
        _ => Err(StartError::Usage(format!("{about}:\n{}", lines.join("\n")))),
    }
}

/// Formats a problem with its location: `FILE:LINE:COLUMN`, or the environment variables that caused it.
fn line(texts: &[SourceText], problem: Problem) -> String {
    let Some(text) = texts.get(problem.at.file) else { return problem.cause.to_string() };
    let problem = text.rendered.placed(problem);
    match &text.name {
        Some(name) => format!("{name}:{}:{}: {}", problem.at.line, problem.at.column, problem.cause),
        None => {
            let variables = variables_at(problem.at);
            let place = if variables.is_empty() { "environment".to_owned() } else { variables.join(", ") };
            format!("{place}: {}", problem.cause)
        }
    }
}

fn text(path: &Path, environment: Environment<'_>) -> Result<SourceText, StartError> {
    let name = path.display().to_string();
    let content = files::read(path)
        .map_err(|error| StartError::Usage(format!("the configuration {name} cannot be read: {error}")))?;
    let rendered = render(&content, environment).map_err(|problem| failed(&name, &problem))?;
    Ok(SourceText { name: Some(name), rendered })
}

fn failed(name: &str, problem: &Problem) -> StartError {
    StartError::Usage(format!("{name}:{}:{}: {}", problem.at.line, problem.at.column, problem.cause))
}

#[cfg(test)]
#[path = "config_source_tests.rs"]
mod tests;
