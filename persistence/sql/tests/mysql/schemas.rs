//! New, older, newer and foreign databases.

use perdure_persistence::{ClusterStore, MaintenanceStore, ShardStore};
use perdure_persistence_sql::{MysqlStore, ServerOpenError, ServerOptions, ServerSchema};
use tokio::task::JoinSet;

use super::{SHARD, Server, commit, server::run};

/// Nodes start together on an empty server. One creates the database, one creates the tables, and all succeed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_start_together() {
    let options = Server::newest().new_database();
    let mut nodes = JoinSet::new();
    for _ in 0..6 {
        nodes.spawn(MysqlStore::open(options.clone()));
    }
    let mut ranges = Vec::new();
    for node in nodes.join_all().await {
        let node = node.unwrap();
        ranges.push(node.acquire_shard(SHARD, "node").await.unwrap().range_id);
        node.close().await;
    }
    assert_eq!(ranges, [1, 2, 3, 4, 5, 6]);
    let known = perdure_schema::MYSQL.current();
    assert_eq!(MysqlStore::schema(options).await, Ok(ServerSchema { found: known, known }));
}

#[tokio::test]
async fn a_database_may_be_made_beforehand() {
    let options = Server::newest().new_database();
    let known = perdure_schema::MYSQL.current();
    let empty = ServerSchema { found: 0, known };
    assert_eq!(MysqlStore::schema(options.clone()).await, Ok(empty));
    assert_eq!(MysqlStore::migrate(options.clone()).await, Ok(empty));
    assert_eq!(MysqlStore::migrate(options).await, Ok(ServerSchema { found: known, known }));
}

/// Each DDL statement commits on its own, even if later ones fail.
#[tokio::test]
async fn an_interrupted_schema_setup_is_resumed() {
    let server = Server::newest();
    let options = server.new_database();
    MysqlStore::open(options.clone()).await.unwrap().close().await;
    let mut raw = server.raw(&options).await;
    run(&mut raw, "DELETE FROM perdure_schema; DROP TABLE closing, visibility, queue").await;
    let store = MysqlStore::open(options).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    assert_eq!(store.verify(false).await.unwrap(), []);
    store.close().await;
}

#[tokio::test]
async fn a_foreign_database_is_rejected_and_unchanged() {
    let server = Server::newest();
    let options = server.new_database();
    server.run(&format!("CREATE DATABASE {}", options.database)).await;
    let mut raw = server.raw(&options).await;
    run(&mut raw, "CREATE TABLE executions(a int); CREATE TABLE schema_version(b int)").await;
    let refused = MysqlStore::open(options.clone()).await.unwrap_err();
    assert!(matches!(&refused, ServerOpenError::Foreign { table, .. } if table == "executions"), "{refused}");
    assert_eq!(MysqlStore::schema(options).await.unwrap_err(), refused);
}

/// A newer schema may declare itself compatible with this build.
#[tokio::test]
async fn a_newer_schema_is_rejected_unless_it_is_compatible() {
    let server = Server::newest();
    let options = server.new_database();
    MysqlStore::open(options.clone()).await.unwrap().close().await;
    let known = perdure_schema::MYSQL.current();
    let mut raw = server.raw(&options).await;
    let mut newer = async |version: u32, usable_from: u32| {
        let row = format!("INSERT INTO perdure_schema(version, usable_from) VALUES ({version}, {usable_from})");
        run(&mut raw, &row).await;
    };
    newer(1000, known).await;
    let store = MysqlStore::open(options.clone()).await.unwrap();
    assert_eq!(store.acquire_shard(SHARD, "node").await.unwrap().range_id, 1);
    store.close().await;
    newer(1001, known + 1).await;
    let refused = MysqlStore::open(options).await.unwrap_err();
    assert!(matches!(refused, ServerOpenError::TooNew { found: 1001, .. }), "{refused}");
}

/// An operator may withhold DDL privileges from the nodes.
#[tokio::test]
async fn a_user_without_rights_is_told_what_to_do_and_works_afterwards() {
    let server = Server::newest();
    let (options, user) = (server.new_database(), server.unique());
    let limited = ServerOptions { user: user.clone(), ..options.clone() };
    server.run(&format!("CREATE USER {user}@'%'")).await;
    let refused = MysqlStore::open(limited.clone()).await.unwrap_err();
    assert!(matches!(refused, ServerOpenError::Refused { .. }), "{refused}");

    server.run(&format!("CREATE DATABASE {0}; GRANT SELECT ON {0}.* TO {user}@'%'", options.database)).await;
    let refused = MysqlStore::open(limited.clone()).await.unwrap_err();
    assert!(matches!(refused, ServerOpenError::Forbidden { .. }), "{refused}");

    MysqlStore::migrate(options.clone()).await.unwrap();
    MysqlStore::admit(options.clone(), &user).await.unwrap();
    let store = MysqlStore::open(limited).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    store.close().await;
}

#[tokio::test]
async fn orphaned_rows_are_found_and_removed() {
    let server = Server::newest();
    let options = server.new_database();
    let store = MysqlStore::open(options.clone()).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    assert_eq!(store.verify(true).await.unwrap(), []);
    let remains = "INSERT INTO item(run, kind, name, value) VALUES ('x', 1, 'a', ''); \
         INSERT INTO history(run, first_id, last_id, events) VALUES ('x', 1, 2, ''), ('x', 3, 3, ''); \
         INSERT INTO queue_task VALUES (999, 1, 1, 1, 1, 1, 1, ''); \
         INSERT INTO current_run(business, run_id) VALUES (x'0000', x'00')";
    run(&mut server.raw(&options).await, remains).await;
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
