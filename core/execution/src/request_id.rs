//! Deduplication of requests that a client or the network delivers twice.

/// Whether a request duplicates the one with id `known`. A request without an id is never a duplicate.
pub(crate) fn is_repeated(request_id: &str, known: &str) -> bool {
    !request_id.is_empty() && request_id == known
}
