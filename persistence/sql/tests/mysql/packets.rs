//! Values that are longer than `max_allowed_packet`, which is 4 MiB on the test servers.

use perdure_persistence::{
    ClusterStore, ShardStore, StoreErrorKind,
    shard::{Direction, ExecutionOp, HistoryBatch},
};
use perdure_persistence_sql::MysqlStore;
use perdure_proto::api::{
    common::{Payload, Payloads},
    history::{History, HistoryEvent, WorkflowExecutionSignaledEventAttributes, history_event::Attributes},
};
use prost::Message;
use sqlx::Row;

use super::{SHARD, Server, commit, key};

fn signal(event_id: i64, bytes: usize) -> HistoryEvent {
    let input = Payloads { payloads: vec![Payload { data: vec![7; bytes].into(), ..Payload::default() }] };
    let signaled = WorkflowExecutionSignaledEventAttributes { input: Some(input), ..Default::default() };
    let attributes = Some(Attributes::WorkflowExecutionSignaledEventAttributes(signaled));
    HistoryEvent { event_id, attributes, ..HistoryEvent::default() }
}

#[tokio::test]
async fn a_long_batch_is_split_and_a_long_event_names_the_setting() {
    let server = Server::newest();
    let packet = sqlx::raw_sql("SELECT @@max_allowed_packet").fetch_one(&mut server.connect().await).await.unwrap();
    let packet = usize::try_from(packet.get_unchecked::<u64, _>(0)).unwrap();
    let store = MysqlStore::open(server.new_database()).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    let write = async |n, sizes: &[usize]| {
        let history = History { events: (1..).zip(sizes).map(|(id, bytes)| signal(id, *bytes)).collect() };
        let (last_event_id, events) = (i64::try_from(sizes.len()).unwrap(), history.encode_to_vec().into());
        let mut commit = commit(SHARD, 1, n, None);
        if let ExecutionOp::Put { history, .. } = &mut commit.executions[0].op {
            *history = vec![HistoryBatch { first_event_id: 1, last_event_id, events }];
        }
        store.commit(commit).await.map(|()| history)
    };

    let refused = write(1, &[packet]).await.unwrap_err();
    assert!(refused.kind == StoreErrorKind::Corrupt && refused.message.contains("max_allowed_packet"), "{refused}");
    assert_eq!(store.load_execution(SHARD, &key(1)).await, Ok(None));

    let written = write(1, &[1, 2, packet / 2, packet / 2, 3, 4]).await.unwrap();
    let mut read = Vec::new();
    for batch in store.read_history(SHARD, &key(1), 1, 6, Direction::Forward, 6).await.unwrap() {
        let events = History::decode(batch.events).unwrap().events;
        assert!(events.iter().map(|event| event.event_id).eq(batch.first_event_id..=batch.last_event_id));
        read.extend(events);
    }
    assert!(read == written.events);
    store.close().await;
}
