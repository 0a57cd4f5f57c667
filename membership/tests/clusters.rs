//! Discrete-event simulation of whole clusters, with delayed and lost packets and crashes. The seed determines the run.

#![allow(clippy::unwrap_used, missing_docs)]

mod world;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use perdure_membership::gossip::{Input, Refusal};
use world::{World, address};

const fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

#[test]
fn nodes_that_start_together_find_each_other() {
    for (nodes, loss) in [(3, 0), (3, 10), (10, 10), (30, 0), (30, 10)] {
        let mut world = World::new(nodes, loss);
        for node in 0..nodes {
            world.start(node);
            world.run(millis(20));
        }
        let took = world.until(secs(30), World::agrees);
        // After a lost packet, discovery may have to wait for a table read.
        let limit = if loss == 0 { secs(1) } else { secs(11) };
        assert!(took <= limit, "{nodes} nodes, {loss} % lost: {took:?}");
    }
}

#[test]
fn nobody_dies_of_lost_packets() {
    let mut world = World::settled(30, 5);
    let changes = world.changes;
    world.run(secs(300));
    assert_eq!(world.changes, changes, "members changed though nothing happened");
}

#[test]
fn a_silent_death_is_noticed_in_about_six_seconds() {
    for nodes in [3, 10, 30] {
        let mut sum = Duration::ZERO;
        for seed in 0..20 {
            let mut world = World::settled_by(seed, nodes, 2);
            world.vanish(1);
            let took = world.until(secs(20), World::agrees);
            assert!(took <= secs(12), "{nodes} nodes, run {seed}: {took:?}");
            sum += took;
        }
        assert!(sum / 20 <= millis(6_500), "{nodes} nodes: {:?} on average", sum / 20);
    }
}

#[test]
fn a_death_that_breaks_connections_is_noticed_in_a_second_or_two() {
    for nodes in [2, 3, 30] {
        let mut world = World::settled(nodes, 5);
        world.kill(0);
        let took = world.until(secs(20), World::agrees);
        assert!(took <= secs(2), "{nodes} nodes: {took:?}");
    }
}

#[test]
fn a_broken_connection_alone_kills_nobody() {
    let mut world = World::settled(5, 0);
    let changes = world.changes;
    world.cut_link(0, 1);
    for _ in 0..20 {
        world.tell(0, Input::ConnectionBroken(address(1)));
        world.tell(1, Input::ConnectionBroken(address(0)));
        world.run(secs(3));
    }
    assert_eq!(world.changes, changes, "others could reach both");
}

/// The node can send but not receive, as with a firewall or an address on another network.
#[test]
fn one_that_cannot_be_reached_stays_out() {
    let mut world = World::settled(3, 0);
    let changes = world.changes;
    world.cut_way(0, 3);
    world.cut_way(1, 3);
    world.cut_way(2, 3);
    world.start(3);
    world.run(secs(120));
    assert_eq!(world.changes, changes);
    for node in 0..3 {
        assert_eq!(world.refusals(node), [Refusal::OutOfReach { address: address(3) }], "told once");
    }
}

#[test]
fn a_leaving_node_is_removed_at_once_and_still_gets_updates() {
    for nodes in [3, 30] {
        let mut world = World::settled(nodes, 0);
        world.leave(2);
        let took = world.until(secs(5), World::agrees);
        assert!(took <= millis(110), "{nodes} nodes, the latest packets included: {took:?}");
        world.start(nodes);
        world.until(secs(5), World::agrees);
        world.run(secs(60));
        assert!(world.agrees(), "one that leaves hears of others and stays out");

        world.stop(2);
        world.run(millis(200));
        let before = world.sent_to(2);
        world.run(secs(120));
        assert_eq!(world.sent_to(2), before, "nothing is sent to one that has stopped");
    }
}

#[test]
fn the_dead_are_forgotten_and_left_alone() {
    let mut world = World::settled(5, 0);
    world.vanish(3);
    world.until(secs(20), World::agrees);
    world.run(secs(40));
    let before = world.sent_to(3);
    world.run(secs(600));
    assert_eq!(world.sent_to(3), before);
}

#[test]
fn a_partition_heals() {
    for (nodes, parted) in [(2, 30), (4, 30), (4, 600), (30, 30), (30, 600)] {
        let mut world = World::settled(nodes, 2);
        let half: BTreeSet<Arc<str>> = (0..nodes / 2).map(address).collect();
        world.part(half);
        world.run(secs(parted));
        assert!(world.agrees_within_parts(), "{nodes} nodes, parted for {parted} s");
        world.heal();
        let took = world.until(secs(60), World::agrees);
        // After a lost packet, discovery may have to wait for another table read.
        assert!(took <= secs(25), "{nodes} nodes, parted for {parted} s: {took:?}");
        let changes = world.changes;
        world.run(secs(120));
        assert_eq!(world.changes, changes, "peace after the reunion of {nodes}");
    }
}

#[test]
fn one_that_was_cut_off_comes_back() {
    let mut world = World::settled(5, 0);
    world.part([address(4)].into());
    world.run(secs(20));
    assert_eq!(world.members(4), [address(4)]);
    world.heal();
    let took = world.until(secs(60), World::agrees);
    assert!(took <= secs(11), "{took:?}");
}

/// This matters because a node releases its task queues on each rejoin.
#[test]
fn repeated_death_notices_cause_one_rejoin() {
    for seed in 0..20 {
        let mut world = World::settled_by(seed, 3, 0);
        world.part([address(2)].into());
        world.run(secs(20));
        world.heal();
        world.run(secs(120));
        assert!(world.agrees());
        assert!((1..=3).contains(&world.returns), "seed {seed}: {} returns of three nodes", world.returns);
    }
}

#[test]
fn mutual_death_notices_do_not_loop() {
    for seed in 0..5 {
        let mut world = World::settled_by(seed, 2, 0);
        // Each time the node is declared dead its rejoin backoff grows, eventually to seconds.
        for _ in 0..8 {
            world.part([address(1)].into());
            world.run(secs(15));
            world.heal();
            let before = world.sent;
            world.until(secs(60), World::agrees);
            assert!(world.sent - before < 100, "seed {seed}: {} packets", world.sent - before);
        }
    }
}

#[test]
fn a_restart_at_the_same_address_replaces_the_one_before() {
    for wait in [0, 3, 30, 90] {
        let mut world = World::settled(5, 0);
        world.vanish(1);
        world.run(secs(wait));
        world.start(1);
        let took = world.until(secs(30), World::agrees);
        assert!(took <= secs(1), "after {wait} s: {took:?}");
        world.run(secs(120));
        assert!(world.agrees(), "the newer one stays");
    }
}

/// The node's clock was set back, or another process has its address. It stays out while the newer generation is
/// remembered, and does not flood its peers meanwhile.
#[test]
fn an_older_generation_waits_without_flooding() {
    let mut world = World::settled(5, 0);
    world.vanish(1);
    world.start_older(1);
    let before = world.sent;
    let took = world.until(secs(300), World::agrees);
    let packets = (world.sent - before) / took.as_secs();
    assert!(packets < 60, "{packets} packets a second for {took:?}");
}

#[test]
fn clusters_on_one_network_do_not_merge() {
    let mut world = World::new(6, 0);
    for node in 0..6 {
        world.start_in(node, if node < 3 { "one" } else { "two" });
    }
    world.mix_seeds();
    world.run(secs(300));
    for node in 0..6 {
        let own: Vec<_> = if node < 3 { 0..3 } else { 3..6 }.map(address).collect();
        assert_eq!(world.members(node), own);
        let told = world.refusals(node);
        let of = if node < 3 { "two" } else { "one" };
        let strangers = if node < 3 { 3..6 } else { 0..3 };
        let expected: Vec<_> =
            strangers.map(|other| Refusal::OtherCluster { address: address(other), cluster: of.into() }).collect();
        assert_eq!(told, expected, "each is told of once");
    }
}

#[test]
fn a_paused_process_declares_no_peer_dead() {
    let mut world = World::settled(5, 0);
    world.freeze(2, secs(60));
    world.run(secs(59));
    assert_eq!(world.members(0).len(), 4, "the others have gone on without it");
    world.run(secs(1));
    let frozen = world.members(2).len();
    world.run(millis(500));
    assert_eq!((frozen, world.members(2).len()), (5, 5), "it does not take them for dead");
    let took = world.until(secs(30), World::agrees);
    assert!(took <= secs(11), "{took:?}");
}
