//! A circuit breaker, which suspends calls to a destination that keeps failing.
//!
//! States and thresholds match Temporal's breaker for outbound calls. It is closed until several consecutive calls
//! fail, then open for a fixed time, then half-open for a single trial call.

use std::time::Duration;

use crate::Timestamp;

/// Consecutive failures after which the breaker opens.
pub const FAILURES_MAX: u32 = 6;

/// How long the breaker stays open before it allows a trial call.
pub const OPEN_FOR: Duration = Duration::from_secs(60);

/// A breaker. Starts closed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CircuitBreaker {
    state: BreakerState,
    /// Incremented on every state change. Outcomes of calls from an earlier generation are ignored.
    generation: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BreakerState {
    Closed { failures: u32 },
    Open { until: Timestamp },
    HalfOpen { trying: bool },
}

impl Default for BreakerState {
    fn default() -> Self {
        Self::Closed { failures: 0 }
    }
}

/// The permit for one call. Report the call's outcome to [`CircuitBreaker::done`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "a call without an outcome keeps a half-open breaker from closing"]
pub struct Pass(u64);

/// Why a call was blocked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocked {
    /// The breaker is open until then.
    Until(Timestamp),
    /// The breaker is half-open and its trial call is in flight.
    Trying,
}

impl CircuitBreaker {
    /// Requests a permit for one call.
    pub fn enter(&mut self, now: Timestamp) -> Result<Pass, Blocked> {
        match self.state {
            BreakerState::Closed { .. } => {}
            BreakerState::Open { until } if now < until => return Err(Blocked::Until(until)),
            BreakerState::Open { .. } => self.transition_to(BreakerState::HalfOpen { trying: true }),
            BreakerState::HalfOpen { trying: true } => return Err(Blocked::Trying),
            BreakerState::HalfOpen { trying: false } => self.state = BreakerState::HalfOpen { trying: true },
        }
        Ok(Pass(self.generation))
    }

    /// Records whether a call succeeded.
    pub fn done(&mut self, pass: Pass, succeeded: bool, now: Timestamp) {
        if pass.0 != self.generation {
            return;
        }
        match (self.state, succeeded) {
            (BreakerState::Closed { .. }, true) => self.state = BreakerState::Closed { failures: 0 },
            (BreakerState::Closed { failures }, false) if failures + 1 < FAILURES_MAX => {
                self.state = BreakerState::Closed { failures: failures + 1 };
            }
            (BreakerState::HalfOpen { .. }, true) => self.transition_to(BreakerState::default()),
            (BreakerState::Closed { .. } | BreakerState::HalfOpen { .. }, false) => {
                self.transition_to(BreakerState::Open { until: now + OPEN_FOR });
            }
            (BreakerState::Open { .. }, true | false) => {}
        }
    }

    /// Returns the permit of a call that was never made.
    pub fn cancel(&mut self, pass: Pass) {
        if pass.0 == self.generation && matches!(self.state, BreakerState::HalfOpen { .. }) {
            self.state = BreakerState::HalfOpen { trying: false };
        }
    }

    /// True if the breaker is closed, so calls are allowed.
    pub fn is_closed(&self) -> bool {
        matches!(self.state, BreakerState::Closed { .. })
    }

    /// True if the breaker is in its initial state, so it can be dropped without losing information.
    pub fn is_fresh(&self) -> bool {
        self.state == BreakerState::default()
    }

    fn transition_to(&mut self, state: BreakerState) {
        self.state = state;
        self.generation += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Timestamp = Timestamp::from_nanos(1_000_000_000);

    fn fail(breaker: &mut CircuitBreaker, times: u32) {
        for _ in 0..times {
            let pass = breaker.enter(START).expect("closed");
            breaker.done(pass, false, START);
        }
    }

    #[test]
    fn it_opens_after_failures_in_a_row_and_closes_after_one_success() {
        let mut breaker = CircuitBreaker::default();
        fail(&mut breaker, FAILURES_MAX - 1);
        let pass = breaker.enter(START).expect("closed");
        breaker.done(pass, true, START);
        fail(&mut breaker, FAILURES_MAX - 1);
        assert!(breaker.is_closed() && !breaker.is_fresh());
        fail(&mut breaker, 1);
        let until = START + OPEN_FOR;
        assert_eq!(breaker.enter(START), Err(Blocked::Until(until)));
        let pass = breaker.enter(until).expect("half open");
        assert_eq!(breaker.enter(until), Err(Blocked::Trying));
        assert!(!breaker.is_closed());
        breaker.done(pass, true, until);
        assert!(breaker.is_fresh());
    }

    #[test]
    fn a_failed_trial_reopens_it_and_a_canceled_trial_is_ignored() {
        let mut breaker = CircuitBreaker::default();
        fail(&mut breaker, FAILURES_MAX);
        let half = START + OPEN_FOR;
        let pass = breaker.enter(half).expect("half open");
        breaker.cancel(pass);
        let pass = breaker.enter(half).expect("half open");
        breaker.done(pass, false, half);
        assert_eq!(breaker.enter(half), Err(Blocked::Until(half + OPEN_FOR)));
    }

    #[test]
    fn outcomes_of_an_earlier_state_do_not_count() {
        let mut breaker = CircuitBreaker::default();
        let late = breaker.enter(START).expect("closed");
        fail(&mut breaker, FAILURES_MAX);
        breaker.done(late, true, START);
        assert!(!breaker.is_closed());
        breaker.cancel(late);
        assert_eq!(breaker.enter(START), Err(Blocked::Until(START + OPEN_FOR)));
    }
}
