//! Real-world configurations, as Temporal's charts, images and samples produce them. Each must be accepted unchanged.

use perdure_config::{Cause, Severity, from_environment, render, static_config::StaticConfig};

/// A configuration's errors, and its unsupported settings that prevent startup.
fn refused(text: &str, variables: &[(&str, &str)]) -> Vec<String> {
    let environment =
        |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
    let rendered = render(text, &environment).unwrap();
    let (config, problems) = StaticConfig::read(&[&rendered.text]);
    let errors = problems.into_iter().filter(|problem| problem.severity() == Severity::Error);
    let unserved = config.unserved(&[]).into_iter().filter(|problem| matches!(problem.cause, Cause::NotServed(_)));
    errors.chain(unserved).map(|problem| format!("{}: {}", problem.at.line, problem.cause)).collect()
}

/// As a Helm chart writes it: a template for the pod's address and passwords, obsolete keys, and wildcard listen
/// addresses.
const CHART: &str = r#"
# enable-template
log:
  stdout: true
  level: "debug,info"
persistence:
  defaultStore: default
  numHistoryShards: 512
  visibilityStore: visibility
  datastores:
    default:
      sql:
        pluginName: sqlite
        driverName: sqlite
        databaseName: "/data/main.db"
        connectAddr: "localhost:1"
        connectProtocol: "tcp"
        user: temporal
        password: {{ env "TEMPORAL_DEFAULT_STORE_PASSWORD" | quote }}
        maxConns: 20
        maxIdleConns: 20
        maxConnLifetime: "1h"
    visibility:
      sql:
        pluginName: sqlite
        driverName: sqlite
        databaseName: "/data/lists.db"
        connectAddr: "localhost:1"
        connectProtocol: "tcp"
global:
  membership:
    name: temporal
    maxJoinDuration: 30s
    broadcastAddress: {{ env "POD_IP" | quote }}
  pprof:
    port: 7936
  metrics:
    tags:
      type: {{ env "TEMPORAL_SERVICES" | quote }}
    prometheus:
      timerType: histogram
      listenAddress: "0.0.0.0:9090"
services:
  frontend:
    rpc:
      grpcPort: 7233
      httpPort: 7243
      membershipPort: 6933
      bindOnIP: "0.0.0.0"
  history:
    rpc:
      grpcPort: 7234
      membershipPort: 6934
      bindOnIP: "0.0.0.0"
  matching:
    rpc:
      grpcPort: 7235
      membershipPort: 6935
      bindOnIP: "0.0.0.0"
  worker:
    rpc:
      membershipPort: 6939
      bindOnIP: "0.0.0.0"
clusterMetadata:
  enableGlobalDomain: false
  failoverVersionIncrement: 10
  masterClusterName: "active"
  currentClusterName: "active"
  clusterInformation:
    active:
      enabled: true
      initialFailoverVersion: 1
      rpcName: "temporal-frontend"
      rpcAddress: "127.0.0.1:7233"
dcRedirectionPolicy:
  policy: "noop"
  toDC: ""
archival:
  status: "disabled"
publicClient:
  hostPort: "temporal-frontend:7233"
dynamicConfigClient:
  filepath: "/etc/temporal/dynamic_config/dynamic_config.yaml"
  pollInterval: "10s"
"#;

/// As the development samples write it: everything on localhost, a second cluster, unused archives and obsolete
/// switches.
const SAMPLE: &str = r#"
log:
  stdout: true
  level: info
persistence:
  defaultStore: sqlite-default
  visibilityStore: sqlite-visibility
  numHistoryShards: 1
  datastores:
    sqlite-default: &sqlite
      sql:
        user: ""
        password: ""
        pluginName: "sqlite"
        databaseName: "default"
        connectAddr: "localhost"
        connectProtocol: "tcp"
        connectAttributes: {mode: "memory", cache: "shared"}
        maxConns: 1
        maxIdleConns: 1
        maxConnLifetime: "1h"
        tls: {enabled: false, caFile: "", certFile: "", keyFile: "", enableHostVerification: false, serverName: ""}
    sqlite-visibility: *sqlite
global:
  enableGlobalNamespace: true
  enableRemoteAdmin: true
  membership: {maxJoinDuration: 30s, broadcastAddress: "127.0.0.1"}
  metrics: {prometheus: {framework: "tally", timerType: "histogram", listenAddress: "127.0.0.1:8000"}}
services:
  frontend: {rpc: {grpcPort: 7233, membershipPort: 6933, bindOnLocalHost: true}}
  history: {rpc: {grpcPort: 7234, membershipPort: 6934, bindOnLocalHost: true}}
  matching: {rpc: {grpcPort: 7235, membershipPort: 6935, bindOnLocalHost: true}}
  worker: {rpc: {grpcPort: 7239, membershipPort: 6939, bindOnLocalHost: true}}
clusterMetadata:
  enableGlobalNamespace: true
  failoverVersionIncrement: 10
  masterClusterName: "active"
  currentClusterName: "active"
  clusterInformation:
    active: {enabled: true, initialFailoverVersion: 1, rpcName: "frontend", rpcAddress: "127.0.0.1:7233"}
    other: {enabled: true, initialFailoverVersion: 2, rpcName: "frontend", rpcAddress: "127.0.0.1:8233"}
archival:
  history: {state: "enabled", enableRead: true, provider: {filestore: {fileMode: "0666", dirMode: "0766"}}}
namespaceDefaults:
  archival: {history: {state: "disabled", URI: "file:///tmp/archive"}}
"#;

#[test]
fn operators_files_are_accepted_unchanged() {
    let pod =
        [("POD_IP", "10.0.0.7"), ("TEMPORAL_DEFAULT_STORE_PASSWORD", "a\"b: {{"), ("TEMPORAL_SERVICES", "history")];
    assert_eq!(refused(CHART, &pod), Vec::<String>::new());
    assert_eq!(refused(SAMPLE, &[]), Vec::<String>::new());
}

#[test]
fn the_variables_of_an_image_are_a_configuration() {
    let environment = |name: &str| (name == "DB").then(|| "sqlite".to_owned());
    let rendered = from_environment(&environment).unwrap();
    assert_eq!(refused(&rendered.text, &[]), Vec::<String>::new());
}
