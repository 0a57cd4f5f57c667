//! Errors from opening a keyspace name the problem and the remedy.

use std::{
    fs,
    time::{Duration, Instant},
};

use perdure_kernel::ShardId;
use perdure_persistence::{ClusterStore, ShardStore, StoreErrorKind};
use perdure_persistence_cassandra::{CassandraOpenError, CassandraOptions, CassandraStore, DatabaseTls, Replicas};
use tokio::task::JoinSet;

use super::{
    faulty_links::{Proxy, Way},
    server::Server,
};

async fn refused(options: CassandraOptions) -> CassandraOpenError {
    CassandraStore::open(options).await.unwrap_err()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_start_at_once_make_the_tables_once() {
    let Some(server) = Server::find() else { return };
    let options = server.new_keyspace().await;
    let mut starts = JoinSet::new();
    for _ in 0..4 {
        starts.spawn(CassandraStore::open(options.clone()));
    }
    for (n, store) in starts.join_all().await.into_iter().enumerate() {
        let range_id = store.unwrap().acquire_shard(ShardId(1), "node").await.unwrap().range_id;
        assert_eq!(usize::try_from(range_id).unwrap(), n + 1);
    }
    let schema = CassandraStore::schema(options).await.unwrap();
    assert_eq!((schema.found, schema.known), (1, 1));
}

#[tokio::test]
async fn a_missing_keyspace_is_named() {
    let Some(server) = Server::find() else { return };
    let error = refused(server.options()).await.to_string();
    assert!(error.contains("has no keyspace test_") && error.contains("create it with `perdure db create`"), "{error}");
}

#[tokio::test]
async fn a_keyspace_is_made_with_the_replicas_that_its_operator_wants() {
    let Some(server) = Server::find() else { return };
    let options = server.options();
    let of = |datacenter: &str, count| Replicas::from([(datacenter.to_owned(), count)]);
    for (wanted, expected) in [
        (of("mars", 1), "has no data centre mars; it has datacenter1"),
        (of("datacenter1", 3), "a replica for each of its hosts, 1 in all, not 3; say how many"),
        (of("datacenter1", 0), "not 0; say how many"),
    ] {
        let error = CassandraStore::replicas(options.clone(), wanted).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let replicas = CassandraStore::replicas(options.clone(), Replicas::new()).await.unwrap();
    assert_eq!(replicas, Some(of("datacenter1", 1)));
    // Two operators may do it at once.
    let made = [(); 2].map(|()| CassandraStore::create(options.clone(), of("datacenter1", 1)));
    for made in made {
        made.await.unwrap();
    }
    assert_eq!(CassandraStore::replicas(options.clone(), Replicas::new()).await.unwrap(), None);
    assert_eq!(CassandraStore::schema(options.clone()).await.unwrap().found, 0);
    server.run(&format!("DROP KEYSPACE {}", options.keyspace)).await;
}

#[tokio::test]
async fn a_keyspace_of_temporals_is_left_alone() {
    let Some(server) = Server::find() else { return };
    let options = server.new_keyspace().await;
    server.run(&format!("CREATE TABLE {}.executions (shard_id int PRIMARY KEY)", options.keyspace)).await;
    let error = refused(options.clone()).await;
    assert_eq!(error, CassandraOpenError::Foreign { keyspace: options.keyspace, table: "executions".to_owned() });
}

#[tokio::test]
async fn a_newer_schema_is_refused_unless_it_can_be_used() {
    let Some(server) = Server::find() else { return };
    let options = server.new_keyspace().await;
    CassandraStore::open(options.clone()).await.unwrap().close().await;
    let note = |usable_from: u32| {
        let keyspace = &options.keyspace;
        format!(
            "UPDATE {keyspace}.perdure_schema SET version = 9, usable_from = {usable_from} WHERE name = 'schema' IF version > 0"
        )
    };
    server.run(&note(1)).await;
    CassandraStore::open(options.clone()).await.unwrap();
    server.run(&note(9)).await;
    let expected = CassandraOpenError::TooNew { keyspace: options.keyspace.clone(), found: 9, known: 1 };
    assert_eq!(refused(options).await, expected);
}

#[tokio::test]
async fn login_and_permission_errors_name_the_remedy() {
    let Some(server) = Server::find() else { return };
    let mut options = server.new_keyspace().await;
    if server.certificates().is_none() {
        return; // Another's server may let everybody in.
    }
    let role = &options.keyspace;
    server.run(&format!("CREATE ROLE {role} WITH PASSWORD = 'right' AND LOGIN = true")).await;
    let mut credentials = options.credentials.take().unwrap();
    credentials.user = role.clone();
    for (password, expected) in
        [("wrong", "password are incorrect); correct user and password"), ("right", "GRANT ALL ON KEYSPACE")]
    {
        credentials.password = password.to_owned();
        let error = refused(CassandraOptions { credentials: Some(credentials.clone()), ..options.clone() }).await;
        assert!(error.to_string().contains(expected) && !error.may_pass(), "{error}");
    }
    let error = refused(options).await;
    assert!(matches!(error, CassandraOpenError::Refused { .. }), "{error}");
}

#[tokio::test]
async fn unreachable_hosts_and_unknown_data_centres_are_named() {
    // Nothing listens on the port of a dropped listener.
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let away = CassandraOptions::new(vec![format!("127.0.0.1:{port}")], "x");
    let error = refused(away).await;
    assert!(matches!(error, CassandraOpenError::Away { .. }) && error.may_pass(), "{error}");
    let Some(server) = Server::find() else { return };
    let elsewhere = CassandraOptions { datacenter: Some("mars".to_owned()), ..server.options() };
    let error = refused(elsewhere).await;
    assert!(error.to_string().ends_with("has no data centre mars; it has datacenter1"), "{error}");
}

#[tokio::test]
async fn certificates_are_checked() {
    let Some((server, folder)) = Server::find().and_then(|server| Some((server, server.certificates()?))) else {
        return;
    };
    let authority = fs::read(folder.join("authority.crt")).unwrap();
    let tls = DatabaseTls { authorities: Some(authority), verify_host: true, ..DatabaseTls::default() };
    let with = |tls: DatabaseTls| CassandraOptions { tls: Some(tls), ..server.options() };
    let is_in = |error: &CassandraOpenError| matches!(error, CassandraOpenError::NoKeyspace { .. });
    // The certificate is for `localhost`, but hosts are dialled by IP address.
    for (tls, expected) in [
        (DatabaseTls { server_name: Some("localhost".to_owned()), ..tls.clone() }, true),
        (DatabaseTls { verify_host: false, ..tls.clone() }, true),
        (DatabaseTls::default(), true),
        (DatabaseTls { server_name: Some("elsewhere".to_owned()), ..tls.clone() }, false),
        (tls, false),
    ] {
        let error = refused(with(tls.clone())).await;
        assert_eq!(is_in(&error), expected, "{tls:?}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hung_database_times_out() {
    const LIMIT: Duration = Duration::from_secs(3);
    let Some(server) = Server::find() else { return };
    let options = server.new_keyspace().await;
    CassandraStore::open(options.clone()).await.unwrap().close().await;
    let proxy = Proxy::before(server.address.clone()).await;
    let hosts = vec![proxy.address.to_string()];
    let options = CassandraOptions { hosts, read_timeout: LIMIT, write_timeout: LIMIT, ..options };
    let store = CassandraStore::open(options).await.unwrap();
    store.acquire_shard(ShardId(1), "node").await.unwrap();
    proxy.hold(Way::Requests, 0);
    let since = Instant::now();
    let (put, read) =
        tokio::join!(store.put_cluster_record("x", None, bytes::Bytes::new()), store.cluster_records("x"));
    assert_eq!(put.unwrap_err().kind, StoreErrorKind::OutcomeUnknown);
    assert_eq!(read.unwrap_err().kind, StoreErrorKind::Unavailable);
    assert!(since.elapsed() < LIMIT * 3, "{:?}", since.elapsed());
}
