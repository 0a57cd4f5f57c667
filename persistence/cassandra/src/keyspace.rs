//! Creates a keyspace with the requested replication.

use std::collections::BTreeMap;

use scylla::{client::session::Session, statement::Statement};

use crate::{
    CassandraOpenError, CassandraOptions,
    connect::datacenters,
    schema::{TABLE_TIMEOUT, WITHOUT_TABLETS, keyspace_exists, refused},
};

/// Default replicas per data centre, if it has enough hosts. Three tolerate the loss of one.
const REPLICAS: usize = 3;

/// How many replicas a keyspace has, by data centre.
pub type Replicas = BTreeMap<String, usize>;

/// Returns the replicas that the keyspace would get, or `None` if it exists. Changes nothing.
pub(crate) async fn plan(
    session: &Session,
    options: &CassandraOptions,
    wanted: &Replicas,
) -> Result<Option<Replicas>, CassandraOpenError> {
    if keyspace_exists(session, options).await? {
        return Ok(None);
    }
    let server = || options.server();
    let hosts = datacenters(session);
    let usual = |datacenter: &String, hosts: &usize| (datacenter.clone(), REPLICAS.min(*hosts));
    let names = || hosts.keys().cloned().collect::<Vec<_>>().join(", ");
    let replicas: Replicas = match &options.datacenter {
        _ if !wanted.is_empty() => wanted.clone(),
        Some(datacenter) => {
            hosts.get_key_value(datacenter).map(|(name, hosts)| usual(name, hosts)).into_iter().collect()
        }
        None if hosts.len() == 1 => hosts.iter().map(|(name, hosts)| usual(name, hosts)).collect(),
        None => return Err(CassandraOpenError::WhichDatacenter { server: server(), found: names() }),
    };
    for (datacenter, replicas) in &replicas {
        let Some(hosts) = hosts.get(datacenter) else {
            let (datacenter, found) = (datacenter.clone(), names());
            return Err(CassandraOpenError::NoDatacenter { server: server(), datacenter, found });
        };
        if !(1..=*hosts).contains(replicas) {
            let (server, datacenter) = (server(), datacenter.clone());
            return Err(CassandraOpenError::Replicas { server, datacenter, replicas: *replicas, hosts: *hosts });
        }
    }
    Ok(Some(replicas))
}

/// Creates the keyspace, unless another client already has.
pub(crate) async fn create(
    session: &Session,
    options: &CassandraOptions,
    replicas: &Replicas,
) -> Result<(), CassandraOpenError> {
    let replicas = replicas.iter().map(|(name, replicas)| format!(", '{}': {replicas}", name.replace('\'', "''")));
    let replication = format!("{{'class': 'NetworkTopologyStrategy'{}}}", replicas.collect::<String>());
    let keyspace = options.quoted_keyspace();
    let create = format!("CREATE KEYSPACE IF NOT EXISTS {keyspace} WITH replication = {replication}");
    match run(session, options, format!("{create} AND {WITHOUT_TABLETS}")).await {
        // Cassandra and older ScyllaDB do not know the option, and newer ScyllaDB can be set to enforce tablets.
        Err(CassandraOpenError::Failed { .. }) => run(session, options, create).await,
        created => created,
    }
}

/// Grants a role read and write access to the keyspace.
pub(crate) async fn admit(session: &Session, options: &CassandraOptions, role: &str) -> Result<(), CassandraOpenError> {
    let (keyspace, role) = (options.quoted_keyspace(), role.replace('"', "\"\""));
    for right in ["SELECT", "MODIFY"] {
        match run(session, options, format!("GRANT {right} ON KEYSPACE {keyspace} TO \"{role}\"")).await {
            // The cluster has no authorization, so no grant is needed.
            Err(CassandraOpenError::Failed { reason, .. }) if reason.contains("AllowAllAuthorizer") => return Ok(()),
            granted => granted?,
        }
    }
    Ok(())
}

async fn run(session: &Session, options: &CassandraOptions, text: String) -> Result<(), CassandraOpenError> {
    let mut statement = Statement::new(text);
    statement.set_request_timeout(Some(TABLE_TIMEOUT));
    session.query_unpaged(statement, ()).await.map(drop).map_err(|error| refused(options, &error))
}
