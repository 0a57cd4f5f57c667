#![allow(clippy::unwrap_used)]

use perdure_config::Value;

use super::*;
use crate::{
    ConfigSource,
    operator::flags::{CheckOptions, CheckTarget, DatabaseSource, MigrateOptions, Server},
};

fn start_dev(flags: &[&str]) -> Result<StartDevOptions, String> {
    let arguments = ["perdure", "server", "start-dev"].iter().chain(flags);
    match parse(arguments).map_err(|error| error.to_string())? {
        Command::StartDev(options) => Ok(*options),
        Command::SkipTime(options, _) => Err(format!("{options:?}")),
        Command::ConfigCheck(options) => Err(format!("{options:?}")),
        Command::Print(text) => Err(text),
        Command::Operate(command) => Err(format!("{command:?}")),
        Command::Start(options) => Err(format!("{options:?}")),
        Command::Simulate(options, _) => Err(format!("{options:?}")),
        Command::Chaos(options, _) => Err(format!("{options:?}")),
    }
}

#[test]
fn the_command_definition_is_sound() {
    command().debug_assert();
}

#[test]
fn a_profile_names_the_faults_of_a_simulation() {
    let simulate = |flag, faults| parse(["perdure", "simulate", flag, faults]).map_err(|error| error.to_string());
    assert_eq!(simulate("--profile", "partitions").unwrap(), simulate("--faults", "partitions").unwrap());
    assert!(simulate("--profile", "storms").unwrap_err().contains("it takes all, calm, crashes"));
}

#[test]
fn without_flags_the_defaults_apply() {
    assert_eq!(start_dev(&[]).unwrap(), StartDevOptions::default());
}

#[test]
fn every_flag_of_the_official_command_is_accepted() {
    let options = start_dev(&[
        "--db-filename",
        "a.db",
        "--dynamic-config-value",
        "limit.maxIDLength=5",
        "--dynamic-config-value",
        "frontend.enableServerVersionCheck=false",
        "--headless",
        "--http-port",
        "1",
        "--ip",
        "0.0.0.0",
        "--log-config",
        "--log-format",
        "pretty",
        "--log-level",
        "warn",
        "--metrics-port",
        "9090",
        "--namespace",
        "a",
        "-n",
        "b",
        "--port",
        "7000",
        "--search-attribute",
        "Customer=Keyword",
        "--search-attribute",
        "Amount=double",
        "--sqlite-pragma",
        "journal_mode=wal",
        "--sqlite-pragma",
        "synchronous=1",
        "--ui-asset-path",
        "p",
        "--ui-codec-endpoint",
        "http://c",
        "--ui-disable-news-fetch",
        "--ui-ip",
        "127.0.0.1",
        "--ui-port",
        "8000",
        "--ui-public-path",
        "/ui",
    ])
    .unwrap();
    assert_eq!(
        options,
        StartDevOptions {
            frontend: "0.0.0.0:7000".parse().unwrap(),
            namespaces: ["default", "a", "b"].map(str::to_owned).to_vec(),
            database: Some("a.db".into()),
            sqlite_pragmas: vec![
                ("journal_mode".to_owned(), "wal".to_owned()),
                ("synchronous".to_owned(), "1".to_owned())
            ],
            search_attributes: vec![
                ("Amount".to_owned(), IndexedValueType::Double),
                ("Customer".to_owned(), IndexedValueType::Keyword)
            ],
            dynamic_config: DynamicConfigOptions {
                file: None,
                values: vec![
                    Assignment { key: "limit.maxIDLength".to_owned(), value: Value::Int(5) },
                    Assignment { key: "frontend.enableServerVersionCheck".to_owned(), value: Value::Bool(false) },
                ],
            },
            metrics: "0.0.0.0:9090".parse().unwrap(),
            log: LogOptions { level: LogLevel::Warn, format: LogFormat::Pretty },
            print_config: true,
            without_effect: vec!["--ui-public-path", "--ui-asset-path", "--ui-disable-news-fetch",],
        }
    );
}

#[test]
fn flags_of_the_sdks_are_accepted() {
    for flags in [
        // The core that the Python, TypeScript, .NET and Ruby SDKs share.
        "--port 7000 --namespace default --ip 127.0.0.1 --log-format pretty --log-level warn \
         --dynamic-config-value frontend.enableServerVersionCheck=false \
         --dynamic-config-value frontend.enableUpdateWorkflowExecution=true \
         --dynamic-config-value frontend.enableUpdateWorkflowExecutionAsyncAccepted=true --headless",
        // The Go SDK.
        "--ip 127.0.0.1 --port 7000 --namespace default \
         --dynamic-config-value frontend.enableServerVersionCheck=false --log-level error --log-format json --headless",
        // Forms that wrappers use.
        "--headless=true --port=7000 -p7000 -ndefault --dynamic-config-value=frontend.namespaceRPS=5800",
        "--color never --output json -o text --env default --command-timeout 0",
    ] {
        let flags: Vec<&str> = flags.split_whitespace().collect();
        start_dev(&flags).unwrap();
    }
}

#[test]
fn a_flag_given_again_replaces_the_former() {
    let options = start_dev(&[
        "--port",
        "1",
        "--port",
        "2",
        "--log-level",
        "debug",
        "--log-level",
        "NEVER",
        "--headless",
        "--headless=false",
    ]);
    let options = options.unwrap();
    assert_eq!(options.frontend.port(), 2);
    assert_eq!(options.log.level, LogLevel::Never);
}

#[test]
fn global_flags_may_stand_before_the_command() {
    let command = parse(["perdure", "--log-level", "info", "server", "--log-format", "json", "start-dev"]).unwrap();
    let Command::StartDev(options) = command else { panic!("{command:?}") };
    assert_eq!(options.log, LogOptions { level: LogLevel::Info, format: LogFormat::Json });
}

#[test]
fn addresses() {
    for (text, address) in [
        ("localhost", "127.0.0.1:7233"),
        ("127.0.0.2", "127.0.0.2:7233"),
        ("::1", "[::1]:7233"),
        ("[::1]", "[::1]:7233"),
        ("::", "[::]:7233"),
    ] {
        assert_eq!(start_dev(&["--ip", text]).unwrap().frontend, address.parse().unwrap(), "{text}");
    }
}

#[test]
fn the_console_is_where_temporals_is_unless_there_is_none() {
    let ports = |flags: &str| dev_ports(["perdure", "server", "start-dev"].into_iter().chain(flags.split_whitespace()));
    for (flags, address) in [
        ("", "127.0.0.1:8233"),
        ("--port 7000 --ip 10.0.0.1", "10.0.0.1:8000"),
        ("--port 7000 --ui-port 1 --ui-ip ::1", "[::1]:1"),
        ("--port 0", "127.0.0.1:0"),
        ("--port 65000", "127.0.0.1:0"),
        ("--headless=false --time-skipping", "127.0.0.1:8233"),
    ] {
        assert_eq!(ports(flags).console, Some(address.parse().unwrap()), "{flags}");
    }
    assert_eq!(ports("--headless --ui-port 1").console, None);
    assert_eq!(ports("--ui-codec-endpoint http://c").codec.as_deref(), Some("http://c"));
    assert_eq!(ports("--headless --ip ::1 --http-port 7").http, Some("[::1]:7".parse().unwrap()));
    assert_eq!(dev_ports(["perdure", "7233"]), DevPorts::default());
}

#[test]
fn namespaces_are_made_once() {
    let options = start_dev(&["-n", "a", "-n", "default", "-n", "a"]).unwrap();
    assert_eq!(options.namespaces, ["default", "a"]);
}

fn skip_time(arguments: &[&str]) -> Result<(StartDevOptions, TimeSkipping), String> {
    match parse(["perdure"].iter().chain(arguments)).map_err(|error| error.to_string())? {
        Command::SkipTime(options, time) => Ok((*options, time)),
        other => Err(format!("{other:?}")),
    }
}

#[test]
fn a_test_server_starts_as_temporals_does() {
    for (arguments, locked) in [
        (&["7000"][..], true),
        (&["test-server", "7000"], true),
        (&["7000", "--enable-time-skipping"], false),
        (&["test-server", "--enable-time-skipping", "7000"], false),
    ] {
        let options = StartDevOptions { frontend: "127.0.0.1:7000".parse().unwrap(), ..StartDevOptions::default() };
        let time = TimeSkipping { locked, any_namespace: true };
        assert_eq!(skip_time(arguments), Ok((options, time)), "{arguments:?}");
    }
    for (arguments, expected) in [
        (&["99999"][..], "invalid value '99999' for '<PORT>'"),
        (&["7000", "--enable-time"], "a similar argument exists: '--enable-time-skipping'"),
        (&["test-server", "--enable-time-skipping"], "<PORT>"),
        (&["test-server", "x"], "invalid value 'x' for '<PORT>'"),
    ] {
        let line = skip_time(arguments).unwrap_err();
        assert!(line.contains(expected) && !line.contains('\n'), "{line:?}");
    }
}

#[test]
fn a_development_server_skips_time_in_memory_only() {
    let time = TimeSkipping { locked: false, any_namespace: false };
    let expected = Ok((StartDevOptions::default(), time));
    assert_eq!(skip_time(&["server", "start-dev", "--time-skipping"]), expected);
    let line = skip_time(&["server", "start-dev", "--time-skipping", "-f", "a.db"]).unwrap_err();
    assert!(line.contains("--time-skipping cannot be used with --db-filename"), "{line}");
}

#[test]
fn bad_flags_are_reported_in_one_line() {
    for (flags, expected) in [
        (&["--bogus"][..], "unexpected argument '--bogus' found"),
        (&["--namspace", "a"], "a similar argument exists: '--namespace'"),
        (&["extra"], "unexpected argument 'extra' found"),
        (&["--port", "abc"], "invalid value 'abc' for '--port <PORT>'"),
        (&["--port", "99999"], "invalid value '99999'"),
        (&["--port"], "a value is required for '--port <PORT>'"),
        (&["--ip", "example.com"], "takes an IP address or localhost"),
        (&["--log-level", "loud"], "possible values: debug, info, warn, error, never"),
        (&["--log-format", "xml"], "possible values: text, json, pretty"),
        (&["--headless=maybe"], "invalid value 'maybe'"),
        (&["--namespace", ""], "--namespace takes a name"),
        (&["--search-attribute", "A"], "invalid --search-attribute \"A\": it takes NAME=VALUE"),
        (&["--search-attribute", "=Int"], "it takes NAME=VALUE"),
        (&["--search-attribute", "A=Foo"], "the type is one of Text, Keyword, Int"),
        (&["--sqlite-pragma", "wal"], "invalid --sqlite-pragma \"wal\""),
        (&["--sqlite-pragma", "a=1; DROP TABLE x"], "such as journal_mode=wal"),
        (&["--sqlite-pragma", "a="], "such as journal_mode=wal"),
        (&["--dynamic-config-value", "foo"], "invalid --dynamic-config-value \"foo\": missing '='"),
        (&["--dynamic-config-value", "foo=bar"], "the value must be JSON"),
    ] {
        let line = start_dev(flags).unwrap_err();
        assert!(line.contains(expected) && !line.contains('\n'), "{line:?}");
    }
}

#[test]
fn help_and_version_are_printed() {
    for (arguments, expected) in [
        (&["perdure"][..], "Examples:"),
        (&["perdure", "--help"], "temporal operator namespace list"),
        (&["perdure", "--version"], "Temporal API"),
        (&["perdure", "server"], "start-dev"),
        (&["perdure", "server", "start-dev", "--help"], "Exit codes:"),
    ] {
        let command = parse(arguments).unwrap();
        let Command::Print(text) = command else { panic!("{command:?}") };
        assert!(text.contains(expected), "{text}");
    }
}

fn operate(arguments: &[&str]) -> Result<Operate, String> {
    match parse(["perdure"].iter().chain(arguments)).map_err(|error| error.to_string())? {
        Command::Operate(command) => Ok(command),
        other => Err(format!("{other:?}")),
    }
}

#[test]
fn commands_for_operators() {
    let file = || DatabaseSource::File("a.db".into());
    let check =
        |of, without_histories, rate, json| Ok(Operate::Check(CheckOptions { of, without_histories, rate, json }));
    let server = Server { address: "h:1".to_owned(), credentials: Default::default() };
    let there = CheckTarget::There { server, namespace: "orders".to_owned(), repair: true };
    let migrate = |database, user: Option<&str>, dry_run| {
        let user = user.map(str::to_owned);
        Ok(Operate::Migrate(MigrateOptions { database, datastore: None, create: None, user, dry_run }))
    };
    let create = |database, datastore: Option<&str>, replicas: &[(&str, usize)]| {
        let replicas = replicas.iter().map(|(datacenter, count)| ((*datacenter).to_owned(), *count)).collect();
        let (datastore, create) = (datastore.map(str::to_owned), Some(replicas));
        Ok(Operate::Migrate(MigrateOptions { database, datastore, create, user: None, dry_run: false }))
    };
    let config = || DatabaseSource::Config(ConfigSource::File("a.yaml".into()));
    for (line, expected) in [
        ("db check -f a.db --without-histories --rate 5", check(CheckTarget::Here(file()), true, 5, false)),
        ("db check --config-file a.yaml", check(CheckTarget::Here(config()), false, 0, false)),
        ("db check --address h:1 -n orders --repair -o json", check(there, false, 0, true)),
        ("db migrate -f a.db --dry-run", migrate(file(), None, true)),
        ("db migrate --config-file a.yaml --user admin", migrate(config(), Some("admin"), false)),
        ("--config-file a.yaml db migrate", migrate(config(), None, false)),
        ("db create -f a.db", create(file(), None, &[])),
        (
            "db create --config-file a.yaml --datastore main --replicas dc1=3,dc2=2",
            create(config(), Some("main"), &[("dc1", 3), ("dc2", 2)]),
        ),
    ] {
        let arguments: Vec<&str> = line.split(' ').collect();
        assert_eq!(operate(&arguments), expected, "{line}");
    }
    for subject in [
        &["shard", "3"][..],
        &["shard", "--workflow-id", "order-1", "-n", "orders"],
        &["queue", "q", "--namespace", "orders"],
        &["namespace", "orders"],
        &["node", "--address", "h:1"],
    ] {
        let arguments: Vec<&str> = ["describe"].iter().chain(subject).copied().collect();
        assert!(matches!(operate(&arguments), Ok(Operate::Describe(_))), "{arguments:?}");
    }
}

#[test]
fn commands_for_operators_that_make_no_sense() {
    for (arguments, expected) in [
        (
            &["db", "check"][..],
            "--db-filename FILE for a file, --config-file FILE for that of a configuration, --address",
        ),
        (&["db", "check", "-f", "a.db", "--address", "h:1"], "cannot be used with"),
        (&["db", "check", "-f", "a.db", "--repair"], "cannot be used with"),
        (&["db", "check", "--config-file", "a.yaml", "-n", "a"], "cannot be used with"),
        (&["db", "check", "--repair"], "--address <HOST:PORT>"),
        (&["db", "migrate"], "--config-file FILE"),
        (&["db", "migrate", "-f", "a.db", "--config-file", "a.yaml"], "cannot be used with"),
        (&["db", "migrate", "-f", "a.db", "--user", "admin"], "cannot be used with"),
        (&["db", "create", "--config-file", "a.yaml", "--replicas", "3"], "it takes a data centre and a number"),
        (&["describe", "shard"], "<NUMBER>"),
        (&["describe", "shard", "x"], "invalid value 'x'"),
        (&["describe", "queue"], "<NAME>"),
        (&["describe", "node", "-o", "yaml"], "takes text or json"),
    ] {
        let error = operate(arguments).unwrap_err();
        assert!(error.contains(expected) && !error.contains('\n'), "{arguments:?}: {error}");
    }
}

#[test]
fn completions_know_commands_and_flags() {
    for shell in ["bash", "zsh", "fish"] {
        let Command::Print(script) = parse(["perdure", "completion", shell]).unwrap() else { panic!("{shell}") };
        for word in ["start-dev", "migrate", "db-filename"] {
            assert!(script.contains(word), "{shell} does not know {word}");
        }
    }
}
