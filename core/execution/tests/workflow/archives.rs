//! Closed runs are archived before they are deleted.

use std::time::Duration;

use perdure_kernel::{Namespace, NamespaceArchive};

use crate::kit::{Kit, make::*};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// A run that has closed in a namespace whose histories are archived.
fn closed() -> Kit {
    let archive = NamespaceArchive { uri: "file:///archive".into(), enabled: true };
    let namespace = Namespace { history_archive: archive, ..Namespace::new("namespace-id".into(), "namespace") };
    let mut kit = Kit::start_in(namespace, |_| {});
    kit.turn(vec![complete("done")]);
    kit
}

#[test]
fn a_run_is_archived_within_minutes_and_deleted_when_its_time_is_over() {
    let mut kit = closed();
    kit.pass(Duration::from_secs(300));
    assert_eq!((kit.archived, kit.deleted), (1, false));
    kit.pass(DAY + Duration::from_secs(1800));
    assert_eq!((kit.archived, kit.deleted), (1, true));
}

#[test]
fn an_unavailable_archive_delays_the_deletion() {
    let mut kit = closed();
    kit.archive_is_away = true;
    kit.pass(DAY * 3);
    assert!(!kit.deleted);
    // The backoff doubles up to half an hour.
    assert!((120..200).contains(&kit.archived), "{}", kit.archived);
    kit.archive_is_away = false;
    kit.pass(Duration::from_secs(40 * 60));
    assert!(kit.deleted);
}

#[test]
fn deleting_a_run_cancels_its_archival() {
    let mut kit = closed();
    kit.delete();
    assert!(kit.wake());
    assert_eq!((kit.archived, kit.deleted), (0, true));
}
