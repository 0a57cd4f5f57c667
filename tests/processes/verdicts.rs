//! The verdicts and JSON output of `perdure chaos` and `perdure simulate`, and `perdure chaos --check`.

use std::{fs, path::Path};

use serde_json::{Value, json};

use crate::{limited, loopback_cluster, program};

/// Runs the program in `folder`. Returns its exit code, stdout and stderr.
fn perdure(folder: &Path, arguments: &str) -> (i32, String, String) {
    let output = limited(&[program("PERDURE_BIN")]).args(arguments.split(' ')).current_dir(folder).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

fn has(list: &Value, name: &str) -> bool {
    list.as_array().unwrap().contains(&json!(name))
}

#[test]
#[ignore = "needs a built server"]
fn a_plan_is_checked_without_being_run() {
    let folder = tempfile::tempdir().unwrap();
    let (code, out, _) = perdure(folder.path(), "chaos --plan partition --check");
    assert_eq!((code, out.as_str()), (0, "partition: the plan is valid\n"));
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0, "a report was written");

    fs::write(folder.path().join("bad.yaml"), "nodes: 0\nworkers: 0\n").unwrap();
    let (code, out, error) = perdure(folder.path(), "chaos --plan bad.yaml --check -o json");
    let errors = ["line 1: nodes: takes 1 to 9", "line 2: workers: takes 1 to 64"];
    assert_eq!((code, serde_json::from_str::<Value>(&out).unwrap()), (2, json!({ "valid": false, "errors": errors })));
    assert!(errors.iter().all(|expected| error.contains(expected)), "{error}");
}

#[test]
#[ignore = "needs a built server"]
fn a_simulation_ends_with_a_verdict() {
    let folder = tempfile::tempdir().unwrap();
    let (_, text, _) = perdure(folder.path(), "simulate --seed 1 --faults calm");
    assert!(
        text.ends_with("everything_ends\nNo invariant was violated\n") && text.contains("tasks_are_given_once"),
        "{text}"
    );

    let (code, out, _) = perdure(folder.path(), "simulate --seed 1 -o json");
    let result: Value = serde_json::from_str(&out).unwrap();
    assert_eq!((code, &result["passed"], &result["seeds"]), (0, &json!(true), &json!(1)));
    assert!(has(&result["checked"], "old_leases_write_nothing") && !has(&result["checked"], "tasks_are_given_once"));
}

#[test]
#[ignore = "needs a built server"]
fn a_chaos_run_reports_the_impact_of_a_fault() {
    let _exclusive = loopback_cluster();
    let folder = tempfile::tempdir().unwrap();
    let plan = "{database: file, nodes: 1, lasts: 6s, workflows: 30, faults: [{at: 1s, do: kill, lasts: 3s}]}";
    fs::write(folder.path().join("plan.yaml"), plan).unwrap();
    let (code, out, progress) = perdure(folder.path(), "chaos --plan plan.yaml -o json");
    assert_eq!(code, 0, "{out}{progress}");
    let result: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(result["verdict"], "No invariant was violated");
    assert!(has(&result["checked"], "timers_are_not_late") && !has(&result["checked"], "old_leases_write_nothing"));
    let fault = &result["faults"][0];
    assert!(fault["failedCalls"].as_u64().unwrap() > 0, "{out}");
    assert!(fault["longestOutageSeconds"].as_f64().unwrap() > 2.0, "{out}");
}
