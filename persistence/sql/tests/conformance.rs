//! The conformance suite on SQLite: in a file, in memory and behind decorators.

#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use perdure_persistence::{
    SharedStore,
    conformance::Subject,
    decorator::{FaultInjection, FaultStore, MetricsStore},
};
use perdure_persistence_sql::{SqliteOptions, SqliteStore, SqliteSynchronous};
use tempfile::TempDir;

async fn file() -> (SharedStore, TempDir) {
    let directory = TempDir::new().unwrap();
    // These tests do not cover durability.
    let options = SqliteOptions {
        synchronous: SqliteSynchronous::Normal,
        ..SqliteOptions::file(directory.path().join("perdure.db"))
    };
    (Arc::new(SqliteStore::open(options).await.unwrap()), directory)
}

mod in_a_file {
    use super::*;

    async fn subject() -> Subject {
        let (store, directory) = file().await;
        Subject::keeping(store, directory)
    }

    perdure_persistence::conformance_suite!(subject);
    perdure_persistence::several_nodes_suite!(subject);
}

mod in_memory {
    use super::*;

    async fn subject() -> Subject {
        Subject::new(Arc::new(SqliteStore::open(SqliteOptions::memory()).await.unwrap()))
    }

    perdure_persistence::conformance_suite!(subject);
    perdure_persistence::several_nodes_suite!(subject);
}

mod decorated {
    use super::*;

    async fn subject() -> Subject {
        let (store, directory) = file().await;
        let measured: SharedStore = Arc::new(MetricsStore::new(store));
        let store = FaultStore::new(measured, &FaultInjection::default()).unwrap();
        Subject::keeping(Arc::new(store), directory)
    }

    perdure_persistence::conformance_suite!(subject);
    perdure_persistence::several_nodes_suite!(subject);
}

/// SQLite as a separate visibility store.
mod beside {
    use perdure_kernel::{Timestamp, clock::ManualClock};
    use perdure_persistence::{ListsBeside, SeparateVisibility};

    use super::*;

    async fn beside() -> Arc<dyn SeparateVisibility> {
        let store = SqliteStore::open(SqliteOptions::memory()).await.unwrap();
        let clock = Arc::new(ManualClock::new(Timestamp::from_nanos(1)));
        Arc::new(ListsBeside::new(Arc::new(store), 4, "test", clock))
    }

    perdure_persistence::visibility_writer_suite!(beside);
}
