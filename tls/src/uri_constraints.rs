//! Name constraints on URIs (RFC 5280, 4.2.1.10), which limit a CA to the SPIFFE ids of a trust domain.

/// The URI subtrees of one CA certificate. Each is a host, or with a leading dot every host below a domain.
#[derive(Debug, Default)]
pub(crate) struct UriConstraints {
    pub(crate) permitted: Vec<String>,
    pub(crate) excluded: Vec<String>,
}

impl UriConstraints {
    /// Whether a certificate below the CA may have these URIs. `None` stands for names that could not be read.
    pub(crate) fn allow(&self, uris: Option<&[String]>) -> bool {
        if self.permitted.is_empty() && self.excluded.is_empty() {
            return true;
        }
        uris.is_some_and(|uris| uris.iter().all(|uri| host(uri).is_some_and(|host| self.allow_host(&host))))
    }

    /// OpenSSL reads `example.org` as that host, and Go as the host with its subdomains. The stricter reading applies:
    /// the first where the subtree permits, the second where it excludes.
    fn allow_host(&self, host: &str) -> bool {
        let permits = |subtree: &String| host == subtree || (subtree.starts_with('.') && host.ends_with(subtree));
        let excludes = |subtree: &String| {
            permits(subtree) || host.ends_with(&format!(".{subtree}")) || !is_domain(subtree.trim_start_matches('.'))
        };
        (self.permitted.is_empty() || self.permitted.iter().any(permits)) && !self.excluded.iter().any(excludes)
    }
}

/// The host of `scheme://host[:port][/path]`, in lower case. `None` for every other form, since programs disagree on
/// what its host is.
fn host(uri: &str) -> Option<String> {
    let (_scheme, rest) = uri.split_once(':')?;
    let authority = rest.strip_prefix("//")?.split('/').next()?;
    let (host, port) = authority.split_once(':').unwrap_or((authority, ""));
    (is_domain(host) && port.bytes().all(|byte| byte.is_ascii_digit())).then(|| host.to_ascii_lowercase())
}

fn is_domain(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
    };
    text.split('.').all(is_label) && text.parse::<std::net::Ipv4Addr>().is_err()
}
