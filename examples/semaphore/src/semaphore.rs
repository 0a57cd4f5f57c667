//! A semaphore whose leases expire. Each actor id is one resource.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use perdure_server::{Context, DurableActor, ServiceResult};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Semaphore {
    /// How many may hold it at once; `None` for one.
    permits: Option<usize>,
    /// Each holder's lease number.
    leases: BTreeMap<String, u64>,
    last_lease: u64,
    /// Who waits, and for a lease of how many seconds.
    waiting: VecDeque<(String, u32)>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Message {
    /// Takes or renews a lease, or joins the queue.
    Acquire { holder: String, seconds: u32 },
    /// Gives up a lease or a place in the queue.
    Release { holder: String },
    /// Sets the number of permits.
    Permits(usize),
    /// Changes nothing.
    Holders,
    /// The semaphore sends this to itself.
    Expire { lease: u64 },
}

impl DurableActor for Semaphore {
    const NAME: &'static str = "semaphore";
    type Message = Message;
    /// The holders.
    type Reply = Vec<String>;

    fn handle(&mut self, message: Message, context: &mut Context<'_>) -> ServiceResult<Vec<String>> {
        match message {
            Message::Acquire { holder, seconds } if self.has_room() || self.leases.contains_key(&holder) => {
                self.grant(holder, seconds, context);
            }
            Message::Acquire { holder, .. } if self.waiting.iter().any(|(other, _)| *other == holder) => {}
            Message::Acquire { holder, seconds } => self.waiting.push_back((holder, seconds)),
            Message::Release { holder } => {
                self.leases.remove(&holder);
                self.waiting.retain(|(other, _)| *other != holder);
            }
            Message::Permits(permits) => self.permits = Some(permits),
            Message::Holders => {}
            // A lease that was renewed has a new number.
            Message::Expire { lease } => self.leases.retain(|_, number| *number != lease),
        }
        while self.has_room() {
            let Some((holder, seconds)) = self.waiting.pop_front() else { break };
            // A holder that is a workflow waits for this signal.
            context.signal_workflow(&holder, "granted", &context.id());
            self.grant(holder, seconds, context);
        }
        Ok(self.leases.keys().cloned().collect())
    }
}

impl Semaphore {
    fn has_room(&self) -> bool {
        self.leases.len() < self.permits.unwrap_or(1)
    }

    fn grant(&mut self, holder: String, seconds: u32, context: &mut Context<'_>) {
        self.last_lease += 1;
        self.leases.insert(holder, self.last_lease);
        let expire = Message::Expire { lease: self.last_lease };
        context.send::<Self>(context.id(), &expire).after(Duration::from_secs(seconds.into()));
    }
}
