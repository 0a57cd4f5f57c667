//! Visibility queries for handlers: parsing, listing, counting and page tokens.

use bytes::Bytes;
use perdure_kernel::{
    ErrorKind, ServiceError, ServiceResult, VisibilityRecord, search_attributes::predefined_type,
    visibility::NAMESPACE_DIVISION,
};
use perdure_persistence::{
    StoreError, StoreErrorKind,
    visibility::{Ordered, Page, Position},
};
use perdure_proto::{
    api::common::{Payload, SearchAttributes},
    tokens::VisibilityPage,
};
use perdure_visibility::{ArchetypeNames, GroupBy, Names, OrderBy, Query};
use prost::Message;

use crate::{
    call::{Call, Shared},
    validate::invalid,
};

/// Parses a query, using the attribute names of the namespace and archetype.
pub(crate) fn query(call: &Call<()>, archetype: Option<&ArchetypeNames>, text: &str) -> ServiceResult<Query> {
    let names = Names { custom: &call.caller.namespace.search_attributes, archetype };
    Query::parse(text, &names).map_err(|error| invalid(error.to_string()))
}

/// Rejects the listings that an operator can turn off.
pub(crate) fn require_filters(shared: &Shared, call: &Call<()>) -> ServiceResult<()> {
    if shared.namespace_settings(call).list_filters_disabled {
        return Err(ServiceError::new(ErrorKind::PermissionDenied, "List is disabled on this namespace."));
    }
    Ok(())
}

/// Returns a page of matches and the next page's token. An unset or excessive size becomes the maximum. A full page
/// always has a token, even if no more matches follow.
pub(crate) async fn page(
    shared: &Shared,
    call: &Call<()>,
    query: &Query,
    size: i32,
    token: &Bytes,
) -> ServiceResult<(Vec<VisibilityRecord>, Bytes)> {
    let size = page_size(call, size);
    let after = read_token(token)?;
    let page = shared.visibility.list_visibility(call.namespace_id(), query, after.as_ref(), size).await;
    let Page { records, next } = page.map_err(|error| failed(&error))?;
    Ok((records, next.map(write_token).unwrap_or_default()))
}

/// Like [`page`], for the text of a query, which may have an `ORDER BY` if the operator allows it.
pub(crate) async fn search(
    shared: &Shared,
    call: &Call<()>,
    (archetype, text): (Option<&ArchetypeNames>, &str),
    size: i32,
    token: &Bytes,
) -> ServiceResult<(Vec<VisibilityRecord>, Bytes)> {
    if shared.namespace_settings(call).order_by_disabled {
        return page(shared, call, &query(call, archetype, text)?, size, token).await;
    }
    let names = Names { custom: &call.caller.namespace.search_attributes, archetype };
    let (query, order) = Query::parse_ordered(text, &names).map_err(|error| invalid(error.to_string()))?;
    if order.is_empty() {
        return page(shared, call, &query, size, token).await;
    }
    let page =
        shared.visibility.list_visibility_ordered(call.namespace_id(), &query, &order, token, page_size(call, size));
    match page.await.map_err(|error| failed(&error))? {
        Ordered::Page(records, next) => Ok((records, next)),
        Ordered::InvalidToken => Err(invalid_token()),
        Ordered::Unsupported => Err(invalid(OrderBy::unsupported().to_string())),
    }
}

fn page_size(call: &Call<()>, asked: i32) -> usize {
    let max = call.limits().visibility_page_size_max;
    usize::try_from(asked).ok().filter(|size| (1..=max).contains(size)).unwrap_or(max)
}

fn invalid_token() -> ServiceError {
    invalid("Invalid NextPageToken.")
}

/// Counts the matches. For a `GROUP BY` query, also returns each group's value and count.
pub(crate) async fn count(
    shared: &Shared,
    call: &Call<()>,
    query: &Query,
) -> ServiceResult<(i64, Vec<(Payload, i64)>)> {
    let number = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
    let Some(by) = &query.group_by else {
        let count = shared.visibility.count_visibility(call.namespace_id(), query).await;
        return Ok((number(count.map_err(|error| failed(&error))?), Vec::new()));
    };
    let groups = shared.visibility.count_visibility_groups(call.namespace_id(), query, by).await;
    let groups: Vec<(Payload, i64)> = groups
        .map_err(|error| failed(&error))?
        .into_iter()
        .map(|(value, count)| (group_value(by, &value), number(count)))
        .collect();
    Ok((groups.iter().map(|(_, count)| count).sum(), groups))
}

/// A record's user-visible search attributes, without removed and internal ones.
pub(crate) fn public_attributes(call: &Call<()>, record: &VisibilityRecord) -> SearchAttributes {
    let custom = &call.caller.namespace.search_attributes;
    let is_shown = |name: &str| custom.contains_key(name) || predefined_type(name).is_some();
    let fields = record.search_attributes.indexed_fields.iter().filter(|(name, _)| is_shown(name));
    SearchAttributes { indexed_fields: fields.map(|(name, payload)| (name.clone(), payload.clone())).collect() }
}

/// The value of a group. A missing attribute has no value, except that a missing namespace division means workflows.
fn group_value(by: &GroupBy, value: &str) -> Payload {
    match by {
        GroupBy::Keyword(name) if value.is_empty() && name != NAMESPACE_DIVISION => Payload {
            metadata: [("encoding".to_owned(), "binary/null".into()), ("type".to_owned(), "Keyword".into())].into(),
            ..Payload::default()
        },
        GroupBy::Keyword(_) | GroupBy::ExecutionStatus => keyword(value),
    }
}

/// Encodes a keyword as a search attribute payload.
fn keyword(value: &str) -> Payload {
    let mut json = String::with_capacity(value.len() + 2);
    json.push('"');
    for letter in value.chars() {
        match letter {
            '"' | '\\' => json.extend(['\\', letter]),
            letter if letter.is_control() => json.push_str(&format!("\\u{:04x}", u32::from(letter))),
            letter => json.push(letter),
        }
    }
    json.push('"');
    Payload {
        metadata: [("encoding".to_owned(), "json/plain".into()), ("type".to_owned(), "Keyword".into())].into(),
        data: json.into(),
        ..Payload::default()
    }
}

fn read_token(token: &Bytes) -> ServiceResult<Option<Position>> {
    if token.is_empty() {
        return Ok(None);
    }
    let page = VisibilityPage::decode(token.clone()).map_err(|_not_ours| invalid_token())?;
    Ok(Some(page.into()))
}

fn write_token(next: Position) -> Bytes {
    VisibilityPage::from(next).encode_to_vec().into()
}

fn failed(error: &StoreError) -> ServiceError {
    tracing::warn!(%error, "visibility cannot be read");
    match error.kind {
        // Not `Unavailable`: clients would retry, which cannot help.
        StoreErrorKind::Corrupt => ServiceError::internal(format!("the list cannot be read: {}", error.message)),
        StoreErrorKind::LeaseLost
        | StoreErrorKind::Conflict
        | StoreErrorKind::AlreadyExists
        | StoreErrorKind::NotFound
        | StoreErrorKind::Unavailable
        | StoreErrorKind::ReadOnly
        | StoreErrorKind::OutcomeUnknown => {
            ServiceError::unavailable(format!("the list cannot be read now, try again: {}", error.message))
        }
    }
}
