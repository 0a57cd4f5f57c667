//! `/swagger.json` (OpenAPI 2) and `/openapi.yaml` (OpenAPI 3), generated from the same rules and descriptors as the routes.

use std::collections::BTreeSet;

use perdure_json::schema::{Field, Form, Kind, MessageId, Repeats, Schema};
use perdure_proto::{HTTP_RULES, HttpRule};
use serde_json::{Map, Value, json};

/// Levels of nested messages that are listed as query parameters. Messages can contain themselves.
const QUERY_DEPTH_MAX: usize = 3;

/// The version of the specification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Version {
    Swagger2,
    OpenApi3,
}

impl Version {
    /// The document that a path names.
    pub(super) fn at(path: &str) -> Option<Self> {
        match path {
            "/swagger.json" => Some(Self::Swagger2),
            "/openapi.yaml" => Some(Self::OpenApi3),
            _ => None,
        }
    }

    pub(super) fn content_type(self) -> &'static str {
        match self {
            Self::Swagger2 => "application/vnd.oai.openapi+json;version=2.0",
            Self::OpenApi3 => "application/vnd.oai.openapi;version=3.0",
        }
    }
}

/// The document, as JSON, which is also YAML. `status` is the message that errors are written as.
pub(super) fn document(schema: &Schema, status: MessageId, version: Version) -> Vec<u8> {
    let mut writer = Writer { schema, version, status, seen: BTreeSet::new(), undefined: Vec::new() };
    let (mut paths, mut ids) = (json!({}), BTreeSet::new());
    for rule in HTTP_RULES {
        let method = rule.rpc.rsplit('/').next().unwrap_or_default();
        // An RPC has several paths, and operation ids must be unique.
        let numbered = (2..).map(|number| format!("{method}{number}"));
        let id = std::iter::once(method.to_owned()).chain(numbered).find(|id| ids.insert(id.clone()));
        if let Some(operation) = writer.operation(rule, id.unwrap_or_default()) {
            paths[rule.path][rule.verb.to_ascii_lowercase()] = operation;
        }
    }
    let mut definitions = Map::new();
    while let Some(id) = writer.undefined.pop() {
        let message = schema.message(id);
        let properties: Map<_, _> =
            message.fields.iter().map(|field| (field.json_name.to_string(), writer.field(field))).collect();
        definitions.insert(message.name.to_string(), json!({"type": "object", "properties": properties}));
    }
    let info = json!({"title": "Temporal HTTP API, served by Perdure", "version": env!("CARGO_PKG_VERSION")});
    let document = match version {
        Version::Swagger2 => json!({
            "swagger": "2.0", "info": info, "consumes": ["application/json"], "produces": ["application/json"],
            "paths": paths, "definitions": definitions,
        }),
        Version::OpenApi3 => {
            json!({"openapi": "3.0.3", "info": info, "paths": paths, "components": {"schemas": definitions}})
        }
    };
    format!("{document:#}\n").into_bytes()
}

struct Writer<'a> {
    schema: &'a Schema,
    version: Version,
    status: MessageId,
    /// Messages that something refers to, and those of them that have no definition yet.
    seen: BTreeSet<MessageId>,
    undefined: Vec<MessageId>,
}

impl Writer<'_> {
    fn operation(&mut self, rule: &HttpRule, id: String) -> Option<Value> {
        let (input, output) = (self.schema.find(rule.input)?, self.schema.find(rule.output)?);
        let in_path: Vec<&str> =
            rule.path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}')).collect();
        let mut parameters: Vec<Value> =
            in_path.iter().map(|name| self.parameter(name, "path", json!({"type": "string"}))).collect();
        let responses =
            json!({"200": self.response("Success", output), "default": self.response("An error", self.status)});
        let service = rule.rpc.rsplit(['/', '.']).nth(1);
        let mut operation = json!({"operationId": id, "tags": [service], "responses": responses});
        if rule.body {
            let body = self.message(input);
            match self.version {
                Version::Swagger2 => {
                    parameters.push(json!({"name": "body", "in": "body", "required": true, "schema": body}))
                }
                Version::OpenApi3 => {
                    operation["requestBody"] =
                        json!({"required": true, "content": {"application/json": {"schema": body}}})
                }
            }
        } else {
            self.query(input, ("", ""), &in_path, &mut parameters);
        }
        operation["parameters"] = parameters.into();
        Some(operation)
    }

    /// Adds the fields of a message that the path does not give. The prefixes are its own name, as in the API and as in JSON.
    fn query(
        &mut self,
        message: MessageId,
        (prefix, json_prefix): (&str, &str),
        in_path: &[&str],
        out: &mut Vec<Value>,
    ) {
        let schema = self.schema;
        for field in &schema.message(message).fields {
            let (name, json_name) = (format!("{prefix}{}", field.name), format!("{json_prefix}{}", field.json_name));
            let nested = if let Kind::Message(id) = field.kind { Some((id, schema.message(id).form)) } else { None };
            match nested {
                _ if in_path.contains(&name.as_str()) || field.repeats == Repeats::Map => {}
                Some((id, Form::Fields))
                    if field.repeats == Repeats::Once && prefix.matches('.').count() < QUERY_DEPTH_MAX =>
                {
                    self.query(id, (&format!("{name}."), &format!("{json_name}.")), in_path, out);
                }
                Some((_, Form::Fields | Form::Any | Form::Payload | Form::Payloads)) => {}
                None | Some((_, Form::Timestamp | Form::Duration | Form::FieldMask | Form::Wrapper)) => {
                    let value = self.field(field);
                    out.push(self.parameter(&json_name, "query", value));
                }
            }
        }
    }

    fn parameter(&self, name: &str, place: &str, value: Value) -> Value {
        let mut parameter = match self.version {
            Version::Swagger2 => value,
            Version::OpenApi3 => json!({"schema": value}),
        };
        if parameter["type"] == "array" {
            parameter["collectionFormat"] = "multi".into();
        }
        parameter["name"] = name.into();
        parameter["in"] = place.into();
        parameter["required"] = (place == "path").into();
        parameter
    }

    fn response(&mut self, description: &str, message: MessageId) -> Value {
        let schema = self.message(message);
        match self.version {
            Version::Swagger2 => json!({"description": description, "schema": schema}),
            Version::OpenApi3 => {
                json!({"description": description, "content": {"application/json": {"schema": schema}}})
            }
        }
    }

    fn field(&mut self, field: &Field) -> Value {
        match (field.repeats, field.kind) {
            (Repeats::Once, kind) => self.value(kind),
            (Repeats::Map, Kind::Message(entry)) => {
                json!({"type": "object", "additionalProperties": self.numbered(entry, 2)})
            }
            (Repeats::List | Repeats::Map, kind) => json!({"type": "array", "items": self.value(kind)}),
        }
    }

    /// The value of one field of a map's entry or of a wrapper.
    fn numbered(&mut self, message: MessageId, number: u32) -> Value {
        self.schema.message(message).numbered(number).map_or_else(|| json!({}), |field| self.value(field.kind))
    }

    fn value(&mut self, kind: Kind) -> Value {
        let typed = |name: &str, format: &str| json!({"type": name, "format": format});
        match kind {
            Kind::Bool => json!({"type": "boolean"}),
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => typed("integer", "int32"),
            Kind::Uint32 | Kind::Fixed32 => typed("integer", "int64"),
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => typed("string", "int64"),
            Kind::Uint64 | Kind::Fixed64 => typed("string", "uint64"),
            Kind::Float => typed("number", "float"),
            Kind::Double => typed("number", "double"),
            Kind::Text => json!({"type": "string"}),
            Kind::Bytes => typed("string", "byte"),
            Kind::Enum(id) => {
                let names: Vec<&str> = self.schema.enumeration(id).values.iter().map(|(_, name)| &**name).collect();
                json!({"type": "string", "enum": names})
            }
            Kind::Message(id) => self.message(id),
        }
    }

    fn message(&mut self, id: MessageId) -> Value {
        let message = self.schema.message(id);
        match message.form {
            Form::Timestamp => json!({"type": "string", "format": "date-time"}),
            Form::Duration | Form::FieldMask => json!({"type": "string"}),
            Form::Wrapper => self.numbered(id, 1),
            Form::Any => {
                json!({"type": "object", "properties": {"@type": {"type": "string"}}, "additionalProperties": true})
            }
            // With the payload shorthand, any JSON value.
            Form::Payload | Form::Payloads => json!({}),
            Form::Fields => {
                if self.seen.insert(id) {
                    self.undefined.push(id);
                }
                let section = match self.version {
                    Version::Swagger2 => "definitions",
                    Version::OpenApi3 => "components/schemas",
                };
                json!({"$ref": format!("#/{section}/{}", message.name)})
            }
        }
    }
}
