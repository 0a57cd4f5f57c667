//! The adapter for `foca`: its configuration, random source and runtime.

use std::{
    convert::Infallible,
    num::{NonZeroU8, NonZeroUsize},
    time::Duration,
};

use bytes::Bytes;
use foca::{Config, Foca, NoCustomBroadcast, Notification, PeriodicParams, Timer};
use perdure_kernel::{Random, random::SplitMix};

use super::{
    packet::{SWIM_MAX, SwimCodec},
    peer::Peer,
};

/// The probe interval. Members are probed one at a time, in turn.
const PROBE_EVERY: Duration = Duration::from_secs(1);

/// The timeout of a direct probe, after which indirect probes are sent.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);

/// How long a suspected member has to refute the suspicion before it is declared dead.
const OBJECT_WITHIN: Duration = Duration::from_secs(3);

/// Number of members that send indirect probes.
pub(super) const HELPERS: usize = 3;

/// Interval, fanout and maximum transmissions for spreading pending updates. If half of a cluster fails at once, half
/// of the transmissions go to dead members.
const GOSSIP_EVERY: Duration = Duration::from_millis(200);
const GOSSIP_TO: usize = 3;
const TELL_MAX: u8 = 30;

/// The anti-entropy interval: how often the member list is exchanged with one other member.
const COMPARE_EVERY: Duration = Duration::from_secs(30);

/// How long a dead member is remembered, so that stale updates do not revive it.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// `foca` with our identity, codec and random source.
pub(super) type Swim = Foca<Peer, SwimCodec, FocaRandom, NoCustomBroadcast>;

/// Builds the configuration. `reported` is the fanout of messages sent outside the periodic rounds.
pub(super) fn config(reported: usize) -> Config {
    let some = |count: usize| NonZeroUsize::new(count).unwrap_or(NonZeroUsize::MIN);
    let often = u8::try_from(reported).unwrap_or(u8::MAX).max(TELL_MAX);
    Config {
        probe_period: PROBE_EVERY,
        probe_rtt: ANSWER_WITHIN,
        num_indirect_probes: some(reported),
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

/// The actions that `foca` requested, buffered until its call returns.
#[derive(Default)]
pub(super) struct SwimEvents {
    pub(super) packets: Vec<(Peer, Bytes)>,
    pub(super) timers: Vec<(Duration, Timer<Peer>)>,
    /// The member list may have changed.
    pub(super) changed: bool,
    /// This node was declared dead.
    pub(super) dead: bool,
    /// This node rejoined with a new identity.
    pub(super) came_back: bool,
}

impl foca::Runtime<Peer> for SwimEvents {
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

/// Adapts our random source to `foca`.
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
