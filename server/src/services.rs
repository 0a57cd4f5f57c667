//! Which of Temporal's services a process runs.

use perdure_membership::{Service, Services};

use crate::StartError;

/// The frontend for the cluster's own tools and workers. It skips authorization.
pub(crate) const INTERNAL_FRONTEND: &str = "internal-frontend";

/// Which frontend ports a node opens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Frontends {
    /// Those of `services.frontend`, and of `services.internal-frontend` if there is one.
    #[default]
    Both,
    /// Those of `services.frontend` and `services.console`.
    Public,
    /// Those of `services.internal-frontend`.
    Internal,
}

impl Frontends {
    /// Whether the ports of a section of `services` are opened.
    pub(crate) fn opens(self, section: &str) -> bool {
        self == Self::Both || (self == Self::Internal) == (section == INTERNAL_FRONTEND)
    }
}

/// Parses service names; no names means all services. `source` is the flag or variable, for the error message.
pub(crate) fn named(names: &[String], source: &str) -> Result<(Services, Frontends), StartError> {
    // Temporal's container image separates them by colons, commas or blanks.
    let names = names.iter().flat_map(|list| list.split([',', ':', ' '])).filter(|name| !name.is_empty());
    let names: Vec<&str> = names.collect();
    let service = |name: &str| match name {
        INTERNAL_FRONTEND => Some(Service::Frontend),
        _ => Service::ALL.into_iter().find(|service| service.name() == name),
    };
    if let Some(unknown) = names.iter().find(|name| service(name).is_none()) {
        let known = Service::ALL.map(Service::name).join(", ");
        return Err(StartError::Usage(format!(
            "{source}: there is no service {unknown:?}; the services are {known}, {INTERNAL_FRONTEND}"
        )));
    }
    let frontends = match (names.contains(&Service::Frontend.name()), names.contains(&INTERNAL_FRONTEND)) {
        (true, false) => Frontends::Public,
        (false, true) => Frontends::Internal,
        (true, true) | (false, false) => Frontends::Both,
    };
    let services = if names.is_empty() { Services::all() } else { names.into_iter().filter_map(service).collect() };
    Ok((services, frontends))
}

/// The services that are not in `services`, for messages.
pub(crate) fn missing(services: Services) -> String {
    let missing: Services = Service::ALL.into_iter().filter(|service| !services.contains(*service)).collect();
    missing.to_string().replace(',', ", ")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn read(names: &[&str]) -> Result<String, String> {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        named(&names, "--service")
            .map(|(services, frontends)| format!("{services} {frontends:?}"))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn any_mix_can_be_named() {
        for (names, expected) in [
            (&[][..], "frontend,history,matching,worker Both"),
            (&["", " "], "frontend,history,matching,worker Both"),
            (&["worker", "matching"], "matching,worker Both"),
            (&["history:matching"], "history,matching Both"),
            (&["frontend"], "frontend Public"),
            (&["history, history", "internal-frontend"], "frontend,history Internal"),
            (&["frontend:internal-frontend"], "frontend Both"),
        ] {
            assert_eq!(read(names).unwrap(), expected, "{names:?}");
        }
        assert_eq!(missing([Service::History].into_iter().collect()), "frontend, matching, worker");
    }

    #[test]
    fn what_is_no_service_is_refused() {
        assert!(read(&["fronted"]).unwrap_err().starts_with("--service: there is no service \"fronted\""));
    }
}
