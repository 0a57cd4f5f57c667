//! The flags and environment variables of `perdure start`, as in `temporal-server`.

use clap::Args;
use perdure_config::Environment;

use crate::{
    Frontends, LogFormat, LogLevel, Services, StartError, config_flags::ConfigFlags, services, start::StartOptions,
};

/// Environment variables that back the flags.
const ALLOW_NO_AUTH: &str = "TEMPORAL_ALLOW_NO_AUTH";
const TEMPORAL_SERVICES: &str = "TEMPORAL_SERVICES";
/// The name of `TEMPORAL_SERVICES` in Temporal's container image.
const SERVICES: &str = "SERVICES";

pub(crate) const START_EXAMPLES: &str = "\
Examples:
  One file:
      perdure start --config-file production.yaml
  Files that are merged: config/base.yaml, config/production.yaml:
      perdure start --root /etc/temporal --env production
  Variables of Temporal's container image, without a file:
      DB=sqlite DBNAME=/var/lib/perdure/perdure.db perdure start
  A part of a cluster on PostgreSQL; other processes run the other services:
      perdure start --config-file production.yaml --service history --service matching

Environment variables apply where a flag is not given: TEMPORAL_SERVER_CONFIG_FILE_PATH, TEMPORAL_ROOT, TEMPORAL_CONFIG_DIR,
TEMPORAL_ENVIRONMENT, TEMPORAL_AVAILABILITY_ZONE, TEMPORAL_SERVICES (or SERVICES), TEMPORAL_ALLOW_NO_AUTH.
perdure config check validates a file without starting anything.";

#[derive(Args)]
pub(crate) struct StartFlags {
    #[command(flatten)]
    config: ConfigFlags,
    /// Run without authorization, and do not warn about it.
    #[arg(long)]
    allow_no_auth: bool,
    /// Service to run: frontend, internal-frontend, history, matching or worker; repeatable or comma-separated.
    /// [default: all]
    #[arg(long, alias = "svc", value_name = "NAME", value_delimiter = ',')]
    service: Vec<String>,
    /// Temporal's former name of `--service`.
    #[arg(long, short, hide = true, value_delimiter = ',')]
    services: Vec<String>,
    /// Namespace to create if it is missing; repeatable.
    #[arg(long, short, value_name = "NAME")]
    namespace: Vec<String>,
}

impl StartFlags {
    /// The services to run, from the flags or else from the environment.
    pub(crate) fn services(&self, environment: Environment<'_>) -> Result<(Services, Frontends), StartError> {
        let flags = [&self.service[..], &self.services].concat();
        let variables = [TEMPORAL_SERVICES, SERVICES].into_iter();
        let variable = variables.filter_map(|name| Some((vec![environment(name)?], name)));
        let (names, source) = [(flags, "--service")]
            .into_iter()
            .chain(variable)
            .find(|(names, _)| names.iter().any(|name| !name.is_empty()))
            .unwrap_or_default();
        services::named(&names, source)
    }

    /// `before` holds the flags that preceded the subcommand. `allowed` is true if `--allow-no-auth` was among them.
    pub(crate) fn into_options(
        self,
        before: ConfigFlags,
        allowed: bool,
        log: (Option<LogLevel>, Option<LogFormat>),
        environment: Environment<'_>,
    ) -> Result<StartOptions, StartError> {
        let (services, _) = self.services(environment)?;
        if self.namespace.iter().any(String::is_empty) {
            return Err(StartError::Usage("--namespace takes a name that is not empty".to_owned()));
        }
        Ok(StartOptions {
            allow_no_auth: self.allow_no_auth || allowed || environment(ALLOW_NO_AUTH).as_deref().is_some_and(is_true),
            source: self.config.or(before).source(environment)?,
            services,
            namespaces: self.namespace,
            log_level: log.0,
            log_format: log.1,
        })
    }
}

/// Parses a boolean environment variable.
pub(crate) fn is_true(value: &str) -> bool {
    matches!(value, "1" | "t" | "true" | "TRUE" | "True")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{
        ConfigSource,
        cli::{Command, parse_in},
        config_flags::{CONFIG_FILE, ENV, FOLDER, ROOT, ZONES},
    };

    fn start(arguments: &[&str], variables: &[(&str, &str)]) -> Result<StartOptions, String> {
        let environment =
            |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        match parse_in(["perdure"].iter().chain(arguments), &environment).map_err(|error| error.to_string())? {
            Command::Start(options) => Ok(options),
            other => Err(format!("{other:?}")),
        }
    }

    fn folder(folder: &str, env: &str, zone: Option<&str>) -> ConfigSource {
        ConfigSource::Folder { folder: folder.into(), env: env.to_owned(), zone: zone.map(str::to_owned) }
    }

    #[test]
    fn the_configuration_comes_from_where_temporal_takes_it() {
        let file = ConfigSource::File("a.yaml".into());
        for (arguments, variables, expected) in [
            (&["start"][..], &[][..], ConfigSource::Environment),
            (&["start", "--config-file", "a.yaml"], &[], file.clone()),
            (&["--config-file", "a.yaml", "start"], &[], file.clone()),
            (&["start"], &[(CONFIG_FILE, "a.yaml")], file.clone()),
            (&["start"], &[(CONFIG_FILE, "a.yaml"), (ENV, "")], file),
            (&["start", "--root", "/r"], &[], ConfigSource::Environment),
            (&["start", "--env", "prod"], &[], folder("./config", "prod", None)),
            (
                &["-r", "/r", "-c", "conf", "-e", "prod", "--az", "a", "start"],
                &[],
                folder("/r/conf", "prod", Some("a")),
            ),
            (
                &["start", "--zone", "b"],
                &[(ROOT, "/r"), (ZONES[0], "a")],
                folder("/r/config", "development", Some("b")),
            ),
            (&["start"], &[(ZONES[1], "a"), (FOLDER, "/c")], folder("/c", "development", Some("a"))),
        ] {
            let options = start(arguments, variables);
            assert_eq!(options.map(|options| options.source), Ok(expected), "{arguments:?} {variables:?}");
        }
    }

    #[test]
    fn a_process_runs_the_services_that_are_named() {
        for (arguments, variables, expected) in [
            (&["start"][..], &[][..], "frontend,history,matching,worker"),
            (&["start", "--service", "frontend,history", "--svc", "matching"], &[], "frontend,history,matching"),
            (&["start", "--services", "worker"], &[(SERVICES, "frontend")], "worker"),
            (&["start"], &[(TEMPORAL_SERVICES, "history, matching"), (SERVICES, "frontend")], "history,matching"),
            (&["start"], &[(TEMPORAL_SERVICES, ""), (SERVICES, "history:matching")], "history,matching"),
        ] {
            let options = start(arguments, variables).unwrap();
            assert_eq!(options.services.to_string(), expected, "{arguments:?} {variables:?}");
        }
    }

    #[test]
    fn invalid_flags_are_reported_in_one_line() {
        for (arguments, variables, expected) in [
            (&["start", "--config-file", "a", "--env", "b"][..], &[][..], "leave out --env (or its variable)"),
            (&["start", "--config-file", "a"], &[(ROOT, "/r"), (FOLDER, "c")], "leave out --root, --config"),
            (&["start", "--service", "fronted"], &[], "--service: there is no service \"fronted\""),
            (&["start"], &[(SERVICES, "fronted")], "SERVICES: there is no service \"fronted\""),
            (&["start", "frontend"], &[], "unexpected argument 'frontend' found"),
            (&["start", "--namespace", ""], &[], "--namespace takes a name"),
            (&["--root", "/r", "server", "start-dev"], &[], "--root applies only to perdure start"),
        ] {
            let line = start(arguments, variables).unwrap_err();
            assert!(line.contains(expected) && !line.contains('\n'), "{line:?}");
        }
    }

    #[test]
    fn logs_and_namespaces_can_be_chosen() {
        let options = start(&["--log-level", "debug", "start", "-n", "a", "--allow-no-auth"], &[]).unwrap();
        assert_eq!((options.log_level, options.log_format), (Some(LogLevel::Debug), None));
        assert_eq!((options.namespaces, options.allow_no_auth), (vec!["a".to_owned()], true));
        assert!(start(&["start"], &[(ALLOW_NO_AUTH, "true")]).unwrap().allow_no_auth);
        assert!(!start(&["start"], &[]).unwrap().allow_no_auth);
    }
}
