//! The address that a service listens on.

use std::net::{IpAddr, Ipv4Addr};

use perdure_config::static_config::Rpc;

use crate::StartError;

/// The environment variable that overrides the address of `bindOnLocalHost`.
const LOCALHOST: &str = "LOCALHOST_IP";

/// A service's bind address: loopback with `bindOnLocalHost`, else `bindOnIP`, else this machine's routable address.
pub(crate) fn address(rpc: &Rpc) -> Result<IpAddr, StartError> {
    if *rpc.bind_on_localhost {
        return match std::env::var(LOCALHOST).ok().filter(|text| !text.is_empty()) {
            Some(text) => text.parse().map_err(|_| {
                StartError::Usage(format!("{LOCALHOST} takes an IP address such as 127.0.0.1, not {text:?}"))
            }),
            None => Ok(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        };
    }
    if let Some(address) = *rpc.bind_on_ip {
        return Ok(address);
    }
    of_this_machine(rpc)
}

/// The address at which other hosts reach this machine.
pub(crate) fn of_this_machine(rpc: &Rpc) -> Result<IpAddr, StartError> {
    let interfaces = if_addrs::get_if_addrs()
        .map_err(|error| StartError::Failed(format!("the machine's addresses cannot be read: {error}")))?;
    own(interfaces.iter().map(if_addrs::Interface::ip)).ok_or_else(|| {
        StartError::Usage(format!(
            "{} has no address to listen on, and the machine has none of its own; write bindOnIP or bindOnLocalHost",
            rpc.origin.path
        ))
    })
}

/// Picks an address that is neither loopback nor link-local. IPv4 is preferred.
fn own(addresses: impl Iterator<Item = IpAddr>) -> Option<IpAddr> {
    let usable = |address: &IpAddr| match address {
        IpAddr::V4(address) => !address.is_loopback() && !address.is_link_local(),
        IpAddr::V6(address) => !address.is_loopback() && !address.is_unicast_link_local(),
    };
    addresses.filter(usable).min_by_key(IpAddr::is_ipv6)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use perdure_config::static_config::StaticConfig;

    use super::*;

    #[test]
    fn the_address_is_as_configured() {
        for (text, expected) in
            [("bindOnLocalHost: true", "127.0.0.1"), ("bindOnIP: 0.0.0.0", "0.0.0.0"), ("bindOnIP: '::1'", "::1")]
        {
            let (config, _) = StaticConfig::read(&[&format!("services: {{frontend: {{rpc: {{{text}}}}}}}")]);
            let address = address(&config.services["frontend"].rpc).unwrap();
            assert_eq!(address, expected.parse::<IpAddr>().unwrap(), "{text}");
        }
    }

    #[test]
    fn a_routable_address_is_preferred() {
        for (addresses, expected) in [
            (&["127.0.0.1", "::1"][..], None),
            (&["127.0.0.1", "fe80::1", "2001:db8::1", "10.0.0.7", "10.0.0.8"], Some("10.0.0.7")),
            (&["169.254.1.1", "2001:db8::1"], Some("2001:db8::1")),
        ] {
            let found = own(addresses.iter().map(|text| text.parse().unwrap()));
            assert_eq!(found, expected.map(|text: &str| text.parse().unwrap()));
        }
    }
}
