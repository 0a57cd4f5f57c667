//! `foca`'s surroundings: its settings, its randomness, and where it puts what it wants done.

use std::{
    convert::Infallible,
    num::{NonZeroU8, NonZeroUsize},
    time::Duration,
};

use bytes::Bytes;
use foca::{Config, Foca, NoCustomBroadcast, Notification, PeriodicParams, Timer};
use perdure_kernel::{Random, random::SplitMix};

use super::{
    packet::{Form, SWIM_MAX},
    peer::Peer,
};

/// How often one member is asked whether it is there, in turn.
const PROBE_EVERY: Duration = Duration::from_secs(1);

/// How long it has for its answer before others are asked to try.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);

/// How long a member that did not answer has to object before it is taken for dead.
const OBJECT_WITHIN: Duration = Duration::from_secs(3);

/// Members that are asked to try when one does not answer.
pub(super) const HELPERS: usize = 3;

/// How often news is passed on while there is some, to how many, and how often each at most. When half of a cluster
/// is gone at once, half of it is said to the dead.
const GOSSIP_EVERY: Duration = Duration::from_millis(200);
const GOSSIP_TO: usize = 3;
const TELL_MAX: u8 = 30;

/// How often everything is compared with one other member.
const COMPARE_EVERY: Duration = Duration::from_secs(30);

/// How long a dead member is remembered, so that old news does not bring it back.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// The protocol, with everything that it leaves open.
pub(super) type Swim = Foca<Peer, Form, FocaRandom, NoCustomBroadcast>;

/// `told` is how many members hear at once what is said outside of the usual rounds.
pub(super) fn config(told: usize) -> Config {
    let some = |count: usize| NonZeroUsize::new(count).unwrap_or(NonZeroUsize::MIN);
    let often = u8::try_from(told).unwrap_or(u8::MAX).max(TELL_MAX);
    Config {
        probe_period: PROBE_EVERY,
        probe_rtt: ANSWER_WITHIN,
        num_indirect_probes: some(told),
        max_transmissions: NonZeroU8::new(often).unwrap_or(NonZeroU8::MAX),
        suspect_to_down_after: OBJECT_WITHIN,
        remove_down_after: Some(FORGET_AFTER),
        max_packet_size: some(SWIM_MAX),
        notify_down_members: true,
        periodic_announce: Some(PeriodicParams { frequency: COMPARE_EVERY, num_members: some(1) }),
        periodic_announce_to_down_members: None,
        periodic_gossip: Some(PeriodicParams { frequency: GOSSIP_EVERY, num_members: some(GOSSIP_TO) }),
    }
}

/// What `foca` wants done, kept until it has finished speaking.
#[derive(Default)]
pub(super) struct News {
    pub(super) packets: Vec<(Peer, Bytes)>,
    pub(super) timers: Vec<(Duration, Timer<Peer>)>,
    /// The members may be others.
    pub(super) changed: bool,
    /// This node was taken for dead.
    pub(super) dead: bool,
    /// It goes on in another life.
    pub(super) came_back: bool,
}

impl foca::Runtime<Peer> for News {
    fn notify(&mut self, notification: Notification<'_, Peer>) {
        match notification {
            Notification::MemberUp(_) | Notification::MemberDown(_) | Notification::Rename(..) => self.changed = true,
            Notification::Defunct => self.dead = true,
            Notification::Active | Notification::Idle | Notification::Rejoin(_) => {}
        }
    }

    fn send_to(&mut self, to: Peer, data: &[u8]) {
        self.packets.push((to, Bytes::copy_from_slice(data)));
    }

    fn submit_after(&mut self, timer: Timer<Peer>, after: Duration) {
        self.timers.push((after, timer));
    }
}

/// Our randomness, as `foca` wants it.
pub(super) struct FocaRandom(pub(super) SplitMix);

impl rand::TryRng for FocaRandom {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(u32::try_from(self.0.next_u64() >> 32).unwrap_or(0))
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.0.next_u64())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        for chunk in bytes.chunks_mut(8) {
            let random = self.0.next_u64().to_le_bytes();
            chunk.copy_from_slice(&random[..chunk.len()]);
        }
        Ok(())
    }
}
