//! Binds the port for traffic between nodes, from the static configuration.

use std::net::{SocketAddr, TcpListener};

use perdure_config::static_config::{DataStore, SqlPlugin, StaticConfig, StoreKind};
use perdure_membership::{Service, Services};

use crate::{
    StartError, bind,
    listen::listen as take,
    node::{PeerParts, PeerTransport},
    services::{Frontends, INTERNAL_FRONTEND, missing},
};

/// The keys of the services' membership ports.
fn key(service: Service) -> &'static str {
    match service {
        Service::Frontend => "services.frontend.rpc.membershipPort",
        Service::History => "services.history.rpc.membershipPort",
        Service::Matching => "services.matching.rpc.membershipPort",
        Service::Worker => "services.worker.rpc.membershipPort",
    }
}

/// Binds the peer port if several nodes can share the database. All traffic between nodes uses the membership port of
/// the first of `services`. If none is configured, a free port is used, and peers read it from the database. `public`
/// is the listener for clients.
pub(crate) fn listen(
    config: &StaticConfig,
    (services, frontends): (Services, Frontends),
    public: Option<&TcpListener>,
) -> Result<Option<PeerParts>, StartError> {
    let section = |service: Service| match service {
        Service::Frontend if frontends == Frontends::Internal => {
            Some((&config.services.get(INTERNAL_FRONTEND)?.rpc, "services.internal-frontend.rpc.membershipPort"))
        }
        _ => Some((&config.services.get(service.name())?.rpc, key(service))),
    };
    let Some((rpc, key)) = services.iter().find_map(section) else {
        let first = services.iter().next().unwrap_or(Service::Frontend);
        let name = if frontends == Frontends::Internal { INTERNAL_FRONTEND } else { first.name() };
        let text = format!("services.{name} is missing; write it with services.{name}.rpc.membershipPort");
        return Err(StartError::Usage(text));
    };
    if !is_shared(config, *rpc.membership_port) {
        return if services == Services::all() { Ok(None) } else { Err(not_shared(services)) };
    }
    let own = bind::address(rpc)?;
    let listener = take("membership", key, SocketAddr::new(own, *rpc.membership_port))?;
    let told = match *config.global.membership.broadcast_address {
        Some(address) => address,
        None if own.is_unspecified() => bind::of_this_machine(rpc)?,
        None => own,
    };
    let port = listener.local_addr().map_or(*rpc.membership_port, |address| address.port());
    let public = public.and_then(|listener| Some(SocketAddr::new(told, listener.local_addr().ok()?.port())));
    Ok(Some(PeerParts {
        network: PeerTransport::Tcp(listener),
        address: SocketAddr::new(told, port).to_string(),
        public: public.map(|address| address.to_string()).unwrap_or_default(),
        services,
    }))
}

/// The error for a subset of services on a database that no other node can share.
fn not_shared(services: Services) -> StartError {
    StartError::Usage(format!(
        "--service leaves out {}, and only a database of PostgreSQL, MySQL or Cassandra can be shared with a process that runs them; \
         name them too, or none",
        missing(services)
    ))
}

/// True if other nodes can use the main store too. A custom store is shared if a membership port is configured.
fn is_shared(config: &StaticConfig, port: u16) -> bool {
    let store = |name: &str| config.persistence.datastores.get(name);
    let is_file = |store: &DataStore| store.sql.as_ref().is_some_and(|sql| *sql.plugin_name == Some(SqlPlugin::Sqlite));
    let Some(main) = store(&config.persistence.default_store) else { return false };
    match main.kind() {
        Some(StoreKind::Sql) => !is_file(main),
        Some(StoreKind::Custom) => port != 0,
        // Cassandra needs a separate visibility store, which must be shared too.
        Some(StoreKind::Cassandra) => {
            store(&config.persistence.visibility_store).is_some_and(|visibility_store| !is_file(visibility_store))
        }
        Some(StoreKind::Elasticsearch) | None => false,
    }
}
