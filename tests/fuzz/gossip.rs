//! Fuzzes gossip packets sent to a node with one peer.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use bytes::Bytes;
use perdure_kernel::Timestamp;
use perdure_membership::{
    Member, Services,
    gossip::{Gossip, Input, Output, PACKET_MAX},
};
use perdure_tests::fuzz::{Fuzz, escaped};

/// Maximum outputs that one packet may cause, directly or indirectly.
const OUTPUTS_MAX: usize = 1000;

const ADDRESSES: [&str; 2] = ["10.0.0.1:6933", "10.0.0.2:6933"];

/// Two connected nodes.
struct Pair {
    now: Timestamp,
    nodes: Vec<Gossip>,
    members: Vec<Arc<Member>>,
    /// Every packet that was sent.
    packets: Vec<Bytes>,
    outputs: usize,
}

impl Pair {
    /// Creates two nodes that know each other.
    fn new() -> Self {
        let member = |address: &str| Member {
            address: address.into(),
            generation: 1,
            services: Services::all(),
            public: address.into(),
        };
        let nodes = (1..).zip(ADDRESSES).map(|(seed, address)| Gossip::new("cluster".into(), member(address), seed));
        let mut pair = Self {
            now: Timestamp::from_nanos(1_700_000_000_000_000_000),
            nodes: nodes.collect(),
            members: ADDRESSES.map(|address| Arc::new(member(address))).into(),
            packets: Vec::new(),
            outputs: 0,
        };
        pair.tell(0, Input::Seeds(pair.members.clone()));
        pair.live(Duration::from_secs(5));
        assert!(pair.nodes.iter().all(|node| node.members().len() == 2), "{:?}", pair.nodes);
        pair
    }

    /// Feeds a node an input and delivers the resulting packets in both directions.
    fn tell(&mut self, node: usize, input: Input) {
        let (mut coming, mut out) = (VecDeque::from([(node, input)]), Vec::new());
        while let Some((node, input)) = coming.pop_front() {
            self.nodes[node].handle(self.now, input, &mut out);
            self.outputs += out.len();
            for output in out.drain(..) {
                if let Output::Send { to, packet } = output {
                    assert!(packet.len() <= PACKET_MAX, "a packet of {} bytes", packet.len());
                    self.packets.push(packet.clone());
                    let receiver = ADDRESSES.iter().position(|address| *address == &*to);
                    coming.extend(receiver.map(|node| (node, Input::Packet(packet))));
                }
            }
            assert!(self.outputs <= OUTPUTS_MAX, "they have no end of things to say");
        }
    }

    fn live(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some((wake, node)) =
            self.nodes.iter().enumerate().filter_map(|(node, gossip)| Some((gossip.next_wake()?, node))).min()
        {
            if wake > end {
                break;
            }
            self.now = self.now.max(wake);
            self.tell(node, Input::Tick);
        }
        self.now = end;
    }
}

#[test]
fn packets() {
    let mut said: Vec<String> = Pair::new().packets.iter().map(|packet| escaped(packet)).collect();
    said.sort();
    said.dedup();
    let fuzz = Fuzz {
        name: "packets",
        corpus: &format!("{}{}", include_str!("corpus/packets.txt"), said.join("\n")),
        words: &["pdg1", "\0\u{7}cluster", "\0\r10.0.0.2:6933", "\0\r10.0.0.1:6933", "\0\r10.0.0.3:6933"],
        message_at: None,
        steps: 3000,
    };
    fuzz.run(|input| {
        let mut pair = Pair::new();
        pair.outputs = 0;
        pair.tell(0, Input::Packet(input.to_vec().into()));
        let at_once = pair.outputs;
        pair.live(Duration::from_secs(2));
        format!("{} {}", "x".repeat(at_once.min(20)), "y".repeat(pair.nodes[0].members().len()))
    });
}
