//! Encodes spans as OTLP messages.

use std::{collections::BTreeMap, fs};

use opentelemetry_proto::tonic::{
    collector::trace::v1::ExportTraceServiceRequest,
    common::v1::{AnyValue, InstrumentationScope, KeyValue, any_value::Value},
    resource::v1::Resource,
    trace::v1::{ResourceSpans, ScopeSpans, Span as Form, Status, span::SpanKind, status::StatusCode},
};
use perdure_rpc::trace::{Part, Role, Span};

use super::settings::TraceSettings;
use crate::VERSION;

/// The resource attributes that all spans of this process share.
pub(super) struct ProcessResource {
    service_name: String,
    attributes: Vec<KeyValue>,
}

impl ProcessResource {
    pub(super) fn of(settings: &TraceSettings) -> Self {
        let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let own = [
            ("host.name", text(host.trim())),
            ("process.pid", Value::IntValue(std::process::id().into())),
            ("service.version", text(VERSION)),
        ];
        let given = settings.attributes.iter().map(|(name, value)| (name.as_str(), text(value)));
        // Configured attributes override detected ones.
        let all: BTreeMap<&str, Value> = own.into_iter().chain(given).collect();
        let attributes = all.into_iter().map(|(name, value)| attribute(name, value)).collect();
        Self { service_name: settings.service_name.clone(), attributes }
    }

    /// Builds an export request, with the spans grouped by service.
    pub(super) fn request(&self, spans: Vec<Span>) -> ExportTraceServiceRequest {
        let mut parts: BTreeMap<Part, Vec<Form>> = BTreeMap::new();
        for span in spans {
            parts.entry(span.part).or_default().push(form(span));
        }
        let resource_spans = parts.into_iter().map(|(part, spans)| ResourceSpans {
            resource: Some(self.resource(part)),
            scope_spans: vec![ScopeSpans {
                scope: Some(InstrumentationScope {
                    name: "perdure".to_owned(),
                    version: VERSION.to_owned(),
                    ..Default::default()
                }),
                spans,
                schema_url: String::new(),
            }],
            schema_url: String::new(),
        });
        ExportTraceServiceRequest { resource_spans: resource_spans.collect() }
    }

    fn resource(&self, part: Part) -> Resource {
        let service = match part {
            Part::Frontend => "frontend",
            Part::History => "history",
            Part::Matching => "matching",
        };
        let name = attribute("service.name", text(&format!("{}.{service}", self.service_name)));
        let others = self.attributes.iter().filter(|attribute| attribute.key != "service.name").cloned();
        Resource { attributes: std::iter::once(name).chain(others).collect(), ..Default::default() }
    }
}

fn form(span: Span) -> Form {
    let mut attributes: Vec<KeyValue> =
        span.notes.into_iter().map(|(name, value)| attribute(name, Value::StringValue(value))).collect();
    let kind = match span.role {
        Role::Answers => {
            attributes.push(attribute("rpc.system", text("grpc")));
            if let Some((service, method)) = span.name.split_once('/') {
                attributes.push(attribute("rpc.service", text(service)));
                attributes.push(attribute("rpc.method", text(method)));
            }
            SpanKind::Server
        }
        Role::Asks => SpanKind::Client,
        Role::Works => SpanKind::Internal,
    };
    Form {
        trace_id: span.trace_id.to_be_bytes().to_vec(),
        span_id: span.id.to_be_bytes().to_vec(),
        parent_span_id: span.parent.map(|parent| parent.to_be_bytes().to_vec()).unwrap_or_default(),
        // The sampled flag: only sampled spans are exported.
        flags: 1,
        name: span.name.to_owned(),
        kind: kind.into(),
        start_time_unix_nano: u64::try_from(span.began.as_nanos()).unwrap_or_default(),
        end_time_unix_nano: u64::try_from(span.ended.as_nanos()).unwrap_or_default(),
        attributes,
        status: span.failure.map(|message| Status { message, code: StatusCode::Error.into() }),
        ..Default::default()
    }
}

fn text(value: &str) -> Value {
    Value::StringValue(value.to_owned())
}

fn attribute(key: &str, value: Value) -> KeyValue {
    KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(value) }), ..Default::default() }
}
