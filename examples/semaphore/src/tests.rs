//! The semaphore without a server, and in simulated clusters.

#![allow(clippy::unwrap_used)]

use std::time::Duration;

use perdure_server::{Harness, simulate};

use crate::semaphore::{Message, Semaphore};

fn acquire(holder: &str, seconds: u32) -> Message {
    Message::Acquire { holder: holder.to_owned(), seconds }
}

#[test]
fn an_expired_lease_goes_to_the_next_in_line() {
    let mut printer = Harness::<Semaphore>::new("printer");
    assert_eq!(printer.send(&acquire("a", 60)).unwrap(), ["a"]);
    assert_eq!(printer.send(&acquire("b", 60)).unwrap(), ["a"]);
    printer.advance(Duration::from_secs(60)).unwrap();
    assert_eq!(printer.send(&Message::Holders).unwrap(), ["b"]);
    assert_eq!(printer.effects()[0].target, "b");
}

#[test]
fn leases_expire_under_faults() {
    let scenario = async |cluster: simulate::ActorClient| {
        for holder in ["a", "b", "c"] {
            cluster.send::<Semaphore>("printer", &acquire(holder, 30)).await?;
        }
        while !cluster.send::<Semaphore>("printer", &Message::Holders).await?.is_empty() {
            cluster.sleep(Duration::from_secs(10)).await;
        }
        Ok(())
    };
    simulate::actor::<Semaphore>(2, scenario).unwrap();
}

#[test]
fn a_renewed_lease_outlives_its_first_term() {
    let mut printer = Harness::<Semaphore>::new("printer");
    printer.send(&acquire("a", 60)).unwrap();
    printer.advance(Duration::from_secs(50)).unwrap();
    printer.send(&acquire("a", 60)).unwrap();
    printer.advance(Duration::from_secs(59)).unwrap();
    assert_eq!(printer.send(&Message::Holders).unwrap(), ["a"]);
    printer.advance(Duration::from_secs(1)).unwrap();
    assert!(printer.send(&Message::Holders).unwrap().is_empty());
}

#[test]
fn permits_go_to_those_who_wait_in_order() {
    let mut printer = Harness::<Semaphore>::new("printer");
    for holder in ["d", "c", "b", "b", "a"] {
        printer.send(&acquire(holder, 60)).unwrap();
    }
    printer.send(&Message::Release { holder: "c".to_owned() }).unwrap();
    assert_eq!(printer.send(&Message::Permits(2)).unwrap(), ["b", "d"]);
    assert_eq!(printer.send(&Message::Release { holder: "b".to_owned() }).unwrap(), ["a", "d"]);
}

#[test]
fn a_scenario_that_fails_names_its_seed() {
    let error = simulate::actor::<Semaphore>(1, async |_| Err("too many holders".to_owned())).unwrap_err();
    assert!(error.starts_with("seed 1") && error.contains("too many holders"), "{error}");
}

/// The manual's `rust` blocks come from `tests/extending`, and its `rs` blocks from the examples.
#[test]
fn the_manual_shows_the_examples_as_they_are() {
    let sources = [
        include_str!("main.rs"),
        include_str!("semaphore.rs"),
        include_str!("tests.rs"),
        include_str!("../../watchdog/src/watchdog.rs"),
    ];
    let blocks = include_str!("../../../docs/extending.md").split("```rs\n").skip(1);
    let blocks: Vec<&str> = blocks.filter_map(|rest| rest.split("```").next()).collect();
    assert!(!blocks.is_empty());
    for block in blocks {
        assert!(sources.iter().any(|source| source.contains(block)), "not in the examples:\n{block}");
    }
}
