//! The stored timer of a run, for every archetype.

use perdure_kernel::Timestamp;

/// The one row that the timer queue holds for a run. A run's record names it, so any other row of the run is stale.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::shard) struct StoredTimer {
    /// When it fires; unset if no row is certain to fire.
    pub(in crate::shard) at: Timestamp,
    pub(in crate::shard) id: i64,
}

impl StoredTimer {
    /// Its key in the timer queue.
    pub(in crate::shard) fn entry(self) -> (Timestamp, i64) {
        (self.at, self.id)
    }

    /// Makes the next commit write a new row. The id stays, so that this row is still accepted if it fires first.
    pub(in crate::shard) fn to_be_replaced(self) -> Self {
        Self { at: Timestamp::EPOCH, ..self }
    }

    /// The time of the new row that a run needs for `deadline`. An earlier row will do, because the run stores its
    /// next deadline when that row fires, unless the row must be `exact`.
    pub(in crate::shard) fn replacement(self, deadline: Timestamp, exact: bool) -> Option<Timestamp> {
        // Avoid the unset timestamp, however early the deadline is.
        let deadline = deadline.max(Timestamp::from_nanos(1));
        let suffices = !self.at.is_unset() && if exact { self.at == deadline } else { self.at <= deadline };
        (!suffices).then_some(deadline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_replaced_only_if_it_would_fire_too_late() {
        let at = Timestamp::from_nanos;
        let row = StoredTimer { at: at(5), id: 1 };
        assert_eq!([4, 5, 6].map(|deadline| row.replacement(at(deadline), false)), [Some(at(4)), None, None]);
        assert_eq!([4, 5, 6].map(|deadline| row.replacement(at(deadline), true)), [Some(at(4)), None, Some(at(6))]);
        assert_eq!(row.to_be_replaced().replacement(at(6), false), Some(at(6)));
        assert_eq!(StoredTimer::default().replacement(at(0), false), Some(at(1)));
    }
}
