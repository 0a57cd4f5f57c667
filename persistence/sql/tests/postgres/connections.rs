//! Lost connections, timeouts and connection setup.

use std::{path::Path, sync::Arc, time::Duration};

use perdure_persistence::{ClusterStore, ShardStore, StoreErrorKind};
use perdure_persistence_sql::{
    PostgresStore, ServerAddress, ServerOpenError, ServerOptions, ServerPassword, ServerPem, ServerTls,
};
use sqlx::{AssertSqlSafe, PgConnection, Row};

use super::{
    SHARD, Server, commit, key,
    servers::{under_another_name, until},
};

/// Locks a shard's row from another connection, so that a commit blocks in the database.
async fn hold_shard(server: &Server, options: &ServerOptions) -> PgConnection {
    let mut conn = server.connect(&options.database).await;
    let (_, schema) = &options.attributes[0];
    let lock = format!("SET search_path = {schema}; BEGIN; SELECT FROM shard FOR UPDATE");
    sqlx::raw_sql(AssertSqlSafe(lock)).execute(&mut conn).await.unwrap();
    conn
}

/// The server process that waits for the lock.
async fn waiting_process(holder: &mut PgConnection) -> i32 {
    // Avoids `pg_stat_activity`, which is frozen for the duration of a transaction.
    const WAITING: &str = "SELECT pid FROM pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid)) LIMIT 1";
    let waiting = async || sqlx::query(WAITING).fetch_optional(&mut *holder).await.unwrap();
    until("a process waits for the lock", waiting).await.get(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_lost_in_a_write_leaves_its_outcome_unknown() {
    let server = Server::newest();
    let options = server.new_schema().await;
    let store = Arc::new(PostgresStore::open(options.clone()).await.unwrap());
    store.acquire_shard(SHARD, "node").await.unwrap();
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();

    let mut holder = hold_shard(server, &options).await;
    let write = tokio::spawn({
        let store = Arc::clone(&store);
        async move { store.commit(commit(SHARD, 1, 1, Some(1))).await }
    });
    let process = waiting_process(&mut holder).await;
    sqlx::query("SELECT pg_terminate_backend($1)").bind(process).execute(&mut holder).await.unwrap();
    assert_eq!(write.await.unwrap().unwrap_err().kind, StoreErrorKind::OutcomeUnknown);

    // Recover as a shard does: acquire a new range id and reload.
    sqlx::raw_sql("ROLLBACK").execute(&mut holder).await.unwrap();
    assert_eq!(store.acquire_shard(SHARD, "node").await.unwrap().range_id, 2);
    assert_eq!(store.load_execution(SHARD, &key(1)).await.unwrap().unwrap().version, 1);
    store.commit(commit(SHARD, 2, 1, Some(1))).await.unwrap();
    store.close().await;
}

/// The server times out first, so the write is certainly not applied.
#[tokio::test]
async fn a_write_that_times_out_is_rolled_back() {
    let server = Server::newest();
    let options = ServerOptions { call_timeout: Duration::from_millis(200), ..server.new_schema().await };
    let store = PostgresStore::open(options.clone()).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    let mut holder = hold_shard(server, &options).await;
    assert_eq!(store.commit(commit(SHARD, 1, 1, None)).await.unwrap_err().kind, StoreErrorKind::Unavailable);
    sqlx::raw_sql("ROLLBACK").execute(&mut holder).await.unwrap();
    assert_eq!(store.load_execution(SHARD, &key(1)).await.unwrap(), None);
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    store.close().await;
}

/// As after a restart or failover, the first call fails and later ones succeed.
#[tokio::test]
async fn connections_that_the_server_has_dropped_are_replaced() {
    const OURS: &str = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = $1";
    let server = Server::newest();
    let mut options = server.new_schema().await;
    let name = server.unique();
    options.attributes.push(("application_name".to_owned(), name.clone()));
    let store = Arc::new(PostgresStore::open(options).await.unwrap());
    // Concurrent reads leave several idle connections.
    let reads = (0..8).map(|_| {
        let store = Arc::clone(&store);
        tokio::spawn(async move { store.cluster_record("x").await })
    });
    for read in reads.collect::<Vec<_>>() {
        assert_eq!(read.await.unwrap(), Ok(None));
    }
    let mut other = server.connect("postgres").await;
    let dropped = sqlx::query(OURS).bind(name).execute(&mut other).await.unwrap().rows_affected();
    assert!(dropped >= 1);
    assert_eq!(store.cluster_record("x").await.unwrap_err().kind, StoreErrorKind::Unavailable);
    assert_eq!(store.cluster_record("x").await, Ok(None));
    store.close().await;
}

/// An abandoned read is cancelled in the database before its timeout.
#[tokio::test]
async fn an_abandoned_read_ends_in_the_database_too() {
    const OURS: &str = "SELECT count(*) FROM pg_stat_activity WHERE application_name = $1 AND wait_event_type = 'Lock'";
    const WATCHES: &str = "SELECT 1 FROM pg_settings WHERE name = 'client_connection_check_interval'";
    let server = Server::newest();
    // Before version 14 the server does not check its client during a query.
    if sqlx::query(WATCHES).fetch_optional(&mut server.connect("postgres").await).await.unwrap().is_none() {
        return;
    }
    let mut options = ServerOptions { call_timeout: Duration::from_secs(600), ..server.new_schema().await };
    let (_, schema) = options.attributes[0].clone();
    let name = server.unique();
    options.attributes.push(("application_name".to_owned(), name.clone()));
    let store = PostgresStore::open(options.clone()).await.unwrap();
    let mut holder = server.connect(&options.database).await;
    let lock = format!("SET search_path = {schema}; BEGIN; LOCK TABLE cluster_record IN ACCESS EXCLUSIVE MODE");
    sqlx::raw_sql(AssertSqlSafe(lock)).execute(&mut holder).await.unwrap();

    let mut other = server.connect("postgres").await;
    let mut until_waiting = async |number: i64| {
        until(&format!("{number} reads wait"), async || {
            let waiting: i64 = sqlx::query(OURS).bind(&name).fetch_one(&mut other).await.unwrap().get(0);
            (waiting == number).then_some(())
        })
        .await;
    };
    tokio::select! {
        answer = store.cluster_record("x") => panic!("the table is locked: {answer:?}"),
        () = until_waiting(1) => {}
    }
    until_waiting(0).await;
    sqlx::raw_sql("ROLLBACK").execute(&mut holder).await.unwrap();
    assert_eq!(store.cluster_record("x").await, Ok(None));
    store.close().await;
}

/// The test server names a synchronous standby that never comes, and the trigger makes commits wait for it.
#[tokio::test]
async fn connections_stay_bounded_while_a_synchronous_standby_is_down() {
    const AWAY: &str = "CREATE FUNCTION wait_for_standby() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
         PERFORM set_config('synchronous_commit', 'on', true); RETURN NULL; END $$; \
         CREATE TRIGGER wait_for_standby AFTER INSERT ON cluster_record EXECUTE PROCEDURE wait_for_standby()";
    const STUCK: &str = "FROM pg_stat_activity WHERE datname = $1 AND wait_event = 'SyncRep'";
    let server = Server::newest();
    let options = ServerOptions { max_connections: 3, call_timeout: Duration::from_secs(1), ..server.new_database() };
    let store = PostgresStore::open(options.clone()).await.unwrap();
    server.run(&options.database, AWAY).await;
    let mut other = server.connect("postgres").await;
    let mut of_stuck = async |what: &str| {
        let query = sqlx::query(AssertSqlSafe(format!("SELECT {what} {STUCK}"))).bind(&options.database);
        query.fetch_all(&mut other).await.unwrap().len()
    };
    let write = async |n: u32| store.put_cluster_record(&n.to_string(), None, "record".into()).await.unwrap_err();

    let failed = futures::future::join_all((0..5).map(write)).await;
    assert_eq!(failed.iter().filter(|error| error.kind == StoreErrorKind::OutcomeUnknown).count(), 2, "{failed:?}");
    let refused = write(5).await;
    assert!(refused.kind == StoreErrorKind::Unavailable && refused.message.contains("standby"), "{refused}");
    assert_eq!(store.cluster_record("x").await, Ok(None));
    assert_eq!(of_stuck("pid").await, 2);

    // This ends the waits as the standby's return would.
    until("no commit waits", async || (of_stuck("pg_cancel_backend(pid)").await == 0).then_some(())).await;
    assert_eq!(store.acquire_shard(SHARD, "node").await.unwrap().range_id, 1);
    store.close().await;
}

/// Uses PostgreSQL's error for a full disk.
#[tokio::test]
async fn a_full_disk_refuses_writes_and_nothing_else() {
    const FULL: &str = "CREATE FUNCTION full_disk() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
         RAISE disk_full USING MESSAGE = 'could not extend file \"base/1/2\": No space left on device'; END $$; \
         CREATE TRIGGER full_disk BEFORE INSERT OR UPDATE ON shard EXECUTE PROCEDURE full_disk(); \
         CREATE TRIGGER full_disk BEFORE INSERT OR UPDATE ON execution EXECUTE PROCEDURE full_disk()";
    let server = Server::newest();
    let options = server.new_schema().await;
    let (_, schema) = &options.attributes[0];
    let store = PostgresStore::open(options.clone()).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    server.run(&options.database, &format!("SET search_path = {schema}; {FULL}")).await;
    for refused in [
        store.commit(commit(SHARD, 1, 1, Some(1))).await.unwrap_err(),
        store.acquire_shard(SHARD, "node").await.unwrap_err(),
    ] {
        assert_eq!((refused.kind, &*refused.message), (StoreErrorKind::ReadOnly, "its disk is full"));
    }
    assert_eq!(store.load_execution(SHARD, &key(1)).await.unwrap().unwrap().version, 1);
    let drop = "DROP FUNCTION full_disk() CASCADE";
    server.run(&options.database, &format!("SET search_path = {schema}; {drop}")).await;
    store.commit(commit(SHARD, 1, 1, Some(1))).await.unwrap();
    store.close().await;
}

/// Operators, and cloud providers when a disk is nearly full, may set a primary to read-only. It has every write, so it
/// still serves reads.
#[tokio::test]
async fn a_read_only_primary_serves_reads() {
    let server = Server::newest();
    let options = server.new_database();
    let database = options.database.clone();
    let store = PostgresStore::open(options).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    store.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    let drop_all = format!("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{database}'");
    let set = format!("ALTER DATABASE {database} SET default_transaction_read_only = on");
    server.run("postgres", &set).await;
    server.run("postgres", &drop_all).await;
    // The first call finds that its connection is gone.
    assert_eq!(store.cluster_record("x").await.unwrap_err().kind, StoreErrorKind::Unavailable);
    let refused = store.commit(commit(SHARD, 1, 1, Some(1))).await.unwrap_err();
    assert_eq!((refused.kind, &*refused.message), (StoreErrorKind::ReadOnly, "it is in read-only mode"));
    assert_eq!(store.load_execution(SHARD, &key(1)).await.unwrap().unwrap().version, 1);
    server.run("postgres", &format!("ALTER DATABASE {database} RESET default_transaction_read_only")).await;
    // The existing connection is still read-only, but the next one is not.
    assert_eq!(store.commit(commit(SHARD, 1, 1, Some(1))).await.unwrap_err().kind, StoreErrorKind::ReadOnly);
    store.commit(commit(SHARD, 1, 1, Some(1))).await.unwrap();
    store.close().await;
}

#[tokio::test]
async fn the_password_command_is_run_for_each_connection() {
    let folder = tempfile::TempDir::new().unwrap();
    let runs = folder.path().join("runs");
    let command = |script: String, timeout| ServerPassword::Command {
        command: "sh".to_owned(),
        args: vec!["-c".to_owned(), script],
        timeout,
    };
    let password = command(format!("echo run >> {}; echo secret", runs.display()), Duration::from_secs(30));
    let server = Server::newest();
    let options = ServerOptions { password, ..server.new_schema().await };
    let open = async |options| PostgresStore::open(options).await;
    let store = open(options.clone()).await.unwrap();
    store.cluster_record("x").await.unwrap();
    store.close().await;
    assert_eq!(std::fs::read_to_string(runs).unwrap(), "run\nrun\n");

    for (script, limit) in [("exit 3", Duration::from_secs(30)), ("exec sleep 60", Duration::from_millis(50))] {
        let options = ServerOptions { password: command(script.to_owned(), limit), ..options.clone() };
        let refused = open(options).await.unwrap_err();
        assert!(matches!(refused, ServerOpenError::Password { .. }), "{refused}");
    }
}

#[tokio::test]
async fn connects_over_a_unix_socket() {
    let server = Server::newest();
    let mut conn = server.connect("postgres").await;
    let folder: String = sqlx::query("SHOW unix_socket_directories").fetch_one(&mut conn).await.unwrap().get(0);
    let socket = format!("{folder}/.s.PGSQL.{}", server.port);
    let options = ServerOptions { address: ServerAddress::Unix(socket.into()), ..server.new_schema().await };
    let store = PostgresStore::open(options).await.unwrap();
    assert_eq!(store.acquire_shard(SHARD, "node").await.unwrap().range_id, 1);
    store.close().await;
}

#[tokio::test]
async fn tls_authenticates_both_sides() {
    const CLIENTS: &str = "SELECT client_dn FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) \
         WHERE application_name = $1 AND ssl";
    let server = Server::newest();
    let mut other = server.connect("postgres").await;
    let data: String = sqlx::query("SHOW data_directory").fetch_one(&mut other).await.unwrap().get(0);
    let file = |name: &str| ServerPem::File(Path::new(&data).with_file_name("tls").join(name));
    let data_of = |pem: ServerPem| match pem {
        ServerPem::File(path) => ServerPem::Data(std::fs::read(path).unwrap()),
        data @ ServerPem::Data(_) => data,
    };
    let tls = ServerTls {
        authorities: Some(file("authority.crt")),
        verify_host: true,
        server_name: Some("localhost".to_owned()),
        identity: Some((file("client.crt"), file("client.key"))),
    };
    let as_data = ServerTls {
        authorities: tls.authorities.clone().map(data_of),
        identity: tls.identity.clone().map(|(certificate, key)| (data_of(certificate), data_of(key))),
        ..tls.clone()
    };
    let any_name = ServerTls { verify_host: false, server_name: None, ..tls.clone() };
    for tls in [&tls, &as_data, &any_name] {
        let mut options = ServerOptions { tls: Some(tls.clone()), ..server.new_schema().await };
        options.address = under_another_name(&options.address).await;
        let name = server.unique();
        options.attributes.push(("application_name".to_owned(), name.clone()));
        let store = PostgresStore::open(options).await.unwrap();
        store.cluster_record("x").await.unwrap();
        let clients = sqlx::query(CLIENTS).bind(name).fetch_one(&mut other).await.unwrap();
        assert_eq!(clients.get::<String, _>(0), "/CN=client");
        store.close().await;
    }

    let wrong_name = ServerTls { server_name: None, ..tls.clone() };
    let other_name = ServerTls { server_name: Some("other.invalid".to_owned()), ..tls.clone() };
    let unknown_authority = ServerTls { authorities: None, ..tls };
    for tls in [wrong_name, other_name, unknown_authority] {
        let options = ServerOptions { tls: Some(tls), ..server.new_database() };
        let refused = PostgresStore::open(options).await.unwrap_err();
        assert!(refused.to_string().contains("certificate"), "{refused}");
    }
}

#[tokio::test]
async fn connection_errors_are_one_clear_line() {
    let server = Server::newest();
    let refuse = async |options| {
        let error = PostgresStore::open(options).await.unwrap_err();
        assert!(!error.to_string().contains('\n'), "{error}");
        error
    };
    let attribute = async |name: &str, value: &str| {
        let attributes = vec![(name.to_owned(), value.to_owned())];
        refuse(ServerOptions { attributes, database: "postgres".to_owned(), ..server.new_database() }).await
    };
    assert!(matches!(attribute("sslmode", "sometimes").await, ServerOpenError::Attribute { .. }));
    assert!(matches!(attribute("a; DROP TABLE shard", "1").await, ServerOpenError::Attribute { .. }));
    let unknown = attribute("no_such_setting", "'; DROP TABLE shard; --").await;
    assert!(unknown.to_string().contains("no_such_setting"), "{unknown}");
    assert!(matches!(attribute("default_transaction_read_only", "on").await, ServerOpenError::ReadOnly { .. }));

    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    drop(listener);
    let nobody = ServerAddress::Tcp { host: "127.0.0.1".to_owned(), port };
    let away = refuse(ServerOptions { address: nobody, ..server.new_database() }).await;
    assert!(away.may_pass() && away.to_string().contains(&port.to_string()), "{away}");
    let role = server.unique();
    server.run("postgres", &format!("CREATE ROLE {role} LOGIN CONNECTION LIMIT 0")).await;
    let crowded = refuse(ServerOptions { user: role, ..server.new_database() }).await;
    assert!(crowded.may_pass() && matches!(crowded, ServerOpenError::Crowded { .. }), "{crowded}");
    let stranger = ServerOptions { user: "nobody_of_that_name".to_owned(), ..server.new_database() };
    assert!(matches!(refuse(stranger).await, ServerOpenError::Refused { .. }));
}

#[tokio::test]
async fn attributes_of_temporals_drivers_are_understood() {
    let server = Server::newest();
    let ServerOptions { attributes, .. } = server.new_schema().await;
    let path = format!("{},public", attributes[0].1);
    let given = [
        ("options", &*format!("-c search_path={path}")),
        ("search_path", &path),
        ("sslmode", "require"),
        ("target_session_attrs", "read-write"),
        ("default_query_exec_mode", "exec"),
        ("binary_parameters", "yes"),
    ]
    .map(|(name, value)| (name.to_owned(), value.to_owned()));
    // Nothing listens on the first host's port.
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let address = ServerAddress::parse(&format!("{closed}, 127.0.0.1:{}", server.port), 5432).unwrap();
    let options =
        ServerOptions { address, database: "postgres".to_owned(), attributes: given.into(), ..server.new_database() };
    let store = PostgresStore::open(options).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    server.run("postgres", &format!("SELECT FROM {}.shard", attributes[0].1)).await;
    store.close().await;
}
