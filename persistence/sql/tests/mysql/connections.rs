//! Lost connections, timeouts, deadlocks and connection setup.

use std::{path::Path, sync::Arc, time::Duration};

use perdure_persistence::{ClusterStore, ShardStore, StoreErrorKind};
use perdure_persistence_sql::{
    MysqlStore, ServerAddress, ServerOpenError, ServerOptions, ServerPassword, ServerPem, ServerTls,
};
use sqlx::{AssertSqlSafe, MySqlConnection, Row};

use super::{
    SHARD, Server, commit, key,
    server::run,
    servers::{under_another_name, until},
};

/// Waits until a connection to the database blocks on a lock, and returns its id.
async fn until_one_waits(conn: &mut MySqlConnection, database: &str) -> i64 {
    let waiting = format!(
        "SELECT CAST(p.id AS SIGNED) FROM information_schema.innodb_trx AS t \
         JOIN information_schema.processlist AS p ON p.id = t.trx_mysql_thread_id \
         WHERE t.trx_state = 'LOCK WAIT' AND p.db = '{database}'"
    );
    until("a connection waits for a lock", async || {
        // The server refreshes `innodb_trx` only after 100 ms without a reader. Two tests that read it alternately
        // would keep it stale forever.
        run(conn, "DO GET_LOCK('innodb_trx', 60); DO SLEEP(0.15)").await;
        let rows = sqlx::raw_sql(AssertSqlSafe(waiting.clone())).fetch_all(&mut *conn).await.unwrap();
        run(conn, "DO RELEASE_LOCK('innodb_trx')").await;
        rows.first().map(|row| row.get_unchecked(0))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_lost_in_a_write_leaves_its_outcome_unknown() {
    let server = Server::newest();
    let options = server.new_database();
    let store = Arc::new(MysqlStore::open(options.clone()).await.unwrap());
    store.acquire_shard(SHARD, "node").await.unwrap();
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();

    let (mut holder, mut other) = (server.raw(&options).await, server.connect().await);
    run(&mut holder, "BEGIN; SELECT * FROM shard FOR UPDATE").await;
    let write = tokio::spawn({
        let store = Arc::clone(&store);
        async move { store.commit(commit(SHARD, 1, 1, Some(1))).await }
    });
    let process = until_one_waits(&mut other, &options.database).await;
    run(&mut other, &format!("KILL {process}")).await;
    assert_eq!(write.await.unwrap().unwrap_err().kind, StoreErrorKind::OutcomeUnknown);

    // Recover as a shard does: acquire a new range id and reload.
    run(&mut holder, "ROLLBACK").await;
    assert_eq!(store.acquire_shard(SHARD, "node").await.unwrap().range_id, 2);
    assert_eq!(store.load_execution(SHARD, &key(1)).await.unwrap().unwrap().version, 1);
    store.commit(commit(SHARD, 2, 1, Some(1))).await.unwrap();
    store.close().await;
}

/// The server times out first, so the write is certainly not applied.
#[tokio::test]
async fn a_write_that_times_out_is_rolled_back() {
    let server = Server::newest();
    let options = ServerOptions { call_timeout: Duration::from_secs(1), ..server.new_database() };
    let store = MysqlStore::open(options.clone()).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    let mut holder = server.raw(&options).await;
    // The commit locks its shard and writes a pointer before it blocks on this run.
    run(&mut holder, "BEGIN; SELECT * FROM execution FOR UPDATE").await;
    let mut both = commit(SHARD, 1, 2, None);
    both.executions.extend(commit(SHARD, 1, 1, Some(1)).executions);
    assert_eq!(store.commit(both).await.unwrap_err().kind, StoreErrorKind::Unavailable);
    // The commit released its shard's lock immediately.
    run(&mut holder, "SELECT * FROM shard FOR UPDATE; ROLLBACK").await;
    assert_eq!(store.load_execution(SHARD, &key(2)).await.unwrap(), None);
    assert_eq!(store.current_run(SHARD, &key(2).business).await.unwrap(), None);
    store.commit(commit(SHARD, 1, 2, None)).await.unwrap();
    store.close().await;
}

/// InnoDB resolves a deadlock by rolling back the transaction with fewer changes, here the store's.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deadlocked_commit_is_retried() {
    let server = Server::newest();
    let options = server.new_database();
    let store = Arc::new(MysqlStore::open(options.clone()).await.unwrap());
    store.acquire_shard(SHARD, "node").await.unwrap();
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    let (mut holder, mut other) = (server.raw(&options).await, server.connect().await);
    let rows: Vec<String> = (1..200).map(|n| format!("(77, {n}, 1, '')")).collect();
    let begin = format!("BEGIN; INSERT INTO timer VALUES {}; SELECT * FROM execution FOR UPDATE", rows.join(","));
    run(&mut holder, &begin).await;
    let write = tokio::spawn({
        let store = Arc::clone(&store);
        async move { store.commit(commit(SHARD, 1, 1, Some(1))).await }
    });
    until_one_waits(&mut other, &options.database).await;
    run(&mut holder, "SELECT * FROM shard FOR UPDATE; COMMIT").await;
    write.await.unwrap().unwrap();
    assert_eq!(store.load_execution(SHARD, &key(1)).await.unwrap().unwrap().version, 2);
    store.close().await;
}

/// As after a restart or failover, the first call fails and later ones succeed.
#[tokio::test]
async fn connections_that_the_server_has_dropped_are_replaced() {
    let server = Server::newest();
    let options = server.new_database();
    let store = Arc::new(MysqlStore::open(options.clone()).await.unwrap());
    // Concurrent reads leave several idle connections.
    let reads = (0..8).map(|_| {
        let store = Arc::clone(&store);
        tokio::spawn(async move { store.cluster_record("x").await })
    });
    for read in reads.collect::<Vec<_>>() {
        assert_eq!(read.await.unwrap(), Ok(None));
    }
    let mut other = server.connect().await;
    let ours = format!("SELECT id FROM information_schema.processlist WHERE db = '{}'", options.database);
    let ours = sqlx::raw_sql(AssertSqlSafe(ours)).fetch_all(&mut other).await.unwrap();
    assert!(!ours.is_empty());
    for row in ours {
        run(&mut other, &format!("KILL {}", row.get_unchecked::<i64, _>(0))).await;
    }
    assert_eq!(store.cluster_record("x").await.unwrap_err().kind, StoreErrorKind::Unavailable);
    assert_eq!(store.cluster_record("x").await, Ok(None));
    store.close().await;
}

/// Uses MySQL's errors for a full disk and for read-only mode.
#[tokio::test]
async fn a_read_only_server_rejects_only_writes() {
    let server = Server::newest();
    let options = server.new_database();
    let store = MysqlStore::open(options.clone()).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    let mut raw = server.raw(&options).await;
    for (number, words) in [(1114, "its disk is full"), (1290, "it is in read-only mode")] {
        for table in ["shard", "execution"] {
            let trigger = format!(
                "CREATE TRIGGER no_{table} BEFORE UPDATE ON {table} FOR EACH ROW \
                 SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = {number}, MESSAGE_TEXT = 'no'"
            );
            run(&mut raw, &trigger).await;
        }
        for refused in [
            store.commit(commit(SHARD, 1, 1, Some(1))).await.unwrap_err(),
            store.acquire_shard(SHARD, "node").await.unwrap_err(),
        ] {
            assert_eq!((refused.kind, &*refused.message), (StoreErrorKind::ReadOnly, words));
        }
        assert_eq!(store.load_execution(SHARD, &key(1)).await.unwrap().unwrap().version, 1);
        run(&mut raw, "DROP TRIGGER no_shard; DROP TRIGGER no_execution").await;
    }
    store.commit(commit(SHARD, 1, 1, Some(1))).await.unwrap();
    store.close().await;
}

/// The values are longer than one packet.
#[tokio::test]
async fn long_values_are_stored_whole() {
    let store = MysqlStore::open(Server::newest().new_database()).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    let mut long = commit(SHARD, 1, 1, None);
    let record: Vec<u8> = (0..3_000_000_u32).map(|n| n.to_le_bytes()[n as usize % 4]).collect();
    if let perdure_persistence::shard::ExecutionOp::Put { record: held, .. } = &mut long.executions[0].op {
        *held = record.clone().into();
    }
    store.commit(long).await.unwrap();
    assert!(store.load_execution(SHARD, &key(1)).await.unwrap().unwrap().record == record);
    store.close().await;
}

#[tokio::test]
async fn a_password_is_asked_for() {
    let server = Server::newest();
    let user = server.unique();
    server.run(&format!("CREATE USER {user}@'%' IDENTIFIED BY 'secret'; GRANT ALL ON *.* TO {user}@'%'")).await;
    let password = |text: &str| ServerPassword::Text(text.to_owned());
    let options = ServerOptions { user: user.clone(), password: password("secret"), ..server.new_database() };
    let store = MysqlStore::open(options.clone()).await.unwrap();
    store.cluster_record("x").await.unwrap();
    store.close().await;
    for password in [password("wrong"), ServerPassword::None] {
        let refused = MysqlStore::open(ServerOptions { password, ..options.clone() }).await.unwrap_err();
        assert!(matches!(refused, ServerOpenError::Refused { .. }), "{refused}");
        assert!(refused.to_string().contains(&user), "{refused}");
    }
}

#[tokio::test]
async fn tls_authenticates_both_sides() {
    let server = Server::newest();
    let mut other = server.connect().await;
    let row = sqlx::raw_sql("SELECT @@ssl_ca").fetch_one(&mut other).await.unwrap();
    let authority: Option<String> = row.get(0);
    let folder = authority.as_deref().and_then(|authority| Path::new(authority).parent());
    // An external server has its own certificates, or none.
    let Some(folder) = folder.filter(|folder| folder.join("client.crt").exists()) else { return };
    let user = server.unique();
    server.run(&format!("CREATE USER {user}@'%' REQUIRE SUBJECT '/CN=client'; GRANT ALL ON *.* TO {user}@'%'")).await;
    let file = |name: &str| ServerPem::File(folder.join(name));
    let data = |name: &str| ServerPem::Data(std::fs::read(folder.join(name)).unwrap());
    let tls = ServerTls {
        authorities: Some(file("authority.crt")),
        verify_host: true,
        server_name: Some("localhost".to_owned()),
        identity: Some((file("client.crt"), file("client.key"))),
    };
    let as_data = ServerTls {
        authorities: Some(data("authority.crt")),
        identity: Some((data("client.crt"), data("client.key"))),
        ..tls.clone()
    };
    let any_name = ServerTls { verify_host: false, server_name: None, ..tls.clone() };
    let mut options = ServerOptions { user, ..server.new_database() };
    options.address = under_another_name(&options.address).await;
    for tls in [&tls, &as_data, &any_name] {
        let store = MysqlStore::open(ServerOptions { tls: Some(tls.clone()), ..options.clone() }).await.unwrap();
        store.cluster_record("x").await.unwrap();
        store.close().await;
    }
    let unknown = MysqlStore::open(options.clone()).await.unwrap_err();
    assert!(matches!(unknown, ServerOpenError::Refused { .. }), "{unknown}");
    let wrong_name = ServerTls { server_name: None, ..tls.clone() };
    let other_name = ServerTls { server_name: Some("other.invalid".to_owned()), ..tls.clone() };
    let unknown_authority = ServerTls { authorities: None, ..tls };
    for tls in [wrong_name, other_name, unknown_authority] {
        let refused = MysqlStore::open(ServerOptions { tls: Some(tls), ..options.clone() }).await.unwrap_err();
        assert!(refused.to_string().contains("certificate"), "{refused}");
    }
}

#[tokio::test]
async fn connection_errors_are_one_clear_line() {
    let server = Server::newest();
    let refuse = async |options| {
        let error = MysqlStore::open(options).await.unwrap_err();
        assert!(!error.to_string().contains('\n'), "{error}");
        error
    };
    let with = |attributes: &[(&str, &str)]| ServerOptions {
        attributes: attributes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
        ..server.new_database()
    };
    for (name, value) in [
        ("tls", "custom"),
        ("a; DROP TABLE shard", "1"),
        ("sort_buffer_size", "1'; DROP TABLE shard; --"),
        ("tx_isolation", "'REPEATABLE-READ'"),
        ("timeout", "soon"),
    ] {
        let refused = refuse(with(&[(name, value)])).await;
        assert!(matches!(refused, ServerOpenError::Attribute { .. }), "{refused}");
    }
    let unknown = refuse(with(&[("no_such_setting", "1")])).await;
    assert!(unknown.to_string().contains("no_such_setting"), "{unknown}");
    // Attributes from a typical Temporal configuration.
    let usual = [
        ("tx_isolation", "'READ-COMMITTED'"),
        ("parseTime", "true"),
        ("timeout", "5s"),
        ("sort_buffer_size", "300000"),
        ("default_storage_engine", "'InnoDB'"),
    ];
    MysqlStore::open(with(&usual)).await.unwrap().close().await;

    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let at = |port| ServerOptions {
        address: ServerAddress::Tcp { host: "127.0.0.1".to_owned(), port },
        ..with(&[("timeout", "100ms")])
    };
    // This listener accepts connections and never responds.
    let silent = refuse(at(port)).await;
    assert!(silent.may_pass() && silent.to_string().contains("no response within 100ms"), "{silent}");
    drop(listener);
    let away = refuse(at(port)).await;
    assert!(away.may_pass() && away.to_string().contains(&port.to_string()), "{away}");
    let user = server.unique();
    server.run(&format!("CREATE USER {user}@'%' WITH MAX_USER_CONNECTIONS 1")).await;
    let _only = sqlx::mysql::MySqlConnectOptions::new()
        .host(&server.host)
        .port(server.port)
        .username(&user)
        .ssl_mode(sqlx::mysql::MySqlSslMode::Disabled);
    let _only = sqlx::ConnectOptions::connect(&_only).await.unwrap();
    let crowded = refuse(ServerOptions { user, ..server.new_database() }).await;
    assert!(crowded.may_pass() && matches!(crowded, ServerOpenError::Crowded { .. }), "{crowded}");
    // The server picks a different rejection for each unknown user name.
    for _ in 0..20 {
        let refused = refuse(ServerOptions { user: server.unique(), ..server.new_database() }).await;
        assert!(matches!(refused, ServerOpenError::Refused { .. }), "{refused}");
    }
}
