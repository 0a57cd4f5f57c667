//! Listings with an `ORDER BY`. The page token is the sort values of the last hit, as JSON.

use bytes::Bytes;
use perdure_visibility::{Field, Kind, OrderBy};
use serde_json::{Value, json};

use crate::{
    fields::{IndexFields, definition},
    filter::Clause,
};

/// The search for one page; `None` if the token does not fit the order.
pub(crate) fn search(
    query: Clause,
    order: &[OrderBy],
    fields: &IndexFields,
    token: &[u8],
    limit: usize,
) -> Option<Value> {
    let by_run = OrderBy { field: Field::RunId, descending: true };
    // Servers reject a field that is named twice.
    let mut keys: Vec<&OrderBy> = Vec::new();
    for by in order.iter().chain([&by_run]) {
        if !keys.iter().any(|known| known.field == by.field) {
            keys.push(by);
        }
    }
    let sort: Vec<Value> = keys.iter().map(|by| sort_key(by, fields)).collect();
    let mut search = json!({"size": limit, "track_total_hits": false, "query": query.query(), "sort": sort});
    if !token.is_empty() {
        let after: Vec<Value> = serde_json::from_slice(token).ok()?;
        let fit = after.len() == keys.len() && keys.iter().zip(&after).all(|(by, value)| fits(&by.field, value));
        search["search_after"] = fit.then_some(after)?.into();
    }
    Some(search)
}

fn sort_key(by: &OrderBy, fields: &IndexFields) -> Value {
    let name = match &by.field {
        Field::Attribute(attribute) => fields.searched(&attribute.name, attribute.kind).field,
        field => field.name().to_owned(),
    };
    let direction = if by.descending { "desc" } else { "asc" };
    // Servers substitute the least integer for a missing time, and then fail because that is before 1970.
    let missing = if by.descending && by.field.kind() == Kind::Datetime { json!(0) } else { json!("_last") };
    // An attribute that no run has had yet has no field.
    json!({name: {"order": direction, "missing": missing, "unmapped_type": definition(by.field.kind())["type"]}})
}

/// True if the server could have returned this sort value for the field.
fn fits(field: &Field, value: &Value) -> bool {
    match (field, field.kind()) {
        (Field::ExecutionStatus, _) | (_, Kind::Keyword | Kind::KeywordList) => value.is_string() || value.is_null(),
        (_, Kind::Bool | Kind::Datetime | Kind::Int) => value.is_i64(),
        (_, Kind::Double) => value.is_number() || value == "Infinity" || value == "-Infinity",
        (_, Kind::Text) => false,
    }
}

/// The token for the page after this answer; empty if the answer is not full.
pub(crate) fn next_token(answer: &Value, limit: usize) -> Bytes {
    let hits = answer["hits"]["hits"].as_array().filter(|hits| hits.len() == limit);
    hits.and_then(|hits| hits.last()).map(|last| last["sort"].to_string().into()).unwrap_or_default()
}
