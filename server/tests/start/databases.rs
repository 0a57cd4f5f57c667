//! `perdure db` on a configured database, before and while servers use it.

use std::{fs, path::Path, process::Command};

use crate::{Server, command_of, configuration, find_service, free_port, on_postgresql, postgres, run_workflow};

/// The exit code, and stdout followed by stderr.
fn db(folder: &Path, arguments: &[&str]) -> (i32, String) {
    let output = command_of(folder, &[&["db"], arguments].concat()).output().unwrap();
    let said = [output.stdout, output.stderr].concat();
    (output.status.code().unwrap(), String::from_utf8(said).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_of_postgresql_is_made_beforehand_and_checked() {
    let (port, _users) = postgres();
    let folder = tempfile::tempdir().unwrap();
    let database = format!("perdure_beforehand_{}", std::process::id());
    fs::write(folder.path().join("dynamic.yaml"), "").unwrap();
    let text = on_postgresql(folder.path(), &port, &database);
    fs::write(folder.path().join("cluster.yaml"), &text).unwrap();
    let known = perdure_schema::POSTGRESQL.current();
    let says = |arguments: &[&str], code, expected: &str| {
        let (actual, said) = db(folder.path(), arguments);
        assert_eq!(actual, code, "{arguments:?}: {said}");
        assert!(said.contains(expected), "{arguments:?}: {said}");
    };

    says(&["migrate", "--dry-run"], 0, &format!("has no schema: it would get version {known}"));
    says(&["check"], 5, "no server was ever started on it");
    says(&["migrate"], 0, &format!("{database} at 127.0.0.1:{port} was given schema version {known}"));
    says(&["migrate"], 0, "nothing to do");
    says(&["check"], 5, "no server was ever started on it");

    let server = Server::start(folder.path());
    run_workflow(&mut server.client().await).await;
    says(&["check"], 0, "Findings            0");
    server.stop();

    // Servers may use another role, which creates nothing. `pg_monitor` exists in every PostgreSQL.
    fs::write(folder.path().join("cluster.yaml"), text.replace("user: postgres", "user: pg_monitor")).unwrap();
    says(&["migrate", "--user", "postgres"], 0, "pg_monitor may read and write it");
    fs::write(folder.path().join("cluster.yaml"), text.replace("user: postgres", "user: nobody_such")).unwrap();
    says(&["migrate", "--user", "postgres"], 4, "role \"nobody_such\" does not exist");
}

/// Every command covers both the main database and its visibility store.
#[tokio::test(flavor = "multi_thread")]
async fn a_keyspace_is_created_with_its_visibility_store_and_checked() {
    // If Cassandra cannot run here, the Cassandra store's tests report it.
    let Some((port, _users)) = find_service("cassandra", &["cassandra"]) else { return };
    let folder = tempfile::tempdir().unwrap();
    let keyspace = format!("perdure_beforehand_{}", std::process::id());
    let write = |keyspace: &str, password: &str| {
        let cassandra = format!(
            "cassandra: {{hosts: 127.0.0.1, port: {port}, keyspace: {keyspace}, user: cassandra, password: {password}, \
             timeout: 60s}}"
        );
        let text = configuration(folder.path(), free_port());
        let (head, rest) = text.split_once("      sql:").unwrap();
        let (_, rest) = rest.split_once("    visibility:").unwrap();
        fs::write(folder.path().join("cluster.yaml"), format!("{head}      {cassandra}\n    visibility:{rest}"))
            .unwrap();
    };
    fs::write(folder.path().join("dynamic.yaml"), "").unwrap();
    write(&keyspace, "cassandra");
    let known = perdure_schema::CASSANDRA.current();
    let says = |arguments: &[&str], code, expected: &[&str]| {
        let (actual, said) = db(folder.path(), arguments);
        assert_eq!(actual, code, "{arguments:?}: {said}");
        assert!(expected.iter().all(|expected| said.contains(expected)), "{arguments:?}: {said}");
    };
    says(&["migrate"], 4, &["has no keyspace perdure_beforehand_", "create it with `perdure db create`"]);
    says(&["create", "--replicas", "datacenter1=3"], 2, &["1 in all, not 3; say how many"]);
    says(
        &["create", "--dry-run"],
        0,
        &["it would be created, with replicas: 1 in datacenter1", "lists.db has no schema"],
    );
    let given = format!("was given schema version {known}");
    says(&["create"], 0, &["was created, with replicas: 1 in datacenter1", &given, "lists.db was given"]);
    says(&["migrate"], 0, &["nothing to do"]);
    says(&["check"], 5, &["no server was ever started on it"]);
    let user = ["migrate", "--user", "admin", "--datastore", "visibility"];
    says(&user, 2, &["a file has no roles"]);

    let server = Server::start(folder.path());
    run_workflow(&mut server.client().await).await;
    says(&["check"], 0, &["Runs                1", "Visibility records  1", "Findings            0"]);
    server.stop();
    fs::remove_file(folder.path().join("lists.db")).unwrap();
    says(&["migrate", "--datastore", "visibility"], 0, &["lists.db was given schema"]);
    says(&["check"], 1, &["not_shown: ", "its visibility record is missing", "Findings            1"]);

    write("system_auth", "cassandra");
    says(&["migrate"], 5, &["keyspace system_auth belongs to another program"]);
    write(&keyspace, "wrong");
    says(&["check"], 4, &["rejected the login of cassandra", "correct user and password"]);
}

#[test]
fn a_configured_file_is_made_beforehand() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("dynamic.yaml"), "").unwrap();
    let text = configuration(folder.path(), free_port());
    fs::write(folder.path().join("cluster.yaml"), &text).unwrap();
    let known = perdure_schema::SQLITE.current();
    for (arguments, code, expected) in [
        (&["migrate", "--dry-run"][..], 0, format!("has no schema: it would get version {known}")),
        (&["migrate"], 0, format!("main.db was given schema version {known}")),
        (&["migrate"], 0, "nothing to do".to_owned()),
        (&["create"], 0, "nothing to do".to_owned()),
        (&["migrate", "--user", "admin"], 2, "a file has no roles".to_owned()),
        (&["migrate", "--datastore", "visibility"], 2, "visibility is stored elsewhere".to_owned()),
    ] {
        let (actual, said) = db(folder.path(), arguments);
        assert!(actual == code && said.contains(&expected), "{arguments:?}: {actual}, {said}");
    }
}

#[test]
fn config_check_reports_what_a_start_would_reject() {
    let folder = tempfile::tempdir().unwrap();
    let check = |plugin: &str, address: &str, attributes: &str| {
        let text = configuration(folder.path(), free_port());
        let (head, rest) = text.split_once("      sql:").unwrap();
        let rest: Vec<_> = rest.lines().skip(1).skip_while(|line| line.starts_with("        ")).collect();
        let sql = format!(
            "      sql: {{pluginName: {plugin}, databaseName: d, connectAddr: '{address}', connectProtocol: tcp, \
             connectAttributes: {{{attributes}}}}}"
        );
        let file = folder.path().join("cluster.yaml");
        fs::write(&file, format!("{head}{sql}\n{}\n", rest.join("\n"))).unwrap();
        let output = Command::new(env!("CARGO_BIN_EXE_perdure")).args(["config", "check"]).arg(file).output().unwrap();
        (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
    };
    for (plugin, address, attributes, rejected) in [
        ("postgres12", "127.0.0.1", "sslmode: require, search_path: 'app,public'", &[][..]),
        ("postgres12", "127.0.0.1", "sslmode: often, options: '-x'", &["attribute sslmode", "attribute options"]),
        ("mysql8", "127.0.0.1", "tx_isolation: READ-COMMITTED, parseTime: 'true'", &[]),
        ("mysql8", "127.0.0.1", "tls: custom, timeout: soon", &["attribute tls", "attribute timeout"]),
        ("mysql8", "127.0.0.1,127.0.0.2", "", &["connectAddr takes host:port"]),
    ] {
        let (code, said) = check(plugin, address, attributes);
        assert_eq!(code, if rejected.is_empty() { 0 } else { 2 }, "{said}");
        assert!(rejected.iter().all(|words| said.contains(words)), "{said}");
    }
}
