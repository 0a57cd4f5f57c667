//! Maps a path to its RPC and to the request fields in the path.

use http::uri::PathAndQuery;
use perdure_json::schema::{MessageId, Schema};
use perdure_proto::{HTTP_RULES, HttpRule};

use super::parameters::{Parameter, put, unescape};

/// All routes.
#[derive(Debug)]
pub(super) struct Routes(Vec<HttpRoute>);

/// A path, and the RPC that it stands for.
#[derive(Debug)]
pub(super) struct HttpRoute {
    pub(super) rpc: PathAndQuery,
    pub(super) verb: &'static str,
    pub(super) input: MessageId,
    pub(super) output: MessageId,
    /// Whether the request's other fields are in the body.
    pub(super) body: bool,
    segments: Vec<Segment>,
}

#[derive(Debug)]
enum Segment {
    Literal(&'static str),
    /// A field of the request: `execution.workflow_id`.
    Field(&'static str),
}

/// The result of a route lookup.
#[derive(Debug)]
pub(super) enum RouteMatch<'r> {
    /// This RPC, with the fields that the path gives.
    Route(&'r HttpRoute, Vec<(&'static str, String)>),
    /// The path exists, but not for this HTTP method.
    OtherMethod,
    /// No route matches.
    Nothing,
}

impl Routes {
    pub(super) fn new(schema: &Schema) -> Self {
        let route = |rule: &HttpRule| {
            Some(HttpRoute {
                rpc: PathAndQuery::from_static(rule.rpc),
                verb: rule.verb,
                input: schema.find(rule.input)?,
                output: schema.find(rule.output)?,
                body: rule.body,
                segments: rule.path.split('/').skip(1).map(Segment::new).collect(),
            })
        };
        Self(HTTP_RULES.iter().chain(&crate::actors::HTTP_RULES).filter_map(route).collect())
    }

    /// Finds the route of a path. Segments are unescaped one by one, so an id may contain a slash (`%2F`).
    pub(super) fn find(&self, verb: &str, path: &str) -> RouteMatch<'_> {
        let segments: Option<Vec<String>> = path.split('/').skip(1).map(|segment| unescape(segment, false)).collect();
        let Some(segments) = segments else { return RouteMatch::Nothing };
        let mut other = false;
        for route in &self.0 {
            if let Some(fields) = route.matches(&segments) {
                if route.verb == verb {
                    return RouteMatch::Route(route, fields);
                }
                other = true;
            }
        }
        if other { RouteMatch::OtherMethod } else { RouteMatch::Nothing }
    }
}

impl HttpRoute {
    fn matches(&self, given: &[String]) -> Option<Vec<(&'static str, String)>> {
        if self.segments.len() != given.len() {
            return None;
        }
        let mut fields = Vec::new();
        for (segment, given) in self.segments.iter().zip(given) {
            match segment {
                Segment::Literal(expected) if expected == given => {}
                Segment::Literal(_) => return None,
                Segment::Field(name) => fields.push((*name, given.clone())),
            }
        }
        Some(fields)
    }

    /// Whether the path sets this field or its parent. Accepts protobuf and JSON field names.
    pub(super) fn gives(&self, schema: &Schema, field: &[&str]) -> bool {
        let numbers = |names: &[&str]| schema.numbers(self.input, names);
        self.segments.iter().any(|segment| match segment {
            Segment::Literal(_) => false,
            Segment::Field(name) => {
                let given = numbers(&name.split('.').collect::<Vec<_>>());
                numbers(field).starts_with(&given)
            }
        })
    }

    /// Adds the path's fields to a request. They override the body.
    pub(super) fn put(&self, schema: &Schema, fields: &[(&str, String)], out: &mut Vec<u8>) -> Result<(), String> {
        fields.iter().try_for_each(|(name, value)| {
            let path: Vec<&str> = name.split('.').collect();
            put(schema, self.input, &Parameter { path: &path, values: &[value] }, out)
        })
    }
}

impl Segment {
    fn new(text: &'static str) -> Self {
        let field = text.strip_prefix('{').and_then(|text| text.strip_suffix('}'));
        field.map_or(Self::Literal(text), Self::Field)
    }
}
