//! `perdure visibility rebuild`: rebuilds a separate visibility store from the main database.

use std::{
    io::Write,
    sync::Arc,
    time::{Duration, Instant},
};

use clap::{Args, Subcommand};
use perdure_config::Environment;
use perdure_worker::rebuild::{Rebuild, Rebuilt};

use super::{facts::FactList, print};
use crate::{ConfigSource, Registry, StartError, cluster, config_flags::ConfigFlags, stores};

const EXAMPLES: &str = "\
Examples:
  Fill an index of Elasticsearch or OpenSearch that persistence.visibilityStore names:
      perdure visibility rebuild --config-file production.yaml
  The one that persistence.secondaryVisibilityStore names, before reads are switched to it:
      perdure visibility rebuild --config-file production.yaml --secondary

The cluster can keep running, with this configuration or the previous one. The command can be run again at any
time. After a restore of the main database it replaces the rows that are newer than their runs, in a second pass.

Exit codes:
  0  the visibility store matches the database
  1  some runs cannot be read
  2  bad flag or configuration
  4  the database or the visibility store cannot be reached
  5  the database or the index is another program's";

/// Interval of progress reports.
const PROGRESS: Duration = Duration::from_secs(5);

/// Subcommands of `perdure visibility`.
#[derive(Subcommand)]
pub(crate) enum VisibilityCommand {
    /// Rebuild a separate visibility store from the main database.
    #[command(args_override_self = true, after_help = EXAMPLES)]
    Rebuild(RebuildFlags),
}

#[derive(Args)]
pub(crate) struct RebuildFlags {
    #[command(flatten)]
    config: ConfigFlags,
    /// Rebuild the secondary visibility store.
    #[arg(long)]
    secondary: bool,
    /// Maximum executions read per second. [default: 0, unlimited]
    #[arg(long, value_name = "COUNT", default_value_t = 0, hide_default_value = true)]
    rate: u32,
}

/// Options of `visibility rebuild`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RebuildOptions {
    source: ConfigSource,
    secondary: bool,
    rate: u32,
    json: bool,
}

impl VisibilityCommand {
    pub(crate) fn into_options(self, json: bool, environment: Environment<'_>) -> Result<RebuildOptions, StartError> {
        let Self::Rebuild(RebuildFlags { config, secondary, rate }) = self;
        Ok(RebuildOptions { source: config.source(environment)?, secondary, rate, json })
    }
}

pub(super) async fn rebuild(options: &RebuildOptions, archetypes: Arc<Registry>) -> Result<(), StartError> {
    let loaded = options.source.load(&|name| std::env::var(name).ok())?;
    loaded.served(&[])?;
    let (store, visibility_store) = stores::open_to_rebuild(&loaded.config.persistence, options.secondary).await?;
    let unused =
        || StartError::Usage("no server was ever started on the database; there is nothing to list".to_owned());
    let cluster = cluster::load(&store).await?.ok_or_else(unused)?;
    let (shard_map, rate) = (Arc::new(cluster.shard_map), options.rate);
    let rebuild = Rebuild { store: Arc::clone(&store), shard_map, archetypes, visibility_store, rate };
    let (began, mut told) = (Instant::now(), Instant::now());
    let progress = |so_far: &Rebuilt| {
        if told.elapsed() >= PROGRESS {
            told = Instant::now();
            let Rebuilt { runs, rows, removed, .. } = so_far;
            let _ = writeln!(std::io::stderr(), "{runs} runs read, {rows} rows written, {removed} removed");
        }
    };
    let rebuilt = rebuild.run(progress).await;
    store.close().await;
    let rebuilt = rebuilt.map_err(|error| StartError::Database {
        path: "for visibility".into(),
        problem: format!("{error}; run it again"),
    })?;
    let took = perdure_kernel::time::span_to_proto(began.elapsed());
    let facts = FactList::default()
        .with("Runs", rebuilt.runs)
        .with("Rows written", rebuilt.rows)
        .with("Rows removed", rebuilt.removed)
        .with("Unreadable runs", rebuilt.unreadable)
        .with("Took", took);
    print(&if options.json { facts.json().to_string() } else { facts.text() });
    match rebuilt.unreadable {
        0 => Ok(()),
        left => Err(StartError::Failed(format!("{left} runs cannot be read; perdure db check says why"))),
    }
}
