//! Supervised actors. This is the only crate that depends on actix.
//!
//! An [`Actor`] is a value with a message type and short, synchronous handlers. Every actor is spawned through an
//! [`ActorSystem`]. Production runs actors on a fixed set of threads ([`ActorSystem::threads`]). Tests run the same
//! actors on the current `LocalSet` under paused time ([`ActorSystem::local`]). Simulations do the same with a seeded
//! task order ([`ActorSystem::simulated`]).
//!
//! Guarantees:
//!
//! - **One at a time.** An actor's handlers never overlap. IO runs in separate tasks and its result arrives as a
//!   message ([`Ctx::spawn_io`]).
//! - **Panics are isolated.** The actor's state is dropped, never reused, and the replies it held resolve as dropped.
//!   The supervisor builds a new actor from the factory after a backoff, and escalates if restarts are too frequent
//!   ([`Supervision`]).
//! - **An [`ActorRef`] outlives restarts.** It refers to a slot, not an incarnation. During a restart, messages are
//!   rejected with [`Gone`], which returns the message: the caller responds `UNAVAILABLE` and the client retries.
//!   Nothing queues without bound behind a failing actor.
//! - **An accepted message is handled, unless its actor panics.** After [`Ctx::stop`], new messages are rejected,
//!   accepted ones are still handled, and then the actor ends.
//! - **Mailboxes are unbounded.** [`Permits`] provide admission control: acquire one before sending.
//!
//! Metrics: `actor_mailbox_depth` (gauge, messages), `actor_handling_seconds` (histogram, one message in 64),
//! `actor_restarts_total`, `actor_count` (gauge), each with the label `kind`; `permits_refused_total` with the label
//! `name`; and `invariants_broken_total` with the label `invariant` ([`ActorSystem::report_violation`]).

mod actor;
mod actor_ref;
mod clock;
mod context;
mod gate;
mod host;
mod io;
mod latch;
mod permits;
mod registry;
mod reply;
mod roster;
mod skipper;
mod slot;
mod supervision;
mod system;
mod task;
mod threads;
mod timer;
mod turns;
mod violations;

pub use actor::{Actor, Drained};
pub use actor_ref::{ActorRef, Gone, Inbox, Recipient, Status};
pub use clock::{SystemClock, TokioClock};
pub use context::Ctx;
pub use latch::{Changes, StopSignal};
pub use permits::{Permit, PermitMany, Permits};
pub use registry::{Registry, RegistryFull, TellError};
pub use reply::{Answer, Delivery, DeliveryOutcome, Reply, ReplyDropped, WithDelivery};
pub use skipper::{ClockHold, TimeSkipper};
pub use supervision::{Escalation, RestartPolicy, Supervision};
pub use system::{ActorSystem, Placement, ShutdownReport};
pub use task::Task;
pub use turns::Turns;
pub use violations::{Violation, Violations};

/// Locks a mutex, ignoring poisoning. Only for critical sections that leave the value consistent wherever they panic.
pub fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

/// The message of a panic, for logs and escalations.
pub fn panic_text(payload: &(dyn std::any::Any + Send)) -> String {
    if let Some(text) = payload.downcast_ref::<&str>() {
        (*text).to_owned()
    } else if let Some(text) = payload.downcast_ref::<String>() {
        text.clone()
    } else {
        "a panic without a message".to_owned()
    }
}
