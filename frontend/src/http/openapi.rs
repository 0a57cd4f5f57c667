//! `/swagger.json` (OpenAPI 2) and `/openapi.yaml` (OpenAPI 3), generated from the same rules and descriptors as the routes.

use std::collections::BTreeSet;

use perdure_json::schema::{Cardinality, Field, FieldKind, JsonForm, MessageId, Schema};
use perdure_proto::{HTTP_RULES, HttpRule};
use serde_json::{Map, Value, json};

/// Levels of nested messages that are listed as query parameters. Messages can contain themselves.
const QUERY_DEPTH_MAX: usize = 3;

/// The version of the specification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpecVersion {
    Swagger2,
    OpenApi3,
}

impl SpecVersion {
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
pub(super) fn document(schema: &Schema, status: MessageId, version: SpecVersion) -> Vec<u8> {
    let mut writer = SpecWriter { schema, version, status, seen: BTreeSet::new(), undefined: Vec::new() };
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
        SpecVersion::Swagger2 => json!({
            "swagger": "2.0", "info": info, "consumes": ["application/json"], "produces": ["application/json"],
            "paths": paths, "definitions": definitions,
        }),
        SpecVersion::OpenApi3 => {
            json!({"openapi": "3.0.3", "info": info, "paths": paths, "components": {"schemas": definitions}})
        }
    };
    format!("{document:#}\n").into_bytes()
}

struct SpecWriter<'a> {
    schema: &'a Schema,
    version: SpecVersion,
    status: MessageId,
    /// Messages that something refers to, and those of them that have no definition yet.
    seen: BTreeSet<MessageId>,
    undefined: Vec<MessageId>,
}

impl SpecWriter<'_> {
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
                SpecVersion::Swagger2 => {
                    parameters.push(json!({"name": "body", "in": "body", "required": true, "schema": body}))
                }
                SpecVersion::OpenApi3 => {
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
            let nested =
                if let FieldKind::Message(id) = field.kind { Some((id, schema.message(id).form)) } else { None };
            match nested {
                _ if in_path.contains(&name.as_str()) || field.repeats == Cardinality::Map => {}
                Some((id, JsonForm::Fields))
                    if field.repeats == Cardinality::Once && prefix.matches('.').count() < QUERY_DEPTH_MAX =>
                {
                    self.query(id, (&format!("{name}."), &format!("{json_name}.")), in_path, out);
                }
                Some((_, JsonForm::Fields | JsonForm::Any | JsonForm::Payload | JsonForm::Payloads)) => {}
                None
                | Some((_, JsonForm::Timestamp | JsonForm::Duration | JsonForm::FieldMask | JsonForm::Wrapper)) => {
                    let value = self.field(field);
                    out.push(self.parameter(&json_name, "query", value));
                }
            }
        }
    }

    fn parameter(&self, name: &str, place: &str, value: Value) -> Value {
        let mut parameter = match self.version {
            SpecVersion::Swagger2 => value,
            SpecVersion::OpenApi3 => json!({"schema": value}),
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
            SpecVersion::Swagger2 => json!({"description": description, "schema": schema}),
            SpecVersion::OpenApi3 => {
                json!({"description": description, "content": {"application/json": {"schema": schema}}})
            }
        }
    }

    fn field(&mut self, field: &Field) -> Value {
        match (field.repeats, field.kind) {
            (Cardinality::Once, kind) => self.value(kind),
            (Cardinality::Map, FieldKind::Message(entry)) => {
                json!({"type": "object", "additionalProperties": self.numbered(entry, 2)})
            }
            (Cardinality::List | Cardinality::Map, kind) => json!({"type": "array", "items": self.value(kind)}),
        }
    }

    /// The value of one field of a map's entry or of a wrapper.
    fn numbered(&mut self, message: MessageId, number: u32) -> Value {
        self.schema.message(message).numbered(number).map_or_else(|| json!({}), |field| self.value(field.kind))
    }

    fn value(&mut self, kind: FieldKind) -> Value {
        let typed = |name: &str, format: &str| json!({"type": name, "format": format});
        match kind {
            FieldKind::Bool => json!({"type": "boolean"}),
            FieldKind::Int32 | FieldKind::Sint32 | FieldKind::Sfixed32 => typed("integer", "int32"),
            FieldKind::Uint32 | FieldKind::Fixed32 => typed("integer", "int64"),
            FieldKind::Int64 | FieldKind::Sint64 | FieldKind::Sfixed64 => typed("string", "int64"),
            FieldKind::Uint64 | FieldKind::Fixed64 => typed("string", "uint64"),
            FieldKind::Float => typed("number", "float"),
            FieldKind::Double => typed("number", "double"),
            FieldKind::Text => json!({"type": "string"}),
            FieldKind::Bytes => typed("string", "byte"),
            FieldKind::Enum(id) => {
                let names: Vec<&str> = self.schema.enumeration(id).values.iter().map(|(_, name)| &**name).collect();
                json!({"type": "string", "enum": names})
            }
            FieldKind::Message(id) => self.message(id),
        }
    }

    fn message(&mut self, id: MessageId) -> Value {
        let message = self.schema.message(id);
        match message.form {
            JsonForm::Timestamp => json!({"type": "string", "format": "date-time"}),
            JsonForm::Duration | JsonForm::FieldMask => json!({"type": "string"}),
            JsonForm::Wrapper => self.numbered(id, 1),
            JsonForm::Any => {
                json!({"type": "object", "properties": {"@type": {"type": "string"}}, "additionalProperties": true})
            }
            // With the payload shorthand, any JSON value.
            JsonForm::Payload | JsonForm::Payloads => json!({}),
            JsonForm::Fields => {
                if self.seen.insert(id) {
                    self.undefined.push(id);
                }
                let section = match self.version {
                    SpecVersion::Swagger2 => "definitions",
                    SpecVersion::OpenApi3 => "components/schemas",
                };
                json!({"$ref": format!("#/{section}/{}", message.name)})
            }
        }
    }
}
