//! Measures list and count latency over many executions in Elasticsearch or OpenSearch.
//!
//! ```text
//! cargo run --profile quick -p perdure-persistence-elastic --example visibility_queries -- HOST:PORT [executions]
//! ```
//!
//! Fills an index if it is empty, and runs the same queries as the SQL example `visibility`.

#[path = "../../sql/examples/workload/queries.rs"]
mod queries;

use std::{env, sync::Arc, time::Instant};

use perdure_kernel::{Timestamp, clock::ManualClock};
use perdure_persistence::{VisibilityWriter, visibility_writer::VisibilityChange};
use perdure_persistence_elastic::{Address, ElasticOptions, ElasticStore, Refresh};

use queries::Failure;

const BATCH: usize = 1_000;

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let mut arguments = env::args().skip(1);
    let address = arguments.next().ok_or("which server? HOST:PORT")?;
    let executions: i64 = arguments.next().map_or(Ok(1_000_000), |text| text.parse())?;
    let options = ElasticOptions::new(vec![Address::plain(address)], "perdure_visibility_bench");
    let clock = Arc::new(ManualClock::new(Timestamp::from_nanos(1)));
    let store = ElasticStore::open(options.clone(), clock.clone()).await?;
    if queries::count_all(&store).await? == 0 {
        let began = Instant::now();
        let mut changes =
            queries::records(executions).map(|record| VisibilityChange::Put { record: Box::new(record), version: 1 });
        loop {
            let batch: Vec<VisibilityChange> = changes.by_ref().take(BATCH).collect();
            if batch.is_empty() {
                break;
            }
            store.write_visibility(batch).await?;
        }
        println!("{executions} executions written in {:.1?}", began.elapsed());
        // One more write forces a refresh, so that the records are searchable immediately.
        let store = ElasticStore::open(ElasticOptions { refresh: Refresh::AtOnce, ..options }, clock).await?;
        let last = queries::records(1).map(|record| VisibilityChange::Put { record: Box::new(record), version: 2 });
        store.write_visibility(last.collect()).await?;
    }
    queries::ask_all(&store, executions).await
}
