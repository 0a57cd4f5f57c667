//! Memo and search attribute fields, and the handling of null values.

use std::collections::BTreeMap;

use perdure_kernel::{Namespace, search_attributes};
use perdure_proto::api::common::{Memo, Payload, SearchAttributes};

/// Normalizes a memo for an event: drops null values, and returns `None` if no fields remain.
pub(crate) fn given_memo(memo: Option<Memo>) -> Option<Memo> {
    let mut memo = memo?;
    memo.fields.retain(|_, payload| !is_null(payload));
    (!memo.fields.is_empty()).then_some(memo)
}

/// Like `given_memo`, for search attributes. Also adds their types.
pub(crate) fn given_attributes(given: Option<SearchAttributes>, namespace: &Namespace) -> Option<SearchAttributes> {
    let mut given = given?;
    given.indexed_fields.retain(|_, payload| !is_null(payload));
    search_attributes::add_types(&mut given, namespace);
    (!given.indexed_fields.is_empty()).then_some(given)
}

/// `base` with `changes` merged in; a payload without data or encoded as null removes its key
/// (temporalio/api `UpsertWorkflowSearchAttributes`, `ModifyWorkflowProperties`).
pub(crate) fn merge_payloads(
    base: &BTreeMap<String, Payload>,
    changes: &BTreeMap<String, Payload>,
) -> BTreeMap<String, Payload> {
    let mut merged = base.clone();
    for (name, payload) in changes {
        if is_null(payload) {
            merged.remove(name);
        } else {
            merged.insert(name.clone(), payload.clone());
        }
    }
    merged
}

/// Whether a payload represents null.
pub(crate) fn is_null(payload: &Payload) -> bool {
    let encoding = payload.metadata.get("encoding").map(|value| value.as_ref());
    payload.data.is_empty()
        || encoding == Some(b"binary/null".as_slice())
        || matches!(payload.data.as_ref(), b"null" | b"[]")
}
