//! `perdure db check`: checks a database for consistency.

use std::{sync::Arc, time::Instant};

use async_trait::async_trait;
use perdure_proto::admin::{self, check_database_response::Part};
use perdure_rpc::jobs::{CheckScope, Finding, FindingSink};
use perdure_runtime::SystemClock;
use perdure_worker::scavenger::{Check, VisibilityCheck};

use super::{
    client::{connect, refused},
    database::{DatabaseTarget, SchemaStatus},
    facts::FactList,
    flags::{CheckOptions, CheckTarget, DatabaseSource, Server},
    print,
};
use crate::{Registry, StartError, cluster};

pub(super) async fn check(options: CheckOptions, archetypes: &Arc<Registry>) -> Result<(), StartError> {
    let json = options.json;
    let summary = match &options.of {
        CheckTarget::Here(source) => check_here(source, &options, archetypes).await?,
        CheckTarget::There { server, namespace, repair } => {
            let request = admin::CheckDatabaseRequest {
                namespace: namespace.clone(),
                without_histories: options.without_histories,
                repair: *repair,
                rate: options.rate,
            };
            check_there(server, request, json).await?
        }
    };
    let facts = FactList::default()
        .with("Runs", summary.runs)
        .with("Visibility records", summary.rows)
        .with("Skipped (changing)", summary.unsettled)
        .with("Findings", summary.findings)
        .with("Repaired", summary.repaired)
        .with("Took", summary.took);
    print(&if json { facts.json().to_string() } else { facts.text() });
    match summary.findings - summary.repaired {
        0 => Ok(()),
        left => Err(StartError::Failed(format!("{left} findings are not repaired"))),
    }
}

/// Checks a database and its separate visibility stores from this process.
async fn check_here(
    source: &DatabaseSource,
    options: &CheckOptions,
    archetypes: &Arc<Registry>,
) -> Result<admin::CheckSummary, StartError> {
    let mut databases = DatabaseTarget::all_named_by(source, None)?;
    for database in &databases {
        check_schema(database, database.schema().await?)?;
    }
    let beside = databases.split_off(1);
    let [main] = databases.as_slice() else { return Err(StartError::Failed("there is no database".to_owned())) };
    let store = main.open().await?;
    let shard_map = Arc::new(cluster::load(&store).await?.ok_or_else(|| unused(main))?.shard_map);
    let check = Check {
        store: Arc::clone(&store),
        shard_map: Arc::clone(&shard_map),
        archetypes: Arc::clone(archetypes),
        clock: Arc::new(SystemClock::new()),
        checks_visibility: beside.is_empty(),
        repairer: None,
        scope: CheckScope {
            namespace: None,
            histories: !options.without_histories,
            repair: false,
            rate: Some(options.rate).filter(|rate| *rate > 0),
        },
    };
    let sink = || Box::new(Printer { json: options.json });
    let mut summary = check.run(sink()).await.map_err(|error| main.refuse(&error.to_string()))?;
    for database in beside {
        let (visibility_store, close) = database.open_visibility().await?;
        let check = VisibilityCheck {
            store: Arc::clone(&store),
            shard_map: Arc::clone(&shard_map),
            archetypes: Arc::clone(archetypes),
            visibility_store,
            rate: options.rate,
        };
        let began = Instant::now();
        let of_visibility = check.run(sink()).await.map_err(|error| database.refuse(&error.to_string()))?;
        summary.rows += of_visibility.rows;
        summary.unsettled += of_visibility.unsettled;
        summary.findings += of_visibility.findings;
        summary.took += began.elapsed();
        if let Some(store) = close {
            store.close().await;
        }
    }
    store.close().await;
    Ok(summary.into())
}

fn unused(database: &DatabaseTarget) -> StartError {
    database.refuse_schema("no server was ever started on it; there is nothing to check")
}

/// Requires this release's schema, because a check never migrates.
fn check_schema(database: &DatabaseTarget, schema: SchemaStatus) -> Result<(), StartError> {
    let old = match schema {
        SchemaStatus::Tables { found: 0, .. } | SchemaStatus::Documents { lacking: None } => {
            return Err(unused(database));
        }
        SchemaStatus::Tables { found, known } if found < known => {
            format!("it has schema version {found}, this release checks version {known}")
        }
        SchemaStatus::Documents { lacking: Some(lacking) } if !lacking.is_empty() => {
            format!("it lacks {}", lacking.join(", "))
        }
        SchemaStatus::Tables { .. } | SchemaStatus::Documents { .. } => return Ok(()),
    };
    Err(database.refuse_schema(&format!("{old}; run perdure db migrate first")))
}

/// Asks a running server to check its database.
async fn check_there(
    Server { address, credentials }: &Server,
    request: admin::CheckDatabaseRequest,
    json: bool,
) -> Result<admin::CheckSummary, StartError> {
    let mut client = connect(address, credentials).await?;
    let refused = |status| refused(address, &status);
    let mut parts = client.check_database(request).await.map_err(refused)?.into_inner();
    while let Some(part) = parts.message().await.map_err(refused)? {
        match part.part {
            Some(Part::Finding(finding)) => print(&shown(&finding, json)),
            Some(Part::Summary(summary)) => return Ok(summary),
            None => {}
        }
    }
    Err(StartError::Server { address: address.clone(), problem: "it stopped before the check finished".to_owned() })
}

/// Prints findings as they come.
struct Printer {
    json: bool,
}

#[async_trait]
impl FindingSink for Printer {
    async fn found(&mut self, finding: Finding) {
        print(&shown(&finding.into(), self.json));
    }
}

/// Formats a finding as one line.
fn shown(finding: &admin::Finding, json: bool) -> String {
    if json {
        return FactList::default()
            .with("Problem", finding.problem.as_str())
            .with("Text", finding.text.as_str())
            .with("Namespace id", finding.namespace_id.as_str())
            .with("Archetype", finding.archetype)
            .with("Id", finding.business_id.as_str())
            .with("Run id", finding.run_id.as_str())
            .with("Repaired", if finding.repaired { "yes" } else { "no" })
            .with("Failure", Some(finding.failure.as_str()).filter(|failure| !failure.is_empty()))
            .json()
            .to_string();
    }
    let about = if finding.run_id.is_empty() {
        "database".to_owned()
    } else {
        format!("{} run {} (namespace {})", finding.business_id, finding.run_id, finding.namespace_id)
    };
    let end = match (finding.repaired, finding.failure.as_str()) {
        (true, _) => "; repaired".to_owned(),
        (false, "") => String::new(),
        (false, failure) => format!("; not repaired: {failure}"),
    };
    format!("{}: {about}: {}{end}", finding.problem, finding.text)
}
