//! The trace context that a client sends.

/// A client's span, from the W3C `traceparent` header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parent {
    /// Its trace.
    pub trace_id: u128,
    /// Its own id.
    pub span_id: u64,
    /// The `sampled` flag.
    pub recorded: bool,
}

impl Parent {
    /// Parses `VERSION-TRACE-SPAN-FLAGS`. Returns `None` if it is invalid; the call then starts a new trace.
    pub fn read(header: &str) -> Option<Self> {
        let mut parts = header.trim().split('-');
        let mut next = |digits: usize| parts.next().filter(|part| part.len() == digits).and_then(hex);
        let (version, trace_id, span_id, flags) = (next(2)?, next(32)?, next(16)?, next(2)?);
        // Later versions may have more fields; version 0 may not.
        let whole = version > 0 || parts.next().is_none();
        let valid = whole && version != 0xff && trace_id != 0 && span_id != 0;
        valid.then_some(Self { trace_id, span_id: u64::try_from(span_id).ok()?, recorded: flags & 1 == 1 })
    }
}

fn hex(digits: &str) -> Option<u128> {
    let small = digits.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    u128::from_str_radix(digits, 16).ok().filter(|_| small)
}
