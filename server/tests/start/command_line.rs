//! Help pages, global flags, aliases and the commands that only print.

use perdure_config::served::SERVED;
use perdure_server::cli::{Command, parse};
use serde_json::Value;

fn run(line: &str) -> Result<Command, String> {
    parse(["perdure"].into_iter().chain(line.split_whitespace())).map_err(|error| error.to_string())
}

fn printed(line: &str) -> String {
    match run(line) {
        Ok(Command::Print(text)) => text,
        other => panic!("{line}: {other:?}"),
    }
}

#[test]
fn global_flags_are_listed_only_where_they_work() {
    for (line, output, logging) in [
        ("", false, false),
        ("start", false, true),
        ("server start-dev", false, true),
        ("db migrate", false, false),
        ("db check", true, false),
        ("config check", true, false),
        ("describe node", true, false),
        ("chaos", true, true),
    ] {
        let help = printed(&format!("{line} --help"));
        assert_eq!((help.contains("-o, --output"), help.contains("--log-level <")), (output, logging), "{help}");
    }
    let help = printed("start --help");
    let logging = help.split_once("Logging:\n").unwrap().1.split_once("Examples:").unwrap().0;
    assert!(logging.lines().count() <= 6, "{logging}");
    run("db migrate -f a.db -o json --log-level info").unwrap();
}

#[test]
fn the_output_flag_works_before_and_after_the_command() {
    for name in ["chaos --plan p", "version", "config keys", "describe node", "db check -f a.db"] {
        let json = run(&format!("{name} -o json")).unwrap();
        assert_eq!(json, run(&format!("-o json {name}")).unwrap(), "{name}");
        assert_ne!(json, run(name).unwrap(), "{name}");
    }
    // Their options are released structs, which have no field for the format.
    for name in ["simulate", "config check a.yaml"] {
        let wants_json = |line: String| perdure_server::cli::wants_json(format!("perdure {line}").split(' '));
        assert!(wants_json(format!("{name} -o json")) && wants_json(format!("-o json {name}")), "{name}");
        assert!(!wants_json(name.to_owned()), "{name}");
    }
    assert!(run("config check a.yaml -o yaml").unwrap_err().contains("takes text or json"));
}

#[test]
fn version_is_also_a_command() {
    assert_eq!(printed("version"), printed("--version"));
}

#[test]
fn commands_of_temporal_point_to_it() {
    for (line, expected) in [
        ("workflow list --address h:1", "run: temporal workflow --help"),
        ("-o json task-queue describe", "run: temporal task-queue --help"),
        ("config get", "run: temporal config get --help"),
        ("db get", "unrecognized subcommand 'get'"),
    ] {
        let error = run(line).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_address_may_be_a_url() {
    for name in ["describe node", "db check"] {
        let with = |address: &str| run(&format!("{name} --address {address}"));
        assert_eq!(with("http://h:1").unwrap(), with("h:1").unwrap());
        assert_eq!(with("HTTPS://[::1]:1/").unwrap(), with("[::1]:1 --tls").unwrap());
        assert_eq!(with("http://h:1 --tls").unwrap(), with("h:1 --tls").unwrap());
        for bad in ["ftp://h:1", "http://h", "http://:1", "http://h:1/path", "https://me:secret@h:1"] {
            let error = with(bad).unwrap_err();
            assert!(error.contains("it takes HOST:PORT") && !error.contains("secret"), "{error}");
        }
    }
}

#[test]
fn released_flag_names_are_aliases() {
    for (line, standard, released) in [
        ("db check -f a.db", "--skip-histories", "--without-histories"),
        ("db create --config-file a.yaml", "--replication-factor dc=3", "--replicas dc=3"),
        ("tls check --config-file a.yaml", "--address https://h:1", "--connect h:1"),
    ] {
        assert_eq!(run(&format!("{line} {standard}")).unwrap(), run(&format!("{line} {released}")).unwrap());
    }
}

#[test]
fn every_key_is_listed_with_its_own_default() {
    let keys: Vec<Value> = serde_json::from_str(&printed("config keys -o json")).unwrap();
    assert_eq!(keys.len(), SERVED.len());
    let find = |name: &str| keys.iter().find(|key| key["key"] == name).unwrap();
    assert_eq!(find("matching.numTaskqueueReadPartitions")["default"], 4);
    assert_eq!(find("matching.numTaskqueueReadPartitions")["scope"], "task queue");
    assert_eq!(find("history.longPollExpirationInterval")["default"], "20s");
    assert!(printed("config keys").contains("\nlimit.maxIDLength (default: 1000; scope: global)\n    "));
}
