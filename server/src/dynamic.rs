//! Loads the dynamic configuration at startup and reloads it when its file changes.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::{Duration, SystemTime},
};

use perdure_config::{Assignment, DynamicConfig, Loaded, Sources, Value, Warning};
use perdure_runtime::lock;
use tracing::{error, info, warn};

use crate::{DynamicConfigOptions, StartError, files};

/// How often the file is polled, as in Temporal.
pub const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Characters kept of a rejection's reason. A file can have an error on every line, and the log has them all.
const REASON_CHARS_MAX: usize = 1_000;

/// A development server's overrides of Temporal's defaults. The rate limits protect tenants from each other and would
/// only hinder a single user.
static DEVELOPMENT_DEFAULTS: [(&str, Value); 9] = [
    ("frontend.rps", Value::Int(1_000_000)),
    ("frontend.namespaceRPS", Value::Int(1_000_000)),
    ("frontend.namespaceCount", Value::Int(50_000)),
    ("admin.matchingNamespaceToPartitionDispatchRate", Value::Int(1_000_000)),
    ("admin.matchingNamespaceTaskqueueToPartitionDispatchRate", Value::Int(1_000_000)),
    // On one node, more partitions only separate pollers from tasks.
    ("matching.numTaskqueueReadPartitions", Value::Int(1)),
    ("matching.numTaskqueueWritePartitions", Value::Int(1)),
    // Temporal's development server also enables operator commands for standalone activities.
    ("history.enableStandaloneActivityOperatorCommands", Value::Bool(true)),
    ("frontend.enableBatchOperationsForStandaloneActivities", Value::Bool(true)),
];

/// Overrides of the built-in defaults.
type Defaults = &'static [(&'static str, Value)];

/// Loads a development server's dynamic configuration and logs its warnings. If there is a file, also returns a
/// [`Follower`], which the caller runs for the server's lifetime.
pub fn start(options: &DynamicConfigOptions) -> Result<(DynamicConfig, Option<Follower>), StartError> {
    load(options, &DEVELOPMENT_DEFAULTS)
}

/// Like [`start`], with the given defaults.
pub(crate) fn load(
    options: &DynamicConfigOptions,
    defaults: Defaults,
) -> Result<(DynamicConfig, Option<Follower>), StartError> {
    // Stat before reading, so that a change between the two triggers a reload.
    let state = options.file.as_deref().map(FileState::of);
    let file = options.file.as_deref().map(read).transpose()?;
    let Loaded { settings, warnings } = load_with(defaults, file.as_deref(), &options.values)?;
    report(&warnings);
    let config = DynamicConfig::new(settings);
    let follower = options.file.clone().zip(state).map(|(path, state)| Follower {
        path,
        state,
        defaults,
        values: options.values.clone(),
        config: config.clone(),
        rejection: Rejection::default(),
    });
    Ok((config, follower))
}

/// Why the current file was rejected, if it was. Clones share the value.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rejection(Arc<Mutex<Option<String>>>);

impl Rejection {
    /// The reason, on one line.
    pub(crate) fn reason(&self) -> Option<String> {
        lock(&self.0).clone()
    }

    fn set(&self, error: Option<&StartError>) {
        let line = |error: &StartError| error.to_string().replace('\n', "; ").chars().take(REASON_CHARS_MAX).collect();
        *lock(&self.0) = error.map(line);
    }
}

/// Reloads the dynamic configuration when its file changes.
#[derive(Debug)]
pub struct Follower {
    path: PathBuf,
    /// The file as it was when it was last read.
    state: FileState,
    defaults: Defaults,
    values: Vec<Assignment>,
    config: DynamicConfig,
    rejection: Rejection,
}

impl Follower {
    /// Keeps `rejection` up to date.
    pub(crate) fn reporting_to(self, rejection: Rejection) -> Self {
        Self { rejection, ..self }
    }

    /// Polls the file every `interval` ([`POLL_INTERVAL`] by default) and applies changes. Never returns. If the file
    /// is unreadable or invalid, the previous settings stay in effect and one error is logged per change.
    pub async fn run(mut self, interval: Duration) {
        metrics::gauge!("dynamic_config_update_failure").set(0.0);
        loop {
            tokio::time::sleep(interval).await;
            self = match tokio::task::spawn_blocking(move || self.poll()).await {
                Ok(follower) => follower,
                Err(panic) => return error!("dynamic config is no longer reloaded: {panic}"),
            };
        }
    }

    fn poll(mut self) -> Self {
        let now = FileState::of(&self.path);
        if now == self.state {
            return self;
        }
        self.state = now;
        let reloaded = read(&self.path).and_then(|text| load_with(self.defaults, Some(&text), &self.values));
        metrics::gauge!("dynamic_config_update_failure").set(if reloaded.is_ok() { 0.0 } else { 1.0 });
        self.rejection.set(reloaded.as_ref().err());
        match reloaded {
            Ok(Loaded { settings, warnings }) => {
                report(&warnings);
                info!(path = %self.path.display(), "dynamic config reloaded");
                self.config.replace(settings);
            }
            Err(problem) => error!("dynamic config rejected, the previous one stays in effect: {problem}"),
        }
        self
    }
}

/// A file's modification time and size, used to detect changes.
#[derive(Clone, Copy, Debug, PartialEq)]
struct FileState(Option<(SystemTime, u64)>);

impl FileState {
    fn of(path: &Path) -> Self {
        let state = || {
            let metadata = std::fs::metadata(path).ok()?;
            Some((metadata.modified().ok()?, metadata.len()))
        };
        Self(state())
    }
}

fn load_with(defaults: Defaults, file: Option<&str>, overrides: &[Assignment]) -> Result<Loaded, StartError> {
    let default = |(key, value): &(&str, Value)| Assignment { key: (*key).to_owned(), value: value.clone() };
    let defaults: Vec<Assignment> = defaults.iter().map(default).collect();
    Ok(perdure_config::load(Sources { defaults: &defaults, file, overrides })?)
}

fn read(path: &Path) -> Result<String, StartError> {
    files::read(path).map_err(|source| StartError::DynamicConfigFile { path: path.to_owned(), source })
}

fn report(warnings: &[Warning]) {
    for warning in warnings {
        warn!("{warning}");
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use perdure_config::At;
    use perdure_kernel::settings::FrontendSettings;

    use super::*;

    fn rps(config: &DynamicConfig) -> usize {
        config.settings().read::<FrontendSettings>(At::Server).rps
    }

    fn options(file: Option<&Path>, values: &[(&str, i64)]) -> DynamicConfigOptions {
        let values = values.iter().map(|(key, value)| Assignment { key: (*key).to_owned(), value: Value::Int(*value) });
        DynamicConfigOptions { file: file.map(Path::to_owned), values: values.collect() }
    }

    #[test]
    fn development_defaults_yield_to_flags() {
        let (config, follower) = start(&options(None, &[("frontend.namespaceRPS", 5)])).unwrap();
        assert!(follower.is_none());
        assert_eq!((rps(&config), config.settings().request_limits("default", 1).rate), (1_000_000, 5.0));
        assert!(config.settings().limits("default").activity_operator_commands);
    }

    #[test]
    fn what_cannot_be_loaded_is_refused() {
        let missing = start(&options(Some(Path::new("/no/such/file.yaml")), &[])).unwrap_err();
        assert!(missing.to_string().starts_with("cannot read dynamic config file /no/such/file.yaml: "), "{missing}");
        let wrong = start(&options(None, &[("limit.maxIDLength", -1)])).unwrap_err();
        assert!(wrong.to_string().ends_with("takes a whole number of 0 or more, not -1"), "{wrong}");
        assert_eq!((missing.exit_code(), wrong.exit_code()), (2, 2));
        // Unknown keys are only warnings: the file may have been written for another release.
        start(&options(None, &[("limit.maxIDLengths", 1)])).unwrap();
    }

    #[test]
    fn a_rejection_lasts_until_the_file_is_valid() {
        let directory = tempfile::tempdir().unwrap();
        let (path, rejection) = (directory.path().join("dynamic.yaml"), Rejection::default());
        std::fs::write(&path, "").unwrap();
        let follower = start(&options(Some(&path), &[])).unwrap().1.unwrap().reporting_to(rejection.clone());
        std::fs::write(&path, "frontend.rps: [{value: refused}]").unwrap();
        let follower = follower.poll().poll();
        assert!(rejection.reason().unwrap().contains("frontend.rps"));
        std::fs::remove_file(&path).unwrap();
        let follower = follower.poll();
        assert!(rejection.reason().unwrap().contains("cannot read"));
        std::fs::write(&path, "frontend.rps: [{value: 1}]").unwrap();
        follower.poll();
        assert_eq!(rejection.reason(), None);
    }

    #[tokio::test]
    async fn a_changed_file_takes_effect_and_a_bad_one_does_not() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("dynamic.yaml");
        let write = |text: &str| {
            // Rename: a reader must never see half a file.
            let draft = directory.path().join("draft");
            std::fs::write(&draft, text).unwrap();
            std::fs::rename(&draft, &path).unwrap();
        };
        write("frontend.rps: [{value: 1}]");
        let options = options(Some(&path), &[("frontend.namespaceRPS", 5)]);
        let (config, follower) = start(&options).unwrap();
        assert_eq!(rps(&config), 1);
        let follower = tokio::spawn(follower.unwrap().run(Duration::from_millis(1)));
        let reached = async |wanted: usize| {
            while rps(&config) != wanted {
                tokio::task::yield_now().await;
            }
        };

        write("frontend.rps: [{value: 22}]");
        reached(22).await;
        write("frontend.rps: [{value: refused}]");
        write("frontend.rps: [{value: 4444}]");
        reached(4444).await;
        assert_eq!(config.settings().request_limits("a", 1).rate, 5.0);
        std::fs::remove_file(&path).unwrap();
        write("frontend.rps: [{value: 88888}]");
        reached(88888).await;
        follower.abort();
    }
}
