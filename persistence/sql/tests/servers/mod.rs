//! Tests shared by the PostgreSQL and MySQL stores. The including test crate defines `Store` and `Server`.

mod failovers;
#[path = "../../../../tests/services/faulty_links.rs"]
mod faulty_links;
pub(crate) mod listings;
mod owners;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use perdure_kernel::{ExecutionKey, NamespaceId, ShardId};
use perdure_persistence::shard::{CurrentRunWrite, ExecutionOp, ExecutionWrite, HistoryBatch, ShardCommit};
use perdure_persistence_sql::{ServerAddress, ServerOptions};
use tokio::net::{TcpListener, TcpStream};

use crate::{Server, Store};
use faulty_links::{Nodes, Proxy};

pub(crate) const SHARD: ShardId = ShardId(1);

/// The timeout for any condition on a server.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Polls until `ask` returns a value.
pub(crate) async fn until<T>(what: &str, mut ask: impl AsyncFnMut() -> Option<T>) -> T {
    let answered = async {
        loop {
            if let Some(answer) = ask().await {
                return answer;
            }
        }
    };
    tokio::time::timeout(WAIT_MAX, answered).await.unwrap_or_else(|_| panic!("timed out waiting until {what}"))
}

async fn two_nodes() -> Option<Nodes> {
    let options = Server::newest().new_schema().await;
    let near = Arc::new(Store::open(options.clone()).await.unwrap());
    let proxy = Proxy::before(options.address.to_string()).await;
    let address = ServerAddress::Tcp { host: proxy.address.ip().to_string(), port: proxy.address.port() };
    let far = Arc::new(Store::open(ServerOptions { address, ..options }).await.unwrap());
    Some(Nodes { proxy, far, near })
}

/// Starts a proxy to the server at an address that does not match its certificate's name, `localhost`. It stops with
/// the test's runtime.
pub(crate) async fn under_another_name(address: &ServerAddress) -> ServerAddress {
    let (listener, server) = (TcpListener::bind("127.0.0.2:0").await.unwrap(), address.to_string());
    let address = ServerAddress::parse(&listener.local_addr().unwrap().to_string(), 0).unwrap();
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let mut far = TcpStream::connect(&server).await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut near, &mut far).await });
        }
    });
    address
}

pub(crate) fn key(n: u32) -> ExecutionKey {
    ExecutionKey::workflow(&NamespaceId::from("namespace"), &format!("order-{n}"), "run")
}

/// A commit of one run with history and pointer.
pub(crate) fn commit(shard: ShardId, range_id: i64, n: u32, expected: Option<i64>) -> ShardCommit {
    let version = expected.unwrap_or(0) + 1;
    let op = ExecutionOp::Put {
        expected_version: expected,
        version,
        record: Bytes::from(vec![7; 100]),
        items_put: Vec::new(),
        items_deleted: Vec::new(),
        history: vec![HistoryBatch {
            first_event_id: version,
            last_event_id: version,
            events: Bytes::from_static(b"e"),
        }],
        visibility: None,
    };
    let current = expected.is_none().then(|| CurrentRunWrite { expected: None, run_id: Some("run".into()) });
    ShardCommit { executions: vec![ExecutionWrite { key: key(n), op, current }], ..ShardCommit::new(shard, range_id) }
}
