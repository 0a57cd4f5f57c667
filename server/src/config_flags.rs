//! The flags and environment variables that locate a static configuration, as in `temporal-server`.

use std::path::PathBuf;

use clap::Args;
use perdure_config::Environment;

use crate::{ConfigSource, StartError};

/// Environment variables that back the flags.
pub(crate) const CONFIG_FILE: &str = "TEMPORAL_SERVER_CONFIG_FILE_PATH";
pub(crate) const ROOT: &str = "TEMPORAL_ROOT";
pub(crate) const FOLDER: &str = "TEMPORAL_CONFIG_DIR";
pub(crate) const ENV: &str = "TEMPORAL_ENVIRONMENT";
/// The second is a misspelling that deployments use.
pub(crate) const ZONES: [&str; 2] = ["TEMPORAL_AVAILABILITY_ZONE", "TEMPORAL_AVAILABILTY_ZONE"];

const HEADING: &str = "Configuration";

/// Locates the static configuration. `temporal-server` also accepts these flags before its subcommand.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConfigFlags {
    /// Static configuration file.
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub(crate) config_file: Option<String>,
    /// Directory that --config is relative to.
    #[arg(long, short, value_name = "DIR", help_heading = HEADING)]
    pub(crate) root: Option<String>,
    /// Directory of files to merge: base.yaml, ENV.yaml, ENV_ZONE.yaml. [default: config]
    #[arg(long, short, value_name = "DIR", help_heading = HEADING)]
    pub(crate) config: Option<String>,
    /// Environment name: selects ENV.yaml. [default: development]
    #[arg(long, short, value_name = "ENV", help_heading = HEADING)]
    pub(crate) env: Option<String>,
    /// Availability zone: selects ENV_ZONE.yaml.
    #[arg(long, alias = "az", value_name = "ZONE", help_heading = HEADING)]
    pub(crate) zone: Option<String>,
}

impl ConfigFlags {
    /// Fills unset flags from `before`.
    pub(crate) fn or(self, before: Self) -> Self {
        Self {
            config_file: self.config_file.or(before.config_file),
            root: self.root.or(before.root),
            config: self.config.or(before.config),
            env: self.env.or(before.env),
            zone: self.zone.or(before.zone),
        }
    }

    /// Resolves the source by the rules of `temporal-server`.
    pub(crate) fn source(self, environment: Environment<'_>) -> Result<ConfigSource, StartError> {
        let given = |flag: Option<String>, variable: &str| {
            flag.or_else(|| environment(variable)).filter(|value| !value.is_empty())
        };
        let file = given(self.config_file, CONFIG_FILE);
        let root = given(self.root, ROOT);
        let folder = given(self.config, FOLDER);
        let env = given(self.env, ENV);
        let zone = ZONES.into_iter().fold(self.zone, given);
        let others = [("--root", &root), ("--config", &folder), ("--env", &env), ("--zone", &zone)];
        let others: Vec<&str> = others.iter().filter(|(_, value)| value.is_some()).map(|(flag, _)| *flag).collect();
        match file {
            Some(_) if !others.is_empty() => Err(StartError::Usage(format!(
                "--config-file is the whole configuration; leave out {} (or its variable)",
                others.join(", ")
            ))),
            Some(file) => Ok(ConfigSource::File(file.into())),
            // `--root` alone does not select a configuration.
            None if folder.is_none() && env.is_none() && zone.is_none() => Ok(ConfigSource::Environment),
            None => Ok(ConfigSource::Folder {
                folder: PathBuf::from(root.as_deref().unwrap_or(".")).join(folder.as_deref().unwrap_or("config")),
                env: env.unwrap_or_else(|| "development".to_owned()),
                zone,
            }),
        }
    }
}
