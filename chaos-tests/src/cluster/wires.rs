//! A user-space relay between hosts. Each host's network device encapsulates its packets in VXLAN and sends them here,
//! where each packet is forwarded, delayed or dropped. Network faults therefore need no optional kernel module.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
    io,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use perdure_kernel::{Random, random::SplitMix};

/// The port of VXLAN.
pub(super) const PORT: u16 = 4789;

/// The largest datagram.
const DATAGRAM_MAX: usize = 65_535;

/// Length of the VXLAN header.
const WRAPPING: usize = 8;

/// The most delayed packets in flight. Further ones are dropped, as on a congested link.
const IN_FLIGHT_MAX: usize = 50_000;

/// How often the relay thread checks for shutdown.
const LOOKS_UP: Duration = Duration::from_millis(100);

/// A fault on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkFault {
    /// Every packet is dropped.
    Lost,
    /// This percentage of packets is dropped.
    LostAtTimes(u8),
    /// Packets are delayed.
    Late(Duration),
}

/// A directed link between two hosts, by host number.
pub(super) type DirectedLink = (u8, u8);

/// The faults in effect, in the order of injection.
type LinkFaults = Arc<Mutex<BTreeMap<u64, (Vec<DirectedLink>, LinkFault)>>>;

/// The links between all hosts.
pub(super) struct Wires {
    link_faults: LinkFaults,
    next: std::cell::Cell<u64>,
    needed: Arc<AtomicBool>,
}

/// Reverts a fault when dropped.
pub(super) struct LinkFaultGuard {
    link_faults: LinkFaults,
    id: u64,
}

impl Wires {
    /// Starts the relay at `home`. `hosts` has the address at which each host receives packets.
    pub(super) fn new(home: SocketAddrV4, hosts: BTreeMap<u8, SocketAddrV4>, seed: u64) -> io::Result<Self> {
        let socket = UdpSocket::bind(home)?;
        socket.set_read_timeout(Some(LOOKS_UP))?;
        let (link_faults, needed) = (LinkFaults::default(), Arc::new(AtomicBool::new(true)));
        let relay = Relay {
            socket,
            hosts,
            link_faults: Arc::clone(&link_faults),
            random: SplitMix::new(seed),
            late: BinaryHeap::new(),
            count: 0,
        };
        let keeps_running = Arc::clone(&needed);
        thread::Builder::new().name("wires".to_owned()).spawn(move || relay.carry(&keeps_running))?;
        Ok(Self { link_faults, next: std::cell::Cell::new(0), needed })
    }

    /// Injects a fault on these links until the guard is dropped.
    pub(super) fn inject(&self, links: Vec<DirectedLink>, link_fault: LinkFault) -> LinkFaultGuard {
        let id = self.next.replace(self.next.get() + 1);
        lock(&self.link_faults).insert(id, (links, link_fault));
        LinkFaultGuard { link_faults: Arc::clone(&self.link_faults), id }
    }
}

impl Drop for Wires {
    fn drop(&mut self) {
        self.needed.store(false, Ordering::Relaxed);
    }
}

impl Drop for LinkFaultGuard {
    fn drop(&mut self) {
        lock(&self.link_faults).remove(&self.id);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // The data is consistent after every step, so poisoning can be ignored.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A delayed packet, ordered by due time and then by arrival.
type DelayedPacket = Reverse<(Instant, u64, u8, Vec<u8>)>;

/// The relay thread.
struct Relay {
    socket: UdpSocket,
    /// Addresses by host number.
    hosts: BTreeMap<u8, SocketAddrV4>,
    link_faults: LinkFaults,
    random: SplitMix,
    late: BinaryHeap<DelayedPacket>,
    count: u64,
}

impl Relay {
    fn carry(mut self, needed: &AtomicBool) {
        let mut buffer = vec![0; DATAGRAM_MAX];
        while needed.load(Ordering::Relaxed) {
            let wait = self.deliver().map_or(LOOKS_UP, |wait| wait.min(LOOKS_UP));
            // The socket rejects a zero timeout.
            let _ = self.socket.set_read_timeout(Some(wait.max(Duration::from_micros(100))));
            if let Ok((length, SocketAddr::V4(from))) = self.socket.recv_from(&mut buffer) {
                self.take(&mut buffer[..length], *from.ip());
            }
        }
    }

    /// Sends the packets that are due. Returns the time until the next one is.
    fn deliver(&mut self) -> Option<Duration> {
        while let Some(Reverse((due, ..))) = self.late.peek() {
            let wait = due.saturating_duration_since(Instant::now());
            if !wait.is_zero() {
                return Some(wait);
            }
            if let Some(Reverse((_, _, to, packet))) = self.late.pop() {
                self.send(to, &packet);
            }
        }
        None
    }

    fn take(&mut self, packet: &mut [u8], from: Ipv4Addr) {
        let mut hosts = self.hosts.iter();
        let Some((&from, _)) = hosts.find(|(_, address)| *address.ip() == from) else { return };
        let Some(frame) = packet.get_mut(WRAPPING..).filter(|frame| frame.len() >= ETHERNET) else { return };
        sum(frame);
        // The last byte of a host's MAC address is its number. Broadcasts go to all other hosts.
        let (everybody, number) = (frame[0] & 1 == 1, frame[5]);
        let others: Vec<u8> =
            self.hosts.keys().copied().filter(|to| *to != from && (everybody || *to == number)).collect();
        for to in others {
            match self.link_fault((from, to)) {
                None => {}
                Some(Duration::ZERO) => self.send(to, packet),
                Some(_) if self.late.len() >= IN_FLIGHT_MAX => {}
                Some(delay) => {
                    self.count += 1;
                    self.late.push(Reverse((Instant::now() + delay, self.count, to, packet.to_vec())));
                }
            }
        }
    }

    /// The delay of a packet on this link, or `None` if it is dropped.
    fn link_fault(&mut self, link: DirectedLink) -> Option<Duration> {
        let mut late = Duration::ZERO;
        for (_, link_fault) in lock(&self.link_faults).values().filter(|(links, _)| links.contains(&link)) {
            match link_fault {
                LinkFault::Lost => return None,
                LinkFault::LostAtTimes(percent) if self.random.below(100) < u64::from(*percent) => return None,
                LinkFault::LostAtTimes(_) => {}
                LinkFault::Late(by) => late += *by,
            }
        }
        Some(late)
    }

    fn send(&self, to: u8, packet: &[u8]) {
        if let Some(address) = self.hosts.get(&to) {
            // If the send fails, the packet is lost.
            let _ = self.socket.send_to(packet, address);
        }
    }
}

/// Length of an Ethernet header.
const ETHERNET: usize = 14;

/// Fills in the TCP checksum. The kernel offloads it to the network card, and there is none here.
fn sum(frame: &mut [u8]) {
    const IPV4: [u8; 2] = [8, 0];
    const TCP: u8 = 6;
    /// Offset of the checksum in the TCP header.
    const SUM: usize = 16;
    let (ethernet, packet) = frame.split_at_mut(ETHERNET);
    if ethernet[12..] != IPV4 || packet.len() < 20 || packet[9] != TCP {
        return;
    }
    let (header, length) = (usize::from(packet[0] & 15) * 4, usize::from(u16::from_be_bytes([packet[2], packet[3]])));
    let addresses = words(&packet[12..20]);
    let Some(segment) = packet.get_mut(header..length).filter(|segment| segment.len() >= SUM + 2) else { return };
    segment[SUM..SUM + 2].fill(0);
    let mut sum = addresses + u64::from(TCP) + segment.len() as u64 + words(segment);
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    let sum = !u16::try_from(sum).unwrap_or(0);
    segment[SUM..SUM + 2].copy_from_slice(&sum.to_be_bytes());
}

/// The sum of all 16-bit words; a last odd byte counts as the higher half of one.
fn words(bytes: &[u8]) -> u64 {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let last = rest.first().map_or(0, |byte| u64::from(*byte) << 8);
    pairs.iter().map(|pair| u64::from(u16::from_be_bytes(*pair))).sum::<u64>() + last
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Two hosts and the relay, each on its own loopback address.
    fn wired() -> (Wires, UdpSocket, UdpSocket) {
        let [one, two, free] = [1, 2, 3].map(|last| UdpSocket::bind((Ipv4Addr::new(127, 83, 99, last), 0)).unwrap());
        let address = |socket: &UdpSocket| match socket.local_addr().unwrap() {
            SocketAddr::V4(address) => address,
            SocketAddr::V6(address) => panic!("{address}"),
        };
        let home = address(&free);
        drop(free);
        let wires = Wires::new(home, BTreeMap::from([(1, address(&one)), (2, address(&two))]), 1).unwrap();
        for socket in [&one, &two] {
            socket.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
            socket.connect(home).unwrap();
        }
        (wires, one, two)
    }

    fn packet(to: u8, text: &[u8]) -> Vec<u8> {
        [&[0; WRAPPING + 5], [to].as_slice(), &[0; 8], text].concat()
    }

    fn received(socket: &UdpSocket) -> Vec<u8> {
        let mut buffer = [0; 200];
        let length = socket.recv(&mut buffer).unwrap();
        buffer[WRAPPING + ETHERNET..length].to_vec()
    }

    #[test]
    fn faults_delay_or_drop_packets() {
        let (wires, one, two) = wired();
        let lost = wires.inject(vec![(1, 2)], LinkFault::Lost);
        one.send(&packet(2, b"lost")).unwrap();
        two.send(&packet(1, b"the other way")).unwrap();
        assert_eq!(received(&one), b"the other way");
        drop(lost);
        let late = wires.inject(vec![(1, 2)], LinkFault::Late(Duration::from_millis(50)));
        let began = Instant::now();
        one.send(&packet(2, b"late")).unwrap();
        one.send(&packet(2, b"later")).unwrap();
        assert_eq!(received(&two), b"late");
        assert_eq!(received(&two), b"later");
        assert!(began.elapsed() >= Duration::from_millis(50));
        drop(late);
        one.send(&packet(0xff, b"to nobody")).unwrap();
        one.send(&packet(2, b"now")).unwrap();
        assert_eq!(received(&two), b"now");
    }

    #[test]
    fn tcp_checksums_are_filled_in() {
        // From 10.0.0.1 to 10.0.0.2: a header alone, and one with an odd number of bytes behind it.
        for (text, expected) in [(b"".as_slice(), 0x9bdf_u16), (b"abc", 0xd779)] {
            let length = u8::try_from(40 + text.len()).unwrap();
            let ip = [0x45, 0, 0, length, 0, 0, 0, 0, 64, 6, 0, 0, 10, 0, 0, 1, 10, 0, 0, 2];
            let tcp = [0, 1, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0x50, 0, 0, 0, 0xaa, 0xaa, 0, 0];
            let mut frame = [[0; 12].as_slice(), &[8, 0], &ip, &tcp, text].concat();
            sum(&mut frame);
            let sum = u16::from_be_bytes([frame[50], frame[51]]);
            // Verify as a receiver does: with the checksum, the ones' complement sum is all ones.
            let whole = words(&frame[26..34]) + 6 + (20 + text.len()) as u64 + words(&frame[34..]);
            assert_eq!((whole & 0xffff) + (whole >> 16), 0xffff, "{sum:x}");
            assert_eq!(sum, expected);
        }
    }
}
