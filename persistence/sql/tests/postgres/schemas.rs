//! New, older, newer and foreign databases.

use perdure_persistence::{ClusterStore, MaintenanceStore, ShardStore, StoreErrorKind};
use perdure_persistence_sql::{PostgresStore, ServerOpenError, ServerOptions, ServerSchema};
use tokio::task::JoinSet;

use super::{SHARD, Server, commit};

/// Nodes start together on an empty server. One creates the database, one creates the tables, and all succeed.
async fn nodes_start_together(server: &'static Server) {
    let options = server.new_database();
    let mut nodes = JoinSet::new();
    for _ in 0..6 {
        nodes.spawn(PostgresStore::open(options.clone()));
    }
    let mut ranges = Vec::new();
    for node in nodes.join_all().await {
        let node = node.unwrap();
        ranges.push(node.acquire_shard(SHARD, "node").await.unwrap().range_id);
        node.close().await;
    }
    assert_eq!(ranges, [1, 2, 3, 4, 5, 6]);
    let known = perdure_schema::POSTGRESQL.current();
    assert_eq!(PostgresStore::schema(options).await, Ok(ServerSchema { found: known, known }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_oldest_version_is_set_up_once() {
    nodes_start_together(Server::oldest()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_newest_version_is_set_up_once() {
    nodes_start_together(Server::newest()).await;
}

#[tokio::test]
async fn a_database_may_be_made_beforehand() {
    let options = Server::newest().new_database();
    let known = perdure_schema::POSTGRESQL.current();
    let empty = ServerSchema { found: 0, known };
    assert_eq!(PostgresStore::schema(options.clone()).await, Ok(empty));
    assert_eq!(PostgresStore::migrate(options.clone()).await, Ok(empty));
    assert_eq!(PostgresStore::migrate(options).await, Ok(ServerSchema { found: known, known }));
}

#[tokio::test]
async fn a_foreign_database_is_rejected_and_unchanged() {
    let server = Server::newest();
    let options = server.new_database();
    server.run("postgres", &format!("CREATE DATABASE {}", options.database)).await;
    server.run(&options.database, "CREATE TABLE executions(a int); CREATE TABLE schema_version(b int)").await;
    let refused = PostgresStore::open(options.clone()).await.unwrap_err();
    assert!(matches!(&refused, ServerOpenError::Foreign { table, .. } if table == "executions"), "{refused}");
    assert_eq!(PostgresStore::schema(options).await.unwrap_err(), refused);
}

/// A newer schema may declare itself compatible with this build.
#[tokio::test]
async fn a_newer_schema_is_rejected_unless_it_is_compatible() {
    let server = Server::newest();
    let options = server.new_database();
    PostgresStore::open(options.clone()).await.unwrap().close().await;
    let known = perdure_schema::POSTGRESQL.current();
    let newer = |version, usable_from| {
        let row = format!("INSERT INTO perdure_schema(version, usable_from) VALUES ({version}, {usable_from})");
        let database = options.database.clone();
        async move { server.run(&database, &row).await }
    };
    newer(1000, known).await;
    let store = PostgresStore::open(options.clone()).await.unwrap();
    assert_eq!(store.acquire_shard(SHARD, "node").await.unwrap().range_id, 1);
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    store.close().await;
    newer(1001, known + 1).await;
    let refused = PostgresStore::open(options).await.unwrap_err();
    assert!(matches!(refused, ServerOpenError::TooNew { found: 1001, .. }), "{refused}");
}

/// An operator may withhold DDL privileges from the nodes.
#[tokio::test]
async fn a_role_without_rights_is_told_what_to_do_and_works_afterwards() {
    let server = Server::newest();
    let (options, role) = (server.new_database(), server.unique());
    let limited = ServerOptions { user: role.clone(), ..options.clone() };
    server.run("postgres", &format!("CREATE ROLE {role} LOGIN")).await;
    let refused = PostgresStore::open(limited.clone()).await.unwrap_err();
    assert!(matches!(refused, ServerOpenError::NoDatabase { .. }), "{refused}");

    server.run("postgres", &format!("CREATE DATABASE {}", options.database)).await;
    server.run(&options.database, "REVOKE CREATE ON SCHEMA public FROM PUBLIC").await;
    let refused = PostgresStore::open(limited.clone()).await.unwrap_err();
    assert!(matches!(refused, ServerOpenError::Forbidden { .. }), "{refused}");

    PostgresStore::migrate(options.clone()).await.unwrap();
    PostgresStore::admit(options.clone(), &role).await.unwrap();
    let store = PostgresStore::open(limited).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    store.close().await;
}

#[tokio::test]
async fn orphaned_rows_are_found_and_removed() {
    let server = Server::newest();
    let options = server.new_database();
    let store = PostgresStore::open(options.clone()).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    assert_eq!(store.verify(true).await.unwrap(), []);
    let remains = "INSERT INTO item(run, kind, name, value) VALUES (999, 1, 'a', ''); \
         INSERT INTO history(run, first_id, last_id, events) VALUES (999, 1, 2, ''), (999, 3, 3, ''); \
         INSERT INTO queue_task VALUES (999, 1, 1, 1, 1, 1, 1, ''); \
         INSERT INTO current_run(business, run_id) VALUES ('\\x0000', '\\x00')";
    server.run(&options.database, remains).await;
    let seen = async |remove| {
        let all = store.verify(remove).await.unwrap();
        all.iter().map(|remains| (remains.problem, remains.removed)).collect::<Vec<_>>()
    };
    let problems = ["item_without_run", "history_without_run", "task_without_queue", "pointer_to_nothing"];
    assert_eq!(seen(false).await, problems.map(|problem| (problem, false)));
    // The pointer is not removed, because a shard may depend on it.
    assert_eq!(seen(true).await, problems.map(|problem| (problem, problem != "pointer_to_nothing")));
    assert_eq!(seen(false).await, [("pointer_to_nothing", false)]);
    store.close().await;
}

/// Logical replication copies rows and leaves the sequence at its start.
#[tokio::test]
async fn a_sequence_that_is_behind_overwrites_no_history_and_is_repaired() {
    let server = Server::newest();
    let options = server.new_database();
    let store = PostgresStore::open(options.clone()).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    server.run(&options.database, "ALTER SEQUENCE run_number RESTART").await;
    assert_eq!(store.commit(commit(SHARD, 1, 2, None)).await.unwrap_err().kind, StoreErrorKind::Unavailable);
    server.run(&options.database, "ALTER SEQUENCE run_number RESTART").await;
    PostgresStore::open(options).await.unwrap().close().await;
    store.commit(commit(SHARD, 1, 2, None)).await.unwrap();
    assert_eq!(store.verify(false).await.unwrap(), []);
    store.close().await;
}

#[tokio::test]
async fn version_1_is_upgraded_with_its_damage_and_its_roles() {
    for server in Server::all() {
        let (options, role) = (server.new_database(), server.unique());
        server.run("postgres", &format!("CREATE DATABASE {}", options.database)).await;
        server.run(&options.database, perdure_schema::POSTGRESQL.versions[0].sql).await;
        let left = format!(
            "INSERT INTO execution VALUES ('a', 7, 1, ''), ('b', 7, 1, ''); CREATE ROLE {role} LOGIN; \
             GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO {role}; GRANT USAGE ON run_number TO {role}"
        );
        server.run(&options.database, &left).await;
        assert_eq!(PostgresStore::migrate(options.clone()).await.unwrap().found, 1);
        let store = PostgresStore::open(ServerOptions { user: role, ..options }).await.unwrap();
        store.acquire_shard(SHARD, "node").await.unwrap();
        store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
        let found = store.verify(false).await.unwrap();
        assert_eq!(found.iter().map(|found| found.problem).collect::<Vec<_>>(), ["shared_run_number"]);
        store.close().await;
    }
}

/// The database name and the server stay the same, but the last commit is lost.
#[tokio::test]
async fn a_database_that_is_swapped_for_an_older_copy_takes_no_write_under_an_old_lease() {
    let server = Server::newest();
    let options = ServerOptions { max_idle_connections: 0, ..server.new_database() };
    let (name, store) = (&options.database, PostgresStore::open(options.clone()).await.unwrap());
    store.acquire_shard(SHARD, "node").await.unwrap();
    let before = store.server_identity().await.unwrap();
    server.run("postgres", &format!("CREATE DATABASE {name}_copy TEMPLATE {name}")).await;
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    server.run("postgres", &format!("DROP DATABASE {name}")).await;
    server.run("postgres", &format!("ALTER DATABASE {name}_copy RENAME TO {name}")).await;
    assert_eq!(store.commit(commit(SHARD, 1, 2, None)).await.unwrap_err().kind, StoreErrorKind::LeaseLost);
    assert_ne!(store.server_identity().await.unwrap(), before);
    store.close().await;
}
