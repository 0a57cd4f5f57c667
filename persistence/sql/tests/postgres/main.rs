//! The PostgreSQL store on real servers: the conformance suite on the oldest and newest version, and
//! PostgreSQL-specific tests.

#![allow(clippy::unwrap_used)]

mod connections;
mod pooled;
mod schemas;
mod server;
#[path = "../servers/mod.rs"]
mod servers;
mod visibility;

use std::sync::Arc;

use perdure_persistence::conformance::Subject;
use perdure_persistence_sql::PostgresStore;

use self::{
    server::Server,
    servers::{SHARD, commit, key},
};

type Store = PostgresStore;

async fn subject(server: &Server) -> Subject {
    Subject::new(Arc::new(PostgresStore::open(server.new_schema().await).await.unwrap()))
}

mod oldest {
    use super::*;

    async fn oldest() -> Subject {
        subject(Server::oldest()).await
    }

    perdure_persistence::conformance_suite!(oldest);
    perdure_persistence::several_nodes_suite!(oldest);
}

mod newest {
    use super::*;

    async fn newest() -> Subject {
        subject(Server::newest()).await
    }

    perdure_persistence::conformance_suite!(newest);
    perdure_persistence::several_nodes_suite!(newest);
}
