//! The user's codec server, which decodes custom-encoded payloads and encodes inputs. Only the browser calls it, so a
//! user cannot make this server call an arbitrary address (SSRF).

/// Maximum endpoint length in bytes.
const ENDPOINT_MAX: usize = 1000;

/// A codec server, and which credentials it receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Codec {
    /// Base URL of `decode` and `encode`.
    pub(crate) endpoint: String,
    /// Whether it receives the user's sign-in token.
    pub(crate) takes_token: bool,
    /// Whether the browser sends cross-origin credentials, such as cookies.
    pub(crate) takes_credentials: bool,
}

impl Codec {
    /// A codec server that receives no credentials.
    ///
    /// # Errors
    ///
    /// The endpoint is invalid. The text gives the remedy.
    pub fn at(endpoint: &str) -> Result<Self, String> {
        Self::typed(endpoint, false, false)
    }

    /// Validates the settings that a user entered.
    ///
    /// # Errors
    ///
    /// The endpoint is invalid, or would receive the token without TLS. The text gives the remedy.
    pub(crate) fn typed(endpoint: &str, takes_token: bool, takes_credentials: bool) -> Result<Self, String> {
        let endpoint = endpoint.trim_end_matches('/').to_owned();
        let codec = Self { endpoint, takes_token, takes_credentials };
        let is_plain = codec.endpoint.bytes().all(|byte| byte.is_ascii_graphic() && !b";,'\"\\<>".contains(&byte));
        if codec.origin().is_none() || !is_plain || codec.endpoint.len() > ENDPOINT_MAX {
            return Err("The endpoint must start with http:// or https:// and contain no spaces.".to_owned());
        }
        if takes_token && !codec.endpoint.starts_with("https://") {
            return Err("The access token can only be passed to an https:// endpoint.".to_owned());
        }
        Ok(codec)
    }

    /// Parses the cookie value.
    pub(crate) fn kept(text: &str) -> Option<Self> {
        let (flags, endpoint) = text.split_at_checked(2)?;
        Self::typed(endpoint, flags.starts_with('1'), flags.ends_with('1')).ok()
    }

    /// Formats the cookie value.
    pub(crate) fn to_keep(&self) -> String {
        format!("{}{}{}", u8::from(self.takes_token), u8::from(self.takes_credentials), self.endpoint)
    }

    /// The endpoint's origin, for the Content Security Policy.
    pub(crate) fn origin(&self) -> Option<&str> {
        let (scheme, rest) =
            self.endpoint.split_once("://").filter(|(scheme, _)| ["http", "https"].contains(scheme))?;
        let host = rest.split(['/', '?', '#']).next().filter(|host| !host.is_empty() && !host.contains(['*', '@']))?;
        self.endpoint.get(..scheme.len() + "://".len() + host.len())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn codec_settings_round_trip_through_the_cookie() {
        let codec = Codec::typed("https://codec.example:81/v1/", true, false).unwrap();
        assert_eq!(
            (codec.endpoint.as_str(), codec.origin()),
            ("https://codec.example:81/v1", Some("https://codec.example:81"))
        );
        assert_eq!(Codec::kept(&codec.to_keep()), Some(codec));
        assert!(Codec::typed("http://localhost:8081", false, true).is_ok());
    }

    #[test]
    fn unsafe_endpoints_are_rejected() {
        for endpoint in [
            "",
            "localhost:8081",
            "ftp://a",
            "https://",
            "https://a b",
            "https://a;script-src *",
            "https://*",
            "https://*.example",
            "javascript://a",
            "https://a,b",
            "https://me@a",
            "https://ä",
        ] {
            assert!(Codec::typed(endpoint, false, false).is_err(), "{endpoint}");
        }
        assert!(Codec::typed("http://localhost:8081", true, false).unwrap_err().contains("https"));
        for kept in ["", "0", "00", "é", "11http://a"] {
            assert_eq!(Codec::kept(kept), None, "{kept}");
        }
    }
}
