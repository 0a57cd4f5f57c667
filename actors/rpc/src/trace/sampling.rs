//! Trace sampling.

/// The sampling policy for client calls.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sampling {
    /// Whether to follow the client's sampling decision, if it made one.
    pub follows_clients: bool,
    /// The fraction of all other calls that is sampled, from 0 to 1.
    pub share: f64,
}

impl Sampling {
    /// OpenTelemetry's default: sample everything except calls that the client did not sample.
    pub const USUAL: Self = Self { follows_clients: true, share: 1.0 };

    /// Returns true if the trace is sampled. `decided` is the client's decision, if any.
    pub(super) fn takes(&self, trace_id: u128, decided: Option<bool>) -> bool {
        match decided.filter(|_| self.follows_clients) {
            Some(recorded) => recorded,
            // Decide by trace id, so that processes with the same ratio agree. Uses the same bits as OpenTelemetry.
            None => self.share >= 1.0 || ((trace_id as u64 >> 1) as f64) < self.share * (1_u64 << 63) as f64,
        }
    }
}
