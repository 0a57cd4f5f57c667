//! Requests that are too large, one by one and together.

use std::{sync::Mutex, time::Duration};

use crate::support::{Log, TestServer, answer_history, answer_matching, detail};
use perdure_frontend::{FrontendSettings, REQUEST_SIZE_MAX};
use perdure_proto::api::{
    common::{Payload, Payloads, WorkflowExecution},
    workflowservice as ws,
};
use perdure_rpc::HistoryCall;
use tokio::sync::mpsc;
use tonic::{Code, Status, codec::CompressionEncoding};

const MIB: usize = 1024 * 1024;

fn signal(size: usize) -> ws::SignalWorkflowExecutionRequest {
    let payload = Payload { data: vec![b'x'; size].into(), ..Default::default() };
    ws::SignalWorkflowExecutionRequest {
        namespace: "default".into(),
        workflow_execution: Some(WorkflowExecution { workflow_id: "w".into(), run_id: String::new() }),
        signal_name: "s".into(),
        input: Some(Payloads { payloads: vec![payload] }),
        ..Default::default()
    }
}

async fn send(server: &TestServer, size: usize, packed: bool) -> Result<(), Status> {
    let client = server.workflows();
    let mut client = if packed { client.send_compressed(CompressionEncoding::Gzip) } else { client };
    client.signal_workflow_execution(signal(size)).await.map(drop)
}

/// SDKs recognize an oversized message by `RESOURCE_EXHAUSTED` and these text prefixes, and then fail the task
/// permanently. Otherwise they retry forever.
#[tokio::test]
async fn messages_over_the_limit_are_refused_in_the_words_sdks_look_for() {
    let server = TestServer::start().await;
    let plain = send(&server, REQUEST_SIZE_MAX, false).await.unwrap_err();
    let packed = send(&server, REQUEST_SIZE_MAX, true).await.unwrap_err();
    for (status, text) in [
        (plain, "grpc: received message larger than max ("),
        (packed, "grpc: received message after decompression larger than max 4194304"),
    ] {
        assert_eq!(status.code(), Code::ResourceExhausted);
        assert!(status.message().starts_with(text), "{}", status.message());
    }
    for packed in [false, true] {
        send(&server, MIB, packed).await.unwrap();
    }
}

#[tokio::test]
async fn requests_together_may_take_so_much_memory() {
    for packed in [false, true] {
        let (tell, mut told) = mpsc::unbounded_channel();
        let held = Mutex::new(Vec::new());
        let history = move |call: HistoryCall, log: &Log| match call {
            HistoryCall::Signal(ask) if ask.request.input.as_ref().unwrap().payloads[0].data.len() == MIB => {
                held.lock().unwrap().push(ask);
                tell.send(()).unwrap();
            }
            other => answer_history(other, log),
        };
        let settings = FrontendSettings { request_bytes_max: 3 * MIB, ..Default::default() };
        let server = std::sync::Arc::new(TestServer::start_with(settings, history, answer_matching).await);
        let waiting: Vec<_> = (0..2)
            .map(|_| {
                let server = std::sync::Arc::clone(&server);
                tokio::spawn(async move { send(&server, MIB, packed).await })
            })
            .collect();
        told.recv().await.unwrap();
        told.recv().await.unwrap();

        let status = send(&server, MIB, packed).await.unwrap_err();
        assert_eq!((status.code(), detail(&status).as_str()), (Code::ResourceExhausted, "ResourceExhaustedFailure"));
        assert_eq!(status.metadata().get("x-resource-exhausted-cause").unwrap(), "SystemOverloaded");
        // Small requests are still admitted.
        send(&server, 1000, packed).await.unwrap();

        // Cancelling a call releases its budget.
        for call in waiting {
            call.abort();
            assert!(call.await.unwrap_err().is_cancelled());
        }
        let memory_budget = async {
            while send(&server, MIB / 2, packed).await.is_err() {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), memory_budget).await.unwrap();
    }
}
