//! `publicClient`, `dcRedirectionPolicy`, `dynamicConfigClient` and `visibility`: small sections.

use std::time::Duration;

use super::{
    Service,
    read::{Entries, Item, section},
    scalar::choice,
};
use crate::{
    keys::nearest,
    problem::{Cause, Problems},
};

section! {
    /// How internal workers reach a frontend.
    pub struct PublicClient {
        /// The gRPC `host:port`. Without it, a frontend is found through membership.
        "hostPort" host_port: Item<String>,
        /// The HTTP `host:port`.
        "httpHostPort" http_host_port: Item<String>,
        /// The section of `global.tls` that they use. Without it, the section is chosen automatically.
        "forceTLSConfig" force_tls_config: Item<Option<ClientTlsChoice>>,
    }
}

section! {
    /// Redirection of calls for a namespace that is active in another cluster.
    pub struct DcRedirectionPolicy {
        /// Which calls are forwarded.
        "policy" policy: Item<Option<RedirectionPolicy>> = Some(RedirectionPolicy::Noop),
    }
    unread {
        "toDC": "no release reads it any more; remove it",
    }
}

section! {
    /// The file of dynamic configuration.
    pub struct DynamicConfigClient {
        /// Its path.
        "filepath" filepath: Item<String>,
        /// How often it is checked for changes.
        "pollInterval" poll_interval: Item<Duration>,
    }
}

section! {
    /// Settings of SQL visibility.
    pub struct Visibility {
        /// Columns for search attributes, by type.
        "persistenceCustomSearchAttributes" persistence_custom_search_attributes: Entries<Item<i64>>,
    }
}

choice! {
    /// Which part of `global.tls` internal workers use.
    pub enum ClientTlsChoice, any case: false {
        /// The `internode` section.
        Internode = "internode",
        /// The `frontend` section.
        Frontend = "frontend",
    }
}

choice! {
    /// Which calls are forwarded to another cluster.
    pub enum RedirectionPolicy, any case: false {
        /// None.
        Noop = "noop",
        /// Selected calls that change state.
        Selected = "selected-apis-forwarding",
        /// All.
        All = "all-apis-forwarding",
    }
}

/// The minimum `pollInterval`.
const POLL_INTERVAL_MIN: Duration = Duration::from_secs(5);

/// The maximum number of columns per type.
const COLUMNS_MAX: i64 = 99;

/// Types of search attributes.
const TYPES: &[&str] = &["Bool", "Datetime", "Double", "Int", "Keyword", "KeywordList", "Text"];

impl PublicClient {
    pub(super) fn check(&self, services: &Entries<Service>, problems: &mut Problems) {
        let given = [self.host_port.is_given(), self.http_host_port.is_given(), self.force_tls_config.is_some()];
        if services.contains_key("internal-frontend") && given.contains(&true) {
            problems.contradiction(
                self.origin.at,
                "publicClient and services.internal-frontend exclude each other; remove publicClient, internal \
                 workers then reach the internal frontend, or remove that service",
            );
        }
    }
}

impl DynamicConfigClient {
    pub(super) fn check(&self, problems: &mut Problems) {
        if self.origin.refused {
            return;
        }
        self.filepath.require(&self.origin, "filepath", "the path of the file", problems);
        let interval = &self.poll_interval;
        let key = self.origin.key("pollInterval");
        if interval.at.is_none() {
            problems.missing(self.origin.at, key, "the interval between checks of the file, such as 10s");
        } else if !interval.is_refused() && interval.value < POLL_INTERVAL_MIN {
            let (takes, given) = ("5s or more".to_owned(), format!("{:?}", interval.value));
            problems.add(interval.place(&self.origin), Cause::Value { key, takes, given });
        }
    }
}

impl Visibility {
    pub(super) fn check(&self, problems: &mut Problems) {
        for (name, count) in &self.persistence_custom_search_attributes {
            let key = format!("visibility.persistenceCustomSearchAttributes.{name}");
            let at = count.place(&self.origin);
            if !TYPES.contains(&name.as_str()) {
                let cause = Cause::UnknownKey { key: key.clone(), nearest: nearest(name, TYPES), known: TYPES };
                problems.add(at, cause);
            }
            if !(0..=COLUMNS_MAX).contains(&count.value) {
                let takes = format!("a number of columns from 0 to {COLUMNS_MAX}");
                problems.add(at, Cause::Value { key, takes, given: count.to_string() });
            }
        }
    }
}
