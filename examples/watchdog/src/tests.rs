//! The watchdog without a server.

#![allow(clippy::unwrap_used)]

use std::time::Duration;

use perdure_server::{Harness, WorkflowExecutionStatus::Failed};

use crate::watchdog::{Message, Watchdog};

fn fail(watchdog: &mut Harness<Watchdog>, ids: &[&str]) {
    for id in ids {
        watchdog.workflow("order", id, Failed).unwrap();
    }
}

#[test]
fn a_window_has_one_alert() {
    let mut watchdog = Harness::<Watchdog>::new("order");
    fail(&mut watchdog, &["a", "b", "c", "d", "e", "f"]);
    let [alert] = &watchdog.effects()[..] else { panic!("{:?}", watchdog.effects()) };
    assert_eq!((alert.kind, alert.name.as_str()), ("start_workflow", "alert"));
    assert_eq!(alert.input.to_string(), r#"["a","b","c"]"#);
    assert_eq!(watchdog.send(&Message::Count).unwrap(), 6);
}

#[test]
fn failures_in_different_windows_do_not_add_up() {
    let mut watchdog = Harness::<Watchdog>::new("order");
    fail(&mut watchdog, &["a", "b"]);
    watchdog.advance(Duration::from_secs(600)).unwrap();
    fail(&mut watchdog, &["c", "d"]);
    assert_eq!(watchdog.effects(), []);
    fail(&mut watchdog, &["e"]);
    assert_eq!(watchdog.effects()[0].input.to_string(), r#"["c","d","e"]"#);
}
