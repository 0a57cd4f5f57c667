//! The wire format of inputs and replies, used when a run is on a different node than its caller.

use std::fmt;

use bytes::Bytes;
use perdure_kernel::{ErrorKind, ServiceError, ServiceResult};

/// The codec for a [`super::Machine`]'s inputs and replies. Only calls that leave the node are encoded. The encoding
/// must be compatible between adjacent releases.
pub struct Forms<I, R> {
    /// Encodes an input.
    pub write_input: fn(I) -> Bytes,
    /// Decodes an input. Malformed bytes are an `InvalidArgument` error.
    pub read_input: fn(Bytes) -> ServiceResult<I>,
    /// Encodes a reply.
    pub write_reply: fn(R) -> Bytes,
    /// Decodes a reply.
    pub read_reply: fn(Bytes) -> ServiceResult<R>,
    /// Whether an input is idempotent, and so safe to retry when its outcome is unknown: it is read-only, or the run
    /// deduplicates it.
    pub repeats: fn(&I) -> bool,
}

impl<I, R> fmt::Debug for Forms<I, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Forms")
    }
}

impl Forms<Bytes, Bytes> {
    /// The identity codec, for machines whose inputs and replies are already bytes.
    pub(super) fn bytes() -> Self {
        Self {
            write_input: |input| input,
            read_input: Ok,
            write_reply: |reply| reply,
            read_reply: Ok,
            repeats: |_| false,
        }
    }
}

/// The error for a remote call to a machine without a wire format.
pub(super) fn no_forms() -> ServiceError {
    let text = "the execution is on another node, and its archetype has no wire format (`Machine::forms`)";
    ServiceError::new(ErrorKind::Unimplemented, text)
}
