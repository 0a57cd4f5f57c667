#![allow(clippy::unwrap_used)]

use std::fs;

use super::*;

/// A valid configuration.
pub(crate) const PLAIN: &str = "\
persistence:
  defaultStore: main
  visibilityStore: main
  numHistoryShards: 4
  datastores:
    main:
      sql: {pluginName: sqlite, databaseName: a.db, connectAddr: localhost, connectProtocol: tcp}
services:
  frontend: {rpc: {grpcPort: 7233, membershipPort: 6933, bindOnLocalHost: true}}
clusterMetadata:
  failoverVersionIncrement: 10
  masterClusterName: active
  currentClusterName: active
  clusterInformation:
    active: {enabled: true, initialFailoverVersion: 1, rpcAddress: \"127.0.0.1:7233\"}
";

fn environment(name: &str) -> Option<String> {
    (name == "SHARDS").then(|| "8".to_owned())
}

/// Loads from a directory with these files. The directory's path is removed from errors.
fn load(files: &[(&str, &str)], source: impl Fn(&Path) -> ConfigSource) -> Result<LoadedConfig, String> {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::write(folder.path().join(name), text).unwrap();
    }
    let prefix = format!("{}/", folder.path().display());
    source(folder.path()).load(&environment).map_err(|error| {
        assert_eq!(error.exit_code(), 2);
        error.to_string().replace(&prefix, "")
    })
}

fn one(text: &str) -> Result<LoadedConfig, String> {
    load(&[("a.yaml", text)], |folder| ConfigSource::File(folder.join("a.yaml")))
}

fn folder(files: &[(&str, &str)], env: &str, zone: Option<&str>) -> Result<LoadedConfig, String> {
    load(files, |folder| ConfigSource::Folder {
        folder: folder.to_owned(),
        env: env.to_owned(),
        zone: zone.map(str::to_owned),
    })
}

#[test]
fn a_file_and_a_template() {
    assert_eq!(*one(PLAIN).unwrap().config.persistence.num_history_shards, 4);
    let template = format!("# enable-template\n{}", PLAIN.replace("Shards: 4", "Shards: {{ env \"SHARDS\" }}"));
    assert_eq!(*one(&template).unwrap().config.persistence.num_history_shards, 8);
}

#[test]
fn files_of_a_folder_are_merged() {
    let files = [
        ("base.yaml", PLAIN),
        ("prod.yaml", "persistence: {numHistoryShards: 16}\nlog: {level: warn}\n"),
        ("prod_a.yaml", "persistence: {numHistoryShards: 32}\n"),
    ];
    let shards = |env, zone| folder(&files, env, zone).map(|loaded| *loaded.config.persistence.num_history_shards);
    assert_eq!(shards("prod", None), Ok(16));
    assert_eq!(shards("prod", Some("a")), Ok(32));
    assert_eq!(shards("prod", Some("none")), Ok(16));
    assert_eq!(shards("none", None), Ok(4));
}

#[test]
fn every_error_is_reported_with_its_location() {
    for (loaded, expected) in [
        (one("- a"), "a.yaml:1:1: the file takes keys and values, not a list"),
        (
            one(&PLAIN.replace("sqlite", "sqlight").replace("logs", "log").replace("Shards: 4", "Shards: 0")),
            "the configuration has errors:\n\
             a.yaml:4:21: persistence.numHistoryShards takes a number of shards from 1 to 2147483647, not 0\n\
             a.yaml:7:25: persistence.datastores.main.sql.pluginName takes mysql8, postgres12, postgres12_pgx or sqlite, not \"sqlight\"",
        ),
        (
            one(&format!("# enable-template\n{PLAIN}log: {{{{ toYaml . }}}}\n")),
            "a.yaml:17:1: the template cannot be rendered: there is no function toYaml",
        ),
        (
            one(&format!(
                "# enable-template\n{{{{ if true }}}}\n{{{{ end }}}}\n{PLAIN}logs: {{{{ env \"SHARDS\" }}}}\n"
            )),
            "a.yaml:19:1: unknown key logs; did you mean log?",
        ),
        (
            load(&[], |folder| ConfigSource::File(folder.join("a.yaml"))),
            "the configuration a.yaml cannot be read: No such file",
        ),
        (
            folder(&[], "prod", Some("a")),
            "neither base.yaml nor prod.yaml nor prod_a.yaml; name a file with --config-file",
        ),
        (
            folder(&[("base.yaml", PLAIN), ("prod.yaml", "log: {levl: info}\n")], "prod", None),
            "prod.yaml:1:7: unknown key log.levl; did you mean level?",
        ),
        (load(&[], |_| ConfigSource::Environment), "there is no configuration; name a file with --config-file"),
    ] {
        let error = loaded.unwrap_err();
        assert!(error.contains(expected), "{error}\n---\n{expected}");
    }
}

#[test]
fn the_environment_names_its_variables() {
    let load = |variables: &[(&str, &str)]| {
        let environment =
            |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        let loaded = ConfigSource::Environment.load(&environment)?;
        loaded.credentials(Timestamp::EPOCH)?;
        loaded.served(&[])
    };
    assert_eq!(load(&[("DB", "sqlite")]).unwrap(), Vec::<String>::new());
    for (variables, expected) in [
        (
            &[("DB", "sqlite"), ("NUM_HISTORY_SHARDS", "0")][..],
            "NUM_HISTORY_SHARDS: persistence.numHistoryShards takes",
        ),
        (
            &[("DB", "sqlite"), ("TEMPORAL_TLS_FRONTEND_CERT", "a"), ("TEMPORAL_TLS_FRONTEND_KEY", "b")],
            "TEMPORAL_TLS_FRONTEND_CERT: global.tls.frontend.server.certFile names a, which cannot be read",
        ),
        (
            &[("DB", "sqlite"), ("TEMPORAL_AUTH_AUTHORIZER", "default")],
            "TEMPORAL_AUTH_AUTHORIZER: global.authorization.authorizer decides by roles",
        ),
    ] {
        let error = load(variables).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn unsupported_features_are_rejected_or_listed() {
    let served = |text: &str| one(text).unwrap().served(&[]).map_err(|error| error.to_string());
    assert_eq!(served(PLAIN), Ok(Vec::new()));
    let harmless = format!(
        "{PLAIN}global: {{pprof: {{port: 7936}}}}\notel: {{exporters: [{{kind: {{signal: metrics, model: otlp, protocol: grpc}}}}]}}\n"
    );
    assert_eq!(served(&harmless), Ok(vec!["global.pprof.port".to_owned(), "otel.exporters[0]".to_owned()]));
    let own = PLAIN.replace(
        "sql: {pluginName: sqlite, databaseName: a.db, connectAddr: localhost, connectProtocol: tcp}",
        "customDatastore: {name: own}",
    );
    let error = served(&own).unwrap_err();
    assert!(
        error.contains("a.yaml:6:5: persistence.datastores.main is a custom datastore, which this release"),
        "{error}"
    );
}
