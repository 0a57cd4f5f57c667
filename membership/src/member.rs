//! The member record that a node advertises.

use std::{fmt, sync::Arc};

/// A part of the server that a node may run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Service {
    /// Answers clients.
    Frontend,
    /// Owns shards.
    History,
    /// Owns task queues.
    Matching,
    /// Runs background jobs.
    Worker,
}

impl Service {
    /// Every service, in the order in which a node's internal port is chosen among them.
    pub const ALL: [Self; 4] = [Self::Frontend, Self::History, Self::Matching, Self::Worker];

    /// The name in configuration files, flags and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Frontend => "frontend",
            Self::History => "history",
            Self::Matching => "matching",
            Self::Worker => "worker",
        }
    }

    /// The service's bit in [`Services`]. It is part of the wire format: never reuse one.
    const fn bit(self) -> u8 {
        match self {
            Self::Frontend => 1,
            Self::History => 2,
            Self::Matching => 4,
            Self::Worker => 8,
        }
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A set of services.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Services(u8);

impl Services {
    /// All services.
    pub const fn all() -> Self {
        Self(Service::Frontend.bit() | Service::History.bit() | Service::Matching.bit() | Service::Worker.bit())
    }

    /// Returns true if the set contains `service`.
    pub const fn contains(self, service: Service) -> bool {
        self.0 & service.bit() != 0
    }

    /// The set with `service` added.
    #[must_use]
    pub const fn with(self, service: Service) -> Self {
        Self(self.0 | service.bit())
    }

    /// Iterates in the order of [`Service::ALL`].
    pub fn iter(self) -> impl Iterator<Item = Service> {
        Service::ALL.into_iter().filter(move |service| self.contains(*service))
    }

    /// The wire format: one bit per service.
    pub const fn bits(self) -> u8 {
        self.0
    }

    /// Decodes a set from another node. Unknown bits are kept, so that gossip forwards them unchanged.
    pub const fn from_bits(bits: u8) -> Self {
        Self(bits)
    }
}

impl FromIterator<Service> for Services {
    fn from_iter<I: IntoIterator<Item = Service>>(services: I) -> Self {
        services.into_iter().fold(Self::default(), Self::with)
    }
}

impl fmt::Display for Services {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, service) in self.iter().enumerate() {
            if index > 0 {
                f.write_str(",")?;
            }
            f.write_str(service.name())?;
        }
        Ok(())
    }
}

impl fmt::Debug for Services {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{self}}}")
    }
}

/// Maximum bytes of an address. A DNS name with a port has at most 259.
const ADDRESS_MAX: usize = 300;

/// A node as its peers know it. Keep it small: it is in every gossip packet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Member {
    /// `host:port` at which other nodes reach it. Unique in the cluster. Ownership is hashed by address, so a node that
    /// restarts at the same address gets back what it owned.
    pub address: Arc<str>,
    /// Its start time in milliseconds since 1970. Of two members at one address, the newer one wins.
    pub generation: u64,
    /// The services that it runs.
    pub services: Services,
    /// `host:port` at which clients reach its frontend; empty without one.
    pub public: Arc<str>,
}

impl Member {
    /// Whether the node runs `service`.
    pub fn runs(&self, service: Service) -> bool {
        self.services.contains(service)
    }

    /// Returns true if both addresses are at most 300 bytes. Peers reject members with longer ones.
    pub fn fits(&self) -> bool {
        self.address.len().max(self.public.len()) <= ADDRESS_MAX
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.address, self.services)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_of_services() {
        let some: Services = [Service::Matching, Service::Frontend].into_iter().collect();
        assert_eq!(some.to_string(), "frontend,matching");
        assert!(some.contains(Service::Matching) && !some.contains(Service::History));
        assert_eq!(Service::ALL.into_iter().collect::<Services>(), Services::all());
        assert_eq!(Services::default().iter().count(), 0);
    }

    #[test]
    fn unknown_service_bits_are_preserved() {
        let newer = Services::from_bits(0x82);
        assert_eq!(newer.iter().collect::<Vec<_>>(), [Service::History]);
        assert_eq!(newer.bits(), 0x82);
    }
}
