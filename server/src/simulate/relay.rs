//! The durable actors of the simulator's workload. Each message and each effect must count exactly once.
//!
//! A client gives tokens to relays, which pass them on, now or after a delay. A subscriber counts the starts and
//! closes of the workload's workflows.

use std::{collections::BTreeMap, time::Duration};

use perdure_kernel::{
    Random,
    invariants::{Invariant, InvariantViolation},
    random::SplitMix,
};
use serde::{Deserialize, Serialize};

use super::ActorClient;
use crate::{Context, DurableActor, Outcome, ServiceResult, WorkflowEvent};

const RELAYS: u64 = 4;
const TOKENS: u32 = 8;
const HOPS: u32 = 6;

/// Interval between tokens, which spreads them over the time in which faults are injected.
const TOKEN_INTERVAL: Duration = Duration::from_secs(12);

/// Interval between checks whether all tokens have arrived.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How often each thing has happened, by its name.
type Counts = BTreeMap<String, u32>;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Relay(Counts);

#[derive(Serialize, Deserialize)]
pub(super) struct Token {
    number: u32,
    hop: u32,
    route: u64,
}

impl DurableActor for Relay {
    const NAME: &'static str = "simulated-relay";
    type Message = Token;
    type Reply = u32;

    fn handle(&mut self, Token { number, hop, route }: Token, context: &mut Context<'_>) -> ServiceResult<u32> {
        *self.0.entry(format!("token {number}, hop {hop}")).or_default() += 1;
        if hop + 1 < HOPS {
            let next = Token { number, hop: hop + 1, route: route / RELAYS };
            let delay = Duration::from_millis(u64::from(hop % 2) * 700);
            context.send::<Self>(&(route % RELAYS).to_string(), &next).after(delay).tag(format!("{number}/{hop}"));
        }
        Ok(hop)
    }

    fn on_outcome(&mut self, Outcome { tag, result, .. }: Outcome, _context: &mut Context<'_>) {
        *self.0.entry(format!("reply to {tag}: {:?}", result.map(|reply| reply.to_string()))).or_default() += 1;
    }
}

/// Counts the starts and closes of the workload's workflows, by run.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Subscriber(Counts);

impl DurableActor for Subscriber {
    const NAME: &'static str = "simulated-subscriber";
    const SUBSCRIPTION: Option<&'static str> = Some("");
    type Message = ();
    type Reply = ();

    fn handle(&mut self, (): (), _context: &mut Context<'_>) -> ServiceResult<()> {
        Ok(())
    }

    fn on_workflow(&mut self, event: WorkflowEvent, _context: &mut Context<'_>) {
        *self.0.entry(format!("{} {}", event.run_id, if event.closed { CLOSE } else { START })).or_default() += 1;
    }
}

const START: &str = "started";
const CLOSE: &str = "closed";

/// Sends the tokens, waits until everything has happened, and checks that nothing has happened twice.
pub(super) async fn clients(client: ActorClient, seed: u64) -> Vec<InvariantViolation> {
    let violation = |invariant, found| InvariantViolation { invariant, about: "durable actors".to_owned(), found };
    match run(&client, SplitMix::new(seed)).await {
        Ok(counts) => {
            let repeated = counts.into_iter().filter(|(_, count)| *count != 1);
            repeated
                .map(|(what, count)| violation(Invariant::RequestsCountOnce, format!("{what}: {count} times")))
                .collect()
        }
        Err(error) => vec![violation(Invariant::RefusalsAreFair, error)],
    }
}

async fn run(client: &ActorClient, mut random: SplitMix) -> Result<Counts, String> {
    let mut expected = Vec::new();
    for number in 0..TOKENS {
        let token = Token { number, hop: 0, route: random.next_u64() };
        client.send::<Relay>(&random.below(RELAYS).to_string(), &token).await?;
        expected.extend((0..HOPS).map(|hop| format!("token {number}, hop {hop}")));
        expected.extend((1..HOPS).map(|hop| format!("reply to {number}/{}: Ok(\"{hop}\")", hop - 1)));
        client.sleep(TOKEN_INTERVAL).await;
    }
    loop {
        let mut counts = client.state::<Subscriber>(Subscriber::NAME).await?.0;
        // A run's close may overtake its start, but the start must follow.
        let has_starts = !counts.is_empty()
            && counts
                .keys()
                .filter_map(|key| key.strip_suffix(CLOSE))
                .all(|run| counts.contains_key(&format!("{run}{START}")));
        for relay in 0..RELAYS {
            for (what, count) in client.state::<Relay>(&relay.to_string()).await?.0 {
                *counts.entry(what).or_default() += count;
            }
        }
        if has_starts && expected.iter().all(|what| counts.contains_key(what)) {
            return Ok(counts);
        }
        client.sleep(CHECK_INTERVAL).await;
    }
}
