//! Where a call comes from, and its headers.

use std::{collections::BTreeMap, fmt, net::IpAddr};

/// Where a call comes from, and its headers.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct CallContext {
    /// The other end of the connection, which is the proxy if there is one. `None` for a call within the process.
    pub address: Option<IpAddr>,
    /// The headers that [`Authorizer::reads_header`](crate::Authorizer::reads_header) selects, by their names in lower
    /// case. The values of a repeated header are joined with commas. The client chooses them all.
    pub headers: BTreeMap<String, String>,
}

impl CallContext {
    pub(crate) fn new<'a>(address: Option<IpAddr>, headers: impl Iterator<Item = (&'a str, &'a [u8])>) -> Self {
        // A listener on `::` sees IPv4 clients as `::ffff:a.b.c.d`, which no IPv4 range of a policy would match.
        let mut context = Self { address: address.map(|address| address.to_canonical()), headers: BTreeMap::new() };
        for (name, value) in headers {
            // Invalid bytes are replaced. Dropping the header would hide it from a policy that denies by it.
            let value = String::from_utf8_lossy(value);
            let joined = context.headers.entry(name.to_owned()).and_modify(|joined| joined.push(','));
            joined.or_default().push_str(&value);
        }
        context
    }
}

// Values may be credentials.
impl fmt::Debug for CallContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CallContext").field("address", &self.address).field("headers", &self.headers.keys()).finish()
    }
}
