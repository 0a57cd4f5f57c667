//! Configuration embedded in Kubernetes ConfigMaps and Helm values.

use perdure_config::{At, FileKind, Problem, Sources, check_file, load, static_config::StaticConfig};
use perdure_kernel::settings::FrontendSettings;

fn check(text: &str) -> (Option<FileKind>, Vec<String>) {
    let environment = |name: &str| (name == "POD_IP").then(|| "10.0.0.7".to_owned());
    let checked = check_file(text, None, &environment);
    let line = |problem: Problem| format!("{}:{}: {}", problem.at.line, problem.at.column, problem.cause);
    (checked.kind, checked.problems.into_iter().map(line).collect())
}

/// Two ConfigMaps among other resources, as `helm template` prints them.
const MANIFESTS: &str = r#"---
# Source: temporal/templates/server-service.yaml
apiVersion: v1
kind: Service
metadata: {name: temporal-frontend}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: "temporal-config"
data:
  config_template.yaml: |-
    # enable-template
    log: {level: loud}
    persistence:
      defaultStore: default
      visibilityStore: default
      numHistoryShards: 512
      datastores:
        default:
          sql: {pluginName: sqlite, databaseName: a.db, connectAddr: localhost, connectProtocol: tcp}
    global:
      membership:
        broadcastAddress: {{ env "POD_IP" | quote }}
    services:
      frontend: {rpc: {grpcPort: 7233, membershipPort: 6933, bindOnIP: "0.0.0.0"}}
    clusterMetadata:
      failoverVersionIncrement: 10
      masterClusterName: active
      currentClusterName: active
      clusterInformation:
        active: {enabled: true, initialFailoverVersion: 1, rpcAddress: "127.0.0.1:7233"}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: temporal-dynamic-config}
data:
  dynamic_config.yaml: |-
    frontend.rps:
      - value: many
  start.sh: "exec temporal-server start"
"#;

#[test]
fn files_in_config_maps_are_checked_in_place() {
    let (kind, problems) = check(MANIFESTS);
    assert_eq!(kind, Some(FileKind::ConfigMap));
    assert_eq!(problems.len(), 2, "{problems:#?}");
    assert!(problems[0].starts_with("14:18: log.level takes debug, info"), "{problems:#?}");
    assert!(problems[1].starts_with("40:16: dynamic config key frontend.rps takes a whole number"), "{problems:#?}");

    // As `kubectl get configmap -o yaml` prints them.
    let list = "apiVersion: v1\nitems:\n- apiVersion: v1\n  data:\n    a.yaml: |\n      frontend.rsp: []\n  kind: ConfigMap\nkind: List\n";
    assert_eq!(check(list).1, ["6:7: unknown dynamic config key \"frontend.rsp\"; did you mean frontend.rps?"]);
    let quoted = "kind: ConfigMap\ndata:\n  a.yaml: \"frontend.rsp: []\\n\"\n";
    assert!(check(quoted).1[0].starts_with("3:3: unknown dynamic config key"));
    let broken = "kind: ConfigMap\ndata:\n  a.yaml: |\n    frontend.rps: [\n";
    assert!(check(broken).1[0].contains("not YAML"));
    let other = "kind: ConfigMap\ndata:\n  start.sh: |\n    exec true\n";
    assert!(check(other).1[0].contains("neither static nor dynamic configuration"));
}

#[test]
fn values_of_the_chart_are_checked_as_far_as_they_go() {
    let values = r#"
elasticsearch: {enabled: false}
server:
  replicaCount: 3
  config:
    logLevel: loud
    numHistoryShards: 512
    persistence:
      defaultStore: default
      datastores:
        default:
          sql:
            pluginName: postgres12
            createDatabase: true
            databaseName: temporal
            conectAddr: "postgres:5432"
            existingSecret: temporal-store
    authorization: {authorizer: default}
  dynamicConfig:
    frontend.rsp:
      - value: 5
"#;
    let (kind, problems) = check(values);
    assert_eq!(kind, Some(FileKind::HelmValues));
    let expected = [
        "6:15: log.level takes",
        "16:13: unknown key persistence.datastores.default.sql.conectAddr; did you mean connectAddr?",
        "20:5: unknown dynamic config key \"frontend.rsp\"",
    ];
    assert_eq!(problems.len(), expected.len(), "{problems:#?}");
    for (problem, expected) in problems.iter().zip(expected) {
        assert!(problem.starts_with(expected), "{problem}");
    }
    // Older charts describe stores in their own format.
    let older = "server:\n  config:\n    persistence:\n      default: {driver: sql, sql: {driver: postgres12}}\n";
    assert_eq!(check(older), (Some(FileKind::HelmValues), Vec::new()));
}

#[test]
fn a_server_rejects_config_maps_and_helm_values() {
    let (_, problems) = StaticConfig::read(&[MANIFESTS.split("---\n").nth(3).unwrap()]);
    assert_eq!(problems.len(), 1);
    assert!(problems[0].cause.to_string().starts_with("this is a Kubernetes ConfigMap"), "{problems:?}");
    let refused = load(Sources { file: Some("server: {dynamicConfig: {}}\n"), ..Default::default() }).unwrap_err();
    assert!(refused.to_string().contains("these are values of a Helm chart"), "{refused}");
}

/// Charts explain their values at length.
#[test]
fn any_number_of_comments_may_stand_anywhere() {
    let comments = "  # why\n".repeat(500);
    let dynamic = format!("{comments}frontend.rps:\n{comments}  - value: 5\n{comments}");
    let loaded = load(Sources { file: Some(&dynamic), ..Default::default() }).unwrap();
    assert_eq!(loaded.settings.read::<FrontendSettings>(At::Server).rps, 5);
    let text = format!("log:\n{comments}  level: debug\n{comments}  stdout: true\n");
    assert!(*StaticConfig::read(&[&text]).0.log.stdout);
}

#[test]
fn an_empty_file_is_not_taken_for_a_good_one() {
    let problems = check_file("\n", None, &|_| None).problems;
    assert!(problems[0].cause.to_string().starts_with("the file is empty"), "{problems:?}");
    assert_eq!(problems[0].severity(), perdure_config::Severity::Error);
    assert_eq!(check_file("\n", Some(perdure_config::FileKind::Dynamic), &|_| None).problems, []);
}

#[test]
fn keys_that_the_helm_chart_writes_are_warnings() {
    let text = "persistence: {datastores: {a: {cassandra: {replicationFactor: 3}}, b: {sql: {secretName: s}}}}";
    let problems = check_file(text, None, &|_| None).problems;
    for key in ["replicationFactor", "secretName"] {
        let problem = problems.iter().find(|problem| problem.cause.to_string().contains(key)).unwrap();
        assert_eq!(problem.severity(), perdure_config::Severity::Warning, "{key}");
    }
}
