//! The wire format of gossip packets. It is compatible across releases: new fields are appended to a [`Peer`]'s record,
//! where older releases skip them, and any other change needs a new [`MARK`].
//!
//! A packet holds the mark, the cluster id, the sender's address and clock, the packet kind, and a body. Numbers are
//! big-endian. Strings are UTF-8 with a two-byte length prefix.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, TryGetError};
use foca::{Header, Message, State};
use perdure_kernel::Timestamp;

use super::peer::Peer;
use crate::{Member, Services};

/// The magic bytes that start every packet, so that another protocol's packets are not mistaken for ours.
const MARK: [u8; 4] = *b"pdg1";

/// Maximum bytes of a packet, sent or received.
pub const PACKET_MAX: usize = 16 * 1024;

/// The part of a packet that is left for `foca`. A cluster's id and an address take up to a kilobyte.
pub(super) const SWIM_MAX: usize = PACKET_MAX - 1024;

/// A packet that cannot be decoded, or a value that does not fit into a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed")]
pub(super) struct Malformed;

impl From<TryGetError> for Malformed {
    fn from(_: TryGetError) -> Self {
        Self
    }
}

/// A packet's payload.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum PacketBody {
    /// For `foca`.
    Swim(Bytes),
    /// A liveness probe.
    ProbeStep(ProbeStep),
}

/// A message in one of the three steps of a liveness probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ProbeStep {
    pub(super) step: PacketStep,
    /// Address of the member that started the probe.
    pub(super) origin: Arc<str>,
    /// Address of the member being probed.
    pub(super) target: Arc<str>,
    /// The target's generation, so that a restarted process does not answer for its predecessor. 0 matches any.
    pub(super) generation: u64,
    /// The origin's id for the probe.
    pub(super) number: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PacketStep {
    /// Origin to helper: probe the target.
    Ask,
    /// Origin or helper to target: the ping.
    Look,
    /// The target's acknowledgement, returned along the same path.
    Here,
}

/// A decoded packet.
#[derive(Debug, PartialEq)]
pub(super) struct Packet {
    pub(super) cluster: Arc<str>,
    pub(super) from: Arc<str>,
    /// When it was sent, by the sender's clock.
    pub(super) sent: Timestamp,
    pub(super) body: PacketBody,
}

const SWIM: u8 = 0;
const ASK: u8 = 1;
const LOOK: u8 = 2;
const HERE: u8 = 3;

impl Packet {
    pub(super) fn read(mut packet: Bytes) -> Result<Self, Malformed> {
        if packet.len() > PACKET_MAX || packet.len() < MARK.len() || packet.split_to(MARK.len()) != MARK[..] {
            return Err(Malformed);
        }
        let (cluster, from) = (text(&mut packet)?, text(&mut packet)?);
        let sent = Timestamp::from_nanos(packet.try_get_i64()?);
        let step = match packet.try_get_u8()? {
            SWIM => return Ok(Self { cluster, from, sent, body: PacketBody::Swim(packet) }),
            ASK => PacketStep::Ask,
            LOOK => PacketStep::Look,
            HERE => PacketStep::Here,
            _ => return Err(Malformed),
        };
        let body = PacketBody::ProbeStep(ProbeStep {
            step,
            origin: text(&mut packet)?,
            target: text(&mut packet)?,
            generation: packet.try_get_u64()?,
            number: packet.try_get_u32()?,
        });
        Ok(Self { cluster, from, sent, body })
    }

    pub(super) fn write(&self) -> Bytes {
        let mut packet = Vec::with_capacity(256);
        packet.extend_from_slice(&MARK);
        put_text(&mut packet, &self.cluster);
        put_text(&mut packet, &self.from);
        packet.put_i64(self.sent.as_nanos());
        match &self.body {
            PacketBody::Swim(body) => {
                packet.put_u8(SWIM);
                packet.extend_from_slice(body);
            }
            PacketBody::ProbeStep(probe_step) => {
                packet.put_u8(match probe_step.step {
                    PacketStep::Ask => ASK,
                    PacketStep::Look => LOOK,
                    PacketStep::Here => HERE,
                });
                put_text(&mut packet, &probe_step.origin);
                put_text(&mut packet, &probe_step.target);
                packet.put_u64(probe_step.generation);
                packet.put_u32(probe_step.number);
            }
        }
        packet.into()
    }
}

/// The sender and the intended receiver of a SWIM packet of `cluster`. `None` for a probe, a packet of another cluster,
/// or a malformed packet.
pub fn parties(cluster: &str, packet: &Bytes) -> Option<(Arc<Member>, Arc<Member>)> {
    match Packet::read(packet.clone()).ok().filter(|packet| *packet.cluster == *cluster)?.body {
        PacketBody::Swim(body) => {
            let header = foca::Codec::decode_header(&mut SwimCodec::default(), body).ok()?;
            Some((header.src.member, header.dst.member))
        }
        PacketBody::ProbeStep(_) => None,
    }
}

/// The codec for `foca`'s messages.
#[derive(Debug, Default)]
pub(super) struct SwimCodec {
    /// Scratch buffer that holds a value until it is known to fit.
    draft: Vec<u8>,
}

impl SwimCodec {
    fn place(&self, mut buf: impl BufMut) -> Result<(), Malformed> {
        if self.draft.len() > buf.remaining_mut() {
            return Err(Malformed);
        }
        buf.put_slice(&self.draft);
        Ok(())
    }
}

impl foca::Codec<Peer> for SwimCodec {
    type Error = Malformed;

    fn encode_header(&mut self, header: &Header<Peer>, buf: impl BufMut) -> Result<(), Malformed> {
        self.draft.clear();
        put_peer(&mut self.draft, &header.src);
        self.draft.put_u16(header.src_incarnation);
        put_peer(&mut self.draft, &header.dst);
        put_message(&mut self.draft, &header.message);
        self.place(buf)
    }

    fn decode_header(&mut self, mut buf: impl Buf) -> Result<Header<Peer>, Malformed> {
        Ok(Header {
            src: peer(&mut buf)?,
            src_incarnation: buf.try_get_u16()?,
            dst: peer(&mut buf)?,
            message: message(&mut buf)?,
        })
    }

    fn encode_member(&mut self, member: &foca::Member<Peer>, buf: impl BufMut) -> Result<(), Malformed> {
        self.draft.clear();
        put_peer(&mut self.draft, member.id());
        self.draft.put_u16(member.incarnation());
        self.draft.put_u8(match member.state() {
            State::Alive => 0,
            State::Suspect => 1,
            State::Down => 2,
        });
        self.place(buf)
    }

    fn decode_member(&mut self, mut buf: impl Buf) -> Result<foca::Member<Peer>, Malformed> {
        let (peer, incarnation) = (peer(&mut buf)?, buf.try_get_u16()?);
        let state = match buf.try_get_u8()? {
            0 => State::Alive,
            1 => State::Suspect,
            2 => State::Down,
            _ => return Err(Malformed),
        };
        Ok(foca::Member::new(peer, incarnation, state))
    }
}

fn put_message(buf: &mut Vec<u8>, message: &Message<Peer>) {
    let (kind, number, about) = match message {
        Message::Ping(number) => (0, *number, None),
        Message::Ack(number) => (1, *number, None),
        Message::PingReq { target, probe_number } => (2, *probe_number, Some(target)),
        Message::IndirectPing { origin, probe_number } => (3, *probe_number, Some(origin)),
        Message::IndirectAck { target, probe_number } => (4, *probe_number, Some(target)),
        Message::ForwardedAck { origin, probe_number } => (5, *probe_number, Some(origin)),
        Message::Announce => (6, 0, None),
        Message::Feed => (7, 0, None),
        Message::Gossip => (8, 0, None),
        Message::Broadcast => (9, 0, None),
        Message::TurnUndead => (10, 0, None),
    };
    buf.put_u8(kind);
    buf.put_u8(number);
    if let Some(peer) = about {
        put_peer(buf, peer);
    }
}

fn message(buf: &mut impl Buf) -> Result<Message<Peer>, Malformed> {
    let (kind, probe_number) = (buf.try_get_u8()?, buf.try_get_u8()?);
    Ok(match kind {
        0 => Message::Ping(probe_number),
        1 => Message::Ack(probe_number),
        2 => Message::PingReq { target: peer(buf)?, probe_number },
        3 => Message::IndirectPing { origin: peer(buf)?, probe_number },
        4 => Message::IndirectAck { target: peer(buf)?, probe_number },
        5 => Message::ForwardedAck { origin: peer(buf)?, probe_number },
        6 => Message::Announce,
        7 => Message::Feed,
        8 => Message::Gossip,
        9 => Message::Broadcast,
        10 => Message::TurnUndead,
        _ => return Err(Malformed),
    })
}

fn put_peer(buf: &mut Vec<u8>, peer: &Peer) {
    let start = buf.len();
    buf.put_u16(0);
    let member = &peer.member;
    put_text(buf, &member.address);
    buf.put_u64(member.generation);
    buf.put_u32(peer.life);
    buf.put_u8(u8::from(peer.leaving));
    buf.put_u8(member.services.bits());
    put_text(buf, &member.public);
    let length = u16::try_from(buf.len() - start - 2).unwrap_or(u16::MAX);
    buf[start..start + 2].copy_from_slice(&length.to_be_bytes());
}

fn peer(buf: &mut impl Buf) -> Result<Peer, Malformed> {
    let length = usize::from(buf.try_get_u16()?);
    if buf.remaining() < length {
        return Err(Malformed);
    }
    let mut record = buf.copy_to_bytes(length);
    let (address, generation) = (text(&mut record)?, record.try_get_u64()?);
    let (life, leaving) = (record.try_get_u32()?, record.try_get_u8()? != 0);
    let services = Services::from_bits(record.try_get_u8()?);
    let member = Member { address, generation, services, public: text(&mut record)? };
    if !member.fits() {
        return Err(Malformed);
    }
    Ok(Peer { member: Arc::new(member), life, leaving })
}

/// Truncates a string that is longer than the largest packet. The packet is then rejected for its size.
fn put_text(buf: &mut Vec<u8>, text: &str) {
    let text = &text.as_bytes()[..text.len().min(usize::from(u16::MAX))];
    buf.put_u16(u16::try_from(text.len()).unwrap_or(u16::MAX));
    buf.extend_from_slice(text);
}

fn text(buf: &mut impl Buf) -> Result<Arc<str>, Malformed> {
    let length = usize::from(buf.try_get_u16()?);
    if buf.remaining() < length {
        return Err(Malformed);
    }
    std::str::from_utf8(&buf.copy_to_bytes(length)).map(Arc::from).map_err(|_| Malformed)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use foca::Codec;
    use proptest::{collection::vec, prelude::*};

    use super::*;

    fn someone() -> Peer {
        let member = Member {
            address: "10.0.0.1:6933".into(),
            generation: 1_700_000_000_123,
            services: Services::all(),
            public: "10.0.0.1:7233".into(),
        };
        Peer { member: Arc::new(member), life: 3, leaving: true }
    }

    /// Bytes written by another release. They must stay readable for as long as the mark is unchanged.
    #[test]
    fn the_wire_format_of_a_member_never_changes() {
        let mut written = Vec::new();
        put_peer(&mut written, &someone());
        let expected = [
            &[0, 44, 0, 13][..],
            b"10.0.0.1:6933",
            &[0, 0, 1, 0x8b, 0xcf, 0xe5, 0x68, 0x7b, 0, 0, 0, 3, 1, 15, 0, 13],
            b"10.0.0.1:7233",
        ];
        assert_eq!(written, expected.concat());
        let read = peer(&mut &written[..]).unwrap();
        assert_eq!((read.member, read.life, read.leaving), (someone().member, 3, true));
    }

    #[test]
    fn fields_of_later_releases_are_skipped() {
        let mut written = Vec::new();
        put_peer(&mut written, &someone());
        written.extend_from_slice(b"more");
        written[1] += 4;
        written.put_u8(7);
        let mut rest = &written[..];
        assert_eq!(peer(&mut rest), Ok(someone()));
        assert_eq!(rest, [7]);
    }

    #[test]
    fn every_message_round_trips() {
        let (one, n) = (someone(), 9);
        for message in [
            Message::Ping(n),
            Message::Ack(n),
            Message::PingReq { target: one.clone(), probe_number: n },
            Message::IndirectPing { origin: one.clone(), probe_number: n },
            Message::IndirectAck { target: one.clone(), probe_number: n },
            Message::ForwardedAck { origin: one.clone(), probe_number: n },
            Message::Announce,
            Message::Feed,
            Message::Gossip,
            Message::Broadcast,
            Message::TurnUndead,
        ] {
            let header = Header { src: one.clone(), src_incarnation: 5, dst: one.renewed(), message };
            let mut written = Vec::new();
            SwimCodec::default().encode_header(&header, &mut written).unwrap();
            assert_eq!(SwimCodec::default().decode_header(&written[..]), Ok(header));
        }
        for step in [PacketStep::Ask, PacketStep::Look, PacketStep::Here] {
            let probe_step =
                ProbeStep { step, origin: "a:1".into(), target: "b:1".into(), generation: 1 << 40, number: 7 };
            let sent = Timestamp::from_nanos(-7);
            let packet =
                Packet { cluster: "c".into(), from: "a:1".into(), sent, body: PacketBody::ProbeStep(probe_step) };
            assert_eq!(Packet::read(packet.write()), Ok(packet));
        }
    }

    #[test]
    fn a_value_that_does_not_fit_writes_nothing() {
        let mut small = [0_u8; 20];
        let member = foca::Member::alive(someone());
        assert_eq!(SwimCodec::default().encode_member(&member, &mut small[..]), Err(Malformed));
        assert_eq!(small, [0; 20]);
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_or_refused(bytes in vec(any::<u8>(), 0..200), marked in any::<bool>()) {
            let packet = if marked { [&MARK[..], &bytes].concat() } else { bytes.clone() };
            let _ = Packet::read(packet.into());
            let _ = SwimCodec::default().decode_header(&bytes[..]);
            let _ = SwimCodec::default().decode_member(&bytes[..]);
        }
    }
}
