//! Validation of the task queue names that a workflow uses.

use perdure_kernel::Limits;

use perdure_kernel::ids::PARTITION_PREFIX;

/// The prefix of the queues that internal per-namespace workers poll.
const PER_NAMESPACE_PREFIX: &str = "temporal-sys-per-ns-";
/// Another internal per-namespace queue.
const WORKER_CONTROLLER: &str = "temporal-sys-worker-controller-per-ns-tq";

/// The validation error for a queue name, if any. `parent` is the calling workflow's queue: only a workflow on an
/// internal queue may use internal queues.
pub(crate) fn validation_error(name: &str, parent: &str, limits: &Limits) -> Option<String> {
    let internal = |name: &str| name.starts_with(PER_NAMESPACE_PREFIX) || name == WORKER_CONTROLLER;
    if name.is_empty() {
        Some("missing task queue name".to_owned())
    } else if name.len() > limits.id_length_max {
        Some("taskQueue length exceeds limit".to_owned())
    } else if name.starts_with(PARTITION_PREFIX) {
        Some(format!("task queue name cannot start with reserved prefix {PARTITION_PREFIX}"))
    } else if internal(name) && !internal(parent) {
        Some(format!("cannot use internal per-namespace task queue:{name} (in parent component task queue: {parent})"))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names() {
        let limits = Limits::default();
        let internal = |name: &str| {
            Some(format!(
                "cannot use internal per-namespace task queue:{name} (in parent component task queue: orders)"
            ))
        };
        for (name, expected) in [
            ("orders", None),
            ("", Some("missing task queue name".to_owned())),
            (&*"x".repeat(1001), Some("taskQueue length exceeds limit".to_owned())),
            ("/_sys/x/1", Some("task queue name cannot start with reserved prefix /_sys/".to_owned())),
            ("temporal-sys-per-ns-tq", internal("temporal-sys-per-ns-tq")),
            (WORKER_CONTROLLER, internal(WORKER_CONTROLLER)),
        ] {
            assert_eq!(validation_error(name, "orders", &limits), expected, "{name}");
        }
        assert_eq!(validation_error(WORKER_CONTROLLER, "temporal-sys-per-ns-tq", &limits), None);
    }
}
