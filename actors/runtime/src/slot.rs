//! The slot that an [`crate::ActorRef`] points to. It outlives the actor's incarnations.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU8, Ordering},
};

use actix::{Addr, dev::channel, prelude::SendError};
use arc_swap::ArcSwapOption;
use tokio::sync::Notify;

use crate::{
    Actor, Gone, Status,
    actor_ref::{Mail, Tell},
    gate::MailboxGate,
    host::{ActorHost, Envelope},
    latch::Latch,
};

/// The sending side of one incarnation's mailbox.
pub(crate) struct MailboxSender<A: Actor> {
    pub(crate) gate: MailboxGate,
    addr: Addr<ActorHost<A>>,
}

/// The receiving side of one incarnation's mailbox.
pub(crate) type MailboxReceiver<A> = channel::AddressReceiver<ActorHost<A>>;

impl<A: Actor> MailboxSender<A> {
    pub(crate) fn new() -> (Arc<Self>, MailboxReceiver<A>) {
        // Capacity 0 means unbounded in actix. With any other capacity, each clone of the address adds room for one
        // message and excess sends are rejected. Permits bound the load instead.
        let (sender, messages) = channel::channel(0);
        (Arc::new(Self { gate: MailboxGate::default(), addr: Addr::new(sender) }), messages)
    }

    /// Delivers a message that the gate has counted.
    fn deliver(&self, msg: A::Msg) -> Result<(), Gone<A::Msg>> {
        match self.addr.try_send(Envelope::Message(msg)) {
            Ok(()) => Ok(()),
            Err(SendError::Closed(envelope) | SendError::Full(envelope)) => {
                self.gate.leave();
                match envelope {
                    Envelope::Message(msg) => Err(Gone(msg)),
                    Envelope::Timer | Envelope::Drain | Envelope::Kill | Envelope::IoPanicked(_) => Ok(()),
                }
            }
        }
    }

    /// Delivers the output of the actor's own IO, even after the gate is closed. Lost if the actor is gone.
    pub(crate) fn deliver_from_inside(&self, msg: A::Msg) {
        self.gate.enter_from_inside();
        let _ = self.deliver(msg);
    }

    /// Sends a runtime control message, which the gate does not count. Lost if the actor is gone.
    pub(crate) fn order(&self, envelope: Envelope<A::Msg>) {
        let _ = self.addr.try_send(envelope);
    }
}

impl<A: Actor> Tell<A::Msg> for MailboxSender<A> {
    fn tell(&self, msg: A::Msg) -> Result<(), Gone<A::Msg>> {
        if self.gate.enter() { self.deliver(msg) } else { Err(Gone(msg)) }
    }
}

pub(crate) struct Slot<A: Actor> {
    name: String,
    /// The incarnation that is running; none during a backoff and after the end.
    life: ArcSwapOption<MailboxSender<A>>,
    /// How it ended; meaningful once `ended` is set.
    end: AtomicU8,
    ended: Arc<Latch>,
    draining: AtomicBool,
    /// No incarnation follows the present one.
    last: AtomicBool,
    killed: AtomicBool,
    /// Wakes the supervisor out of a backoff.
    pub(crate) hurry: Notify,
}

const STOPPED: u8 = 0;
const ESCALATED: u8 = 1;

impl<A: Actor> Slot<A> {
    pub(crate) fn new(name: String, life: Arc<MailboxSender<A>>) -> Self {
        Self {
            name,
            life: ArcSwapOption::new(Some(life)),
            end: AtomicU8::new(STOPPED),
            ended: Arc::default(),
            draining: AtomicBool::new(false),
            last: AtomicBool::new(false),
            killed: AtomicBool::new(false),
            hurry: Notify::new(),
        }
    }

    /// Opens the slot for a new incarnation.
    pub(crate) fn open(&self, life: &Arc<MailboxSender<A>>) {
        self.life.store(Some(Arc::clone(life)));
        // A drain requested during the backoff had no incarnation to go to.
        if self.is_draining() {
            life.order(Envelope::Drain);
        }
    }

    /// Rejects messages until the next [`Slot::open`].
    pub(crate) fn shut(&self) {
        if let Some(life) = self.life.swap(None) {
            life.gate.close();
        }
    }

    pub(crate) fn set_escalated(&self) {
        self.end.store(ESCALATED, Ordering::SeqCst);
    }

    pub(crate) fn set_ended(&self) {
        self.shut();
        self.ended.set();
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::SeqCst)
    }

    /// Whether an incarnation that panics is the last one.
    pub(crate) fn is_last(&self) -> bool {
        self.is_draining() || self.last.load(Ordering::SeqCst)
    }

    pub(crate) fn is_killed(&self) -> bool {
        self.killed.load(Ordering::Relaxed)
    }
}

impl<A: Actor> Mail<A::Msg> for Slot<A> {
    fn tell(&self, msg: A::Msg) -> Result<(), Gone<A::Msg>> {
        let life = self.life.load();
        match life.as_ref() {
            Some(life) => life.tell(msg),
            None => Err(Gone(msg)),
        }
    }

    fn tell_last(&self, msg: A::Msg) {
        self.last.store(true, Ordering::SeqCst);
        if self.tell(msg).is_err() {
            self.hurry.notify_one();
        }
    }

    fn tell_with(&self, make: &mut dyn FnMut() -> Option<A::Msg>) -> bool {
        let life = self.life.load();
        let Some(life) = life.as_ref().filter(|life| life.gate.enter()) else { return false };
        match make() {
            Some(msg) => life.deliver(msg).is_ok(),
            None => {
                life.gate.leave();
                false
            }
        }
    }

    fn depth(&self) -> usize {
        self.life.load().as_ref().map_or(0, |life| life.gate.depth())
    }

    fn status(&self) -> Status {
        if self.life.load().as_ref().is_some_and(|life| life.gate.is_open()) {
            Status::Running
        } else if !self.ended.is_set() {
            Status::Interrupted
        } else if self.end.load(Ordering::SeqCst) == ESCALATED {
            Status::Escalated
        } else {
            Status::Stopped
        }
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn drain(&self) {
        self.draining.store(true, Ordering::SeqCst);
        match self.life.load().as_ref() {
            Some(life) => life.order(Envelope::Drain),
            None => self.hurry.notify_one(),
        }
    }

    fn ended(&self) -> Arc<Latch> {
        Arc::clone(&self.ended)
    }
}

/// The type-erased interface through which shutdown stops an actor.
pub(crate) trait Stoppable: Send + Sync {
    fn name(&self) -> &str;
    fn drain(&self);
    /// Ends the actor before its next message, whatever it waits for.
    fn kill(&self);
}

impl<A: Actor> Stoppable for Slot<A> {
    fn name(&self) -> &str {
        &self.name
    }

    fn drain(&self) {
        Mail::drain(self);
    }

    fn kill(&self) {
        self.killed.store(true, Ordering::SeqCst);
        self.draining.store(true, Ordering::SeqCst);
        if let Some(life) = self.life.load().as_ref() {
            life.gate.close();
            life.order(Envelope::Kill);
        }
        self.hurry.notify_one();
    }
}
