//! All paths of the API.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;

use perdure_json::{
    schema::{Cardinality, Schema},
    write,
};
use perdure_proto::{HTTP_RULES, RPCS};

use super::{
    parameters,
    routes::{RouteMatch, Routes},
};

#[test]
fn every_path_leads_to_its_rpc() {
    let schema = Schema::new().unwrap();
    let routes = Routes::new(&schema);
    for rule in HTTP_RULES {
        let path: Vec<&str> =
            rule.path.split('/').map(|segment| if segment.starts_with('{') { "a%2Fb%20+" } else { segment }).collect();
        let RouteMatch::Route(route, fields) = routes.find(rule.verb, &path.join("/")) else { panic!("{rule:?}") };
        assert_eq!((route.rpc.path(), route.body), (rule.rpc, rule.body), "{}", rule.path);
        let mut message = Vec::new();
        route.put(&schema, &fields, &mut message).unwrap();
        let json = String::from_utf8(write(&schema, route.input, false, &message).unwrap()).unwrap();
        assert_eq!(json.matches("\"a/b +\"").count(), rule.path.matches('{').count(), "{rule:?}: {json}");
        // Query parameters can express every field of a request that has no body.
        let maps = schema.message(route.input).fields.iter().any(|field| field.repeats == Cardinality::Map);
        assert!(route.body || !maps, "{rule:?}");
    }
    let served: BTreeSet<&str> = HTTP_RULES.iter().map(|rule| rule.rpc).collect();
    // RPCs for workers and old clients have no HTTP path.
    assert!(served.len() > 80 && served.len() < RPCS.len(), "{}", served.len());
}

#[test]
fn escapes_are_read() {
    for (text, query, expected) in [
        ("a%20b+c", false, Some("a b+c")),
        ("a%20b+c", true, Some("a b c")),
        ("%c3%A9", true, Some("é")),
        ("%", true, None),
        ("%4", true, None),
        ("%zz", true, None),
        ("%+1", true, None),
        ("%ff", true, None),
    ] {
        assert_eq!(parameters::unescape(text, query).as_deref(), expected, "{text}");
    }
}
