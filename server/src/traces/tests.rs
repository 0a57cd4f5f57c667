#![allow(clippy::unwrap_used)]

use perdure_config::static_config::StaticConfig;
use perdure_kernel::Timestamp;
use perdure_rpc::trace::{Part, Role, Sampling, Span, SpanSink};

use super::*;

fn read(otel: &str, variables: &[(&str, &str)]) -> Result<Option<TraceSettings>, String> {
    let (config, _) = StaticConfig::read(&[&format!("otel: {otel}\n")]);
    let variable = |name: &str| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
    TraceSettings::read(&config.otel, &variable).map_err(|error| error.to_string())
}

const FILE: &str = "{connections: [{kind: grpc, metadata: {name: c}, spec: {endpoint: 'a:1', insecure: true}}], \
                    exporters: [{kind: {signal: traces, model: otlp, protocol: grpc}, \
                    spec: {connection_name: c, headers: {x-team: blue}, timeout: 3s}}]}";

#[test]
fn a_collector_is_named_by_the_file_or_by_variables() {
    assert!(read("{}", &[]).unwrap().is_none());
    assert!(read("{}", &[("OTEL_EXPORTER_OTLP_ENDPOINT", "http://b:2")]).unwrap().is_none(), "as with Temporal");
    let of_file =
        read(FILE, &[("OTEL_TRACES_SAMPLER", "parentbased_traceidratio"), ("OTEL_TRACES_SAMPLER_ARG", "0.1")]);
    let of_file = of_file.unwrap().unwrap();
    assert_eq!((of_file.endpoint.as_str(), of_file.tls.is_none(), of_file.timeout.as_secs()), ("a:1", true, 3));
    assert_eq!(of_file.headers[0].0, "x-team");
    assert_eq!(of_file.sampling, Sampling { follows_clients: true, share: 0.1 });
    let variables = [
        ("OTEL_TRACES_EXPORTER", "otlp"),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://everything:2"),
        ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://traces:4"),
        ("OTEL_EXPORTER_OTLP_HEADERS", "authorization=Bearer%20a, x=1"),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "1500"),
        ("OTEL_SERVICE_NAME", "orders"),
        ("OTEL_RESOURCE_ATTRIBUTES", "deployment.environment=a%2Cb"),
    ];
    let settings = read(FILE, &variables).unwrap().unwrap();
    assert_eq!((settings.endpoint.as_str(), settings.tls.is_none()), ("traces:4", true));
    assert_eq!((settings.timeout.as_millis(), settings.service_name.as_str()), (1500, "orders"));
    assert_eq!(
        settings.headers.iter().map(|(_, value)| value.to_str().unwrap()).collect::<Vec<_>>(),
        ["Bearer a", "1"]
    );
    assert_eq!(settings.attributes, [("deployment.environment".to_owned(), "a,b".to_owned())]);
    let secure = [("OTEL_TRACES_EXPORTER", "otlp"), ("OTEL_EXPORTER_OTLP_ENDPOINT", "https://c")];
    let settings = read("{}", &secure).unwrap().unwrap();
    assert_eq!((settings.endpoint.as_str(), settings.tls.is_some()), ("c:443", true));
    for off in [("OTEL_TRACES_EXPORTER", "none"), ("OTEL_SDK_DISABLED", "true")] {
        assert!(read(FILE, &[off]).unwrap().is_none(), "{off:?}");
    }
}

#[test]
fn variables_that_cannot_be_used_stop_no_start() {
    for (name, value, is_recorded) in [
        ("OTEL_TRACES_EXPORTER", "jaeger", false),
        ("OTEL_TRACES_EXPORTER", "jaeger,otlp", true),
        ("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "http/json", false),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "ftp://a", false),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://é%", false),
        ("OTEL_EXPORTER_OTLP_HEADERS", "a", false),
        ("OTEL_EXPORTER_OTLP_HEADERS", "a=%é", false),
        ("OTEL_EXPORTER_OTLP_HEADERS", "a b=1", false),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "-1", true),
        ("OTEL_EXPORTER_OTLP_COMPRESSION", "zstd", true),
        ("OTEL_TRACES_SAMPLER", "xray", true),
        ("OTEL_RESOURCE_ATTRIBUTES", "a", true),
        ("OTEL_EXPORTER_OTLP_CERTIFICATE", "/none/such", false),
    ] {
        let insecure = ("OTEL_EXPORTER_OTLP_INSECURE", if is_recorded { "true" } else { "false" });
        let endpoint = ("OTEL_EXPORTER_OTLP_ENDPOINT", "a:1");
        let settings = read("{}", &[(name, value), ("OTEL_TRACES_EXPORTER", "otlp"), insecure, endpoint]).unwrap();
        let found = settings.map(|settings| (settings.timeout.as_secs(), settings.compressed, settings.sampling));
        assert_eq!(found, is_recorded.then_some((10, false, Sampling::USUAL)), "{name}={value}");
    }
    let secure = FILE.replace("insecure: true", "insecure: false");
    let error = read(&secure, &[("OTEL_EXPORTER_OTLP_CERTIFICATE", "/none/such")]).err().unwrap();
    assert!(error.contains("TLS with the collector"), "a file's exporter takes certificates from variables: {error}");
    let strange = [("OTEL_TRACES_SAMPLER", "traceidratio"), ("OTEL_TRACES_SAMPLER_ARG", "2")];
    assert_eq!(read(FILE, &strange).unwrap().unwrap().sampling, Sampling::USUAL);
}

pub(super) fn span(id: u64) -> Span {
    Span {
        trace_id: 1,
        id,
        parent: None,
        part: Part::History,
        role: Role::Works,
        name: "step",
        began: Timestamp::EPOCH,
        ended: Timestamp::EPOCH,
        notes: Vec::new(),
        failure: None,
    }
}

/// Recording never blocks, and spans that overflow the queue are counted.
#[tokio::test(start_paused = true)]
async fn an_unavailable_collector_loses_spans_and_nothing_else() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let nobody = listener.local_addr().unwrap();
    drop(listener);
    let endpoint = format!("http://{nobody}");
    let variables = [("OTEL_TRACES_EXPORTER", "otlp"), ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint.as_str())];
    let (sender, receiver) = SpanReceiver::new(read("{}", &variables).unwrap().unwrap()).unwrap();
    for id in 1..=collector::SPANS_WAITING_MAX as u64 + 7 {
        sender.take(Box::new(span(id)));
    }
    assert_eq!(sender.lost(), 7);
    let sending = tokio::spawn(receiver.run());
    let stopping = Traces(Some(sender)).finish();
    timeout(LAST_SPANS_WAIT * 2, stopping).await.expect("a stop waits for a collector that is away");
    sending.abort();
}

#[test]
fn the_path_of_traces_is_appended_to_the_general_endpoint_only() {
    let url = |endpoint: &[(&str, &str)]| {
        let http = [("OTEL_TRACES_EXPORTER", "otlp"), ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf")];
        read("{}", &[&http, endpoint].concat()).unwrap().map(|settings| settings.url.unwrap().to_string())
    };
    assert_eq!(url(&[]).unwrap(), "http://localhost:4318/v1/traces");
    assert_eq!(url(&[("OTEL_EXPORTER_OTLP_ENDPOINT", "http://a/otlp/")]).unwrap(), "http://a/otlp/v1/traces");
    assert_eq!(url(&[("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://a:1/spans")]).unwrap(), "http://a:1/spans");
    assert_eq!(url(&[("OTEL_EXPORTER_OTLP_ENDPOINT", "a:4318")]), None);
}

#[tokio::test]
async fn spans_are_posted_as_compressed_protobuf() {
    use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
    use prost::Message;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let variables = [
        ("OTEL_TRACES_EXPORTER", "otlp"),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf"),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", &endpoint),
        ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"),
        ("OTEL_EXPORTER_OTLP_HEADERS", "x-team=blue"),
    ];
    let settings = read("{}", &variables).unwrap().unwrap();
    let mut exporter = exporter::Exporter::new(&settings).unwrap();
    let message = ExportTraceServiceRequest { resource_spans: vec![Default::default()] };
    for (status, retryable) in
        [("200 OK", None), ("503 Service Unavailable", Some(true)), ("401 Unauthorized", Some(false))]
    {
        let collector = async {
            let (mut io, _) = listener.accept().await.unwrap();
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(io.read_u8().await.unwrap());
            }
            let head = String::from_utf8(head).unwrap();
            assert!(head.starts_with("POST /v1/traces ") && head.contains("x-team: blue"), "{head}");
            let mut body =
                vec![0; head.split("content-length: ").nth(1).unwrap().lines().next().unwrap().parse().unwrap()];
            io.read_exact(&mut body).await.unwrap();
            let mut plain = Vec::new();
            std::io::copy(&mut flate2::read::GzDecoder::new(&*body), &mut plain).unwrap();
            assert_eq!(plain, message.encode_to_vec());
            io.write_all(format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n").as_bytes())
                .await
                .unwrap();
        };
        let (sent, ()) = tokio::join!(exporter.export(&message, &settings), collector);
        assert_eq!(sent.err().map(|(_, retryable)| retryable), retryable);
    }
}
