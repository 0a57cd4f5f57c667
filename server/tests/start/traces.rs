//! An OTLP trace from a client's call to the store call in another process.

use std::{collections::BTreeMap, fs, net::SocketAddr, time::Duration};

use opentelemetry_proto::tonic::{
    collector::trace::v1::{
        ExportTraceServiceRequest, ExportTraceServiceResponse,
        trace_service_server::{TraceService, TraceServiceServer},
    },
    common::v1::{KeyValue, any_value::Value},
    trace::v1::Span,
};
use tokio::{sync::mpsc, time::timeout};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

use crate::{PATIENCE, Server, on_postgresql, postgres, start_request};

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const CLIENT: &str = "00f067aa0ba902b7";

/// A collector that reports each span with its service name and process id.
struct Collector(mpsc::UnboundedSender<(String, String, Span)>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        assert_eq!(request.metadata().get("authorization").unwrap(), "Bearer spans");
        for of_service in request.into_inner().resource_spans {
            let about = texts(&of_service.resource.unwrap().attributes);
            for span in of_service.scope_spans.into_iter().flat_map(|scope| scope.spans) {
                self.0.send((about["service.name"].clone(), about["process.pid"].clone(), span)).unwrap();
            }
        }
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

fn texts(attributes: &[KeyValue]) -> BTreeMap<String, String> {
    let text = |attribute: &KeyValue| match attribute.value.clone().unwrap().value.unwrap() {
        Value::StringValue(text) => text,
        Value::IntValue(number) => number.to_string(),
        other => panic!("{other:?}"),
    };
    attributes.iter().map(|attribute| (attribute.key.clone(), text(attribute))).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

async fn collector() -> (SocketAddr, mpsc::UnboundedReceiver<(String, String, Span)>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (spans, taken) = mpsc::unbounded_channel();
    let server = tonic::transport::Server::builder().add_service(TraceServiceServer::new(Collector(spans)));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    (address, taken)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clients_trace_goes_on_through_two_nodes() {
    let (port, _users) = postgres();
    let database = format!("perdure_traces_{}", std::process::id());
    let (collector, mut taken) = collector().await;
    let nodes = ["history,worker", "frontend,matching"].map(|services| {
        let folder = tempfile::tempdir().unwrap();
        let otel = format!(
            "otel:\n  exporters:\n    - kind: {{signal: traces, model: otlp, protocol: grpc}}\n      spec:\n        \
             headers: {{authorization: Bearer spans}}\n        connection: {{endpoint: \"{collector}\", insecure: true}}\n"
        );
        fs::write(folder.path().join("dynamic.yaml"), "").unwrap();
        fs::write(folder.path().join("cluster.yaml"), on_postgresql(folder.path(), &port, &database) + &otel).unwrap();
        (Server::start_with(folder.path(), &["--service", services]), folder)
    });
    let mut start = Request::new(start_request("traced"));
    start.metadata_mut().insert("traceparent", format!("00-{TRACE}-{CLIENT}-01").parse().unwrap());
    nodes[1].0.client().await.start_workflow_execution(start).await.unwrap();

    // Each span and its process id, by service and span name.
    let mut spans: BTreeMap<(String, String), (String, Span)> = BTreeMap::new();
    let mut wanted = vec![
        ("frontend", "temporal.api.workflowservice.v1.WorkflowService/StartWorkflowExecution"),
        ("frontend", "HistoryClientStartWorkflow"),
        ("history", "StartWorkflow"),
        ("history", "persistence.ShardStore/commit"),
        ("history", "MatchingClientAddTask"),
        ("matching", "AddTask"),
    ];
    while !wanted.is_empty() {
        let (service, process, span) = timeout(PATIENCE, taken.recv()).await.expect("spans are missing").unwrap();
        if hex(&span.trace_id) == TRACE {
            let service = service.strip_prefix("io.temporal.").unwrap();
            wanted.retain(|known| *known != (service, span.name.as_str()));
            spans.insert((service.to_owned(), span.name.clone()), (process, span));
        }
    }
    let mut above = CLIENT.to_owned();
    for (service, name, of) in [
        ("frontend", "temporal.api.workflowservice.v1.WorkflowService/StartWorkflowExecution", 1),
        ("frontend", "HistoryClientStartWorkflow", 1),
        ("history", "StartWorkflow", 0),
        ("history", "persistence.ShardStore/commit", 0),
        ("history", "MatchingClientAddTask", 0),
        ("matching", "AddTask", 1),
    ] {
        let (process, span) = &spans[&(service.to_owned(), name.to_owned())];
        assert_eq!(*process, nodes[of].0.child.0.id().to_string(), "{name}");
        assert_eq!(hex(&span.parent_span_id), above, "{name}");
        assert!(span.start_time_unix_nano <= span.end_time_unix_nano && span.status.is_none(), "{span:?}");
        above = hex(&span.span_id);
    }
    let about = texts(&spans[&("history".to_owned(), "persistence.ShardStore/commit".to_owned())].1.attributes);
    assert_eq!(about["temporalWorkflowID"], "traced");
    assert_eq!(about["temporalRunID"].len(), 36);
    let about = texts(&spans[&("matching".to_owned(), "AddTask".to_owned())].1.attributes);
    assert_eq!(
        (about["temporalNamespace"].as_str(), about["temporalTaskQueue"].ends_with("/orders")),
        ("default", true)
    );

    let mut quiet = Request::new(start_request("not-traced"));
    quiet.metadata_mut().insert("traceparent", format!("00-{CLIENT}{CLIENT}-{CLIENT}-00").parse().unwrap());
    nodes[1].0.client().await.start_workflow_execution(quiet).await.unwrap();
    nodes.into_iter().rev().for_each(|(server, _)| server.stop());
    while let Ok(Some((_, _, span))) = timeout(Duration::ZERO, taken.recv()).await {
        assert_ne!(hex(&span.trace_id), format!("{CLIENT}{CLIENT}"), "its client does not record it: {span:?}");
    }
}
