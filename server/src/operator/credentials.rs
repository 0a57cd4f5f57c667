//! The TLS and token flags of commands that call a server, as in the `temporal` CLI.

use std::{convert::Infallible, fmt, str::FromStr};

use clap::Args;
use perdure_config::static_config::{ClientTls, ServerTls};
use perdure_tls::ClientSide;

use crate::StartError;

/// Set on each flag, because `next_help_heading` would also apply to the flags that follow in a parent command.
const HEADING: &str = "Security";

/// TLS and token of a command's connection.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Credentials {
    /// Connect with TLS. Implied by any other --tls flag.
    #[arg(long, global = true, env = "TEMPORAL_TLS", value_parser = clap::builder::BoolishValueParser::new(), num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL", hide_env = true, help_heading = HEADING)]
    tls: Option<bool>,
    /// CA certificates that verify the server. [default: the system's]
    #[arg(long, global = true, value_name = "FILE", env = "TEMPORAL_TLS_SERVER_CA_CERT_PATH", hide_env = true, help_heading = HEADING)]
    tls_ca_path: Option<String>,
    /// Client certificate.
    #[arg(long, global = true, value_name = "FILE", env = "TEMPORAL_TLS_CLIENT_CERT_PATH", hide_env = true, help_heading = HEADING)]
    tls_cert_path: Option<String>,
    /// Private key of the client certificate.
    #[arg(long, global = true, value_name = "FILE", env = "TEMPORAL_TLS_CLIENT_KEY_PATH", hide_env = true, help_heading = HEADING)]
    tls_key_path: Option<String>,
    /// Name to verify in the server's certificate. [default: the host of the address]
    #[arg(long, global = true, value_name = "NAME", env = "TEMPORAL_TLS_SERVER_NAME", hide_env = true, help_heading = HEADING)]
    tls_server_name: Option<String>,
    /// Do not verify the server's certificate.
    #[arg(long, global = true, help_heading = HEADING)]
    tls_disable_host_verification: bool,
    /// Bearer token to send.
    #[arg(long, global = true, value_name = "TOKEN", env = "TEMPORAL_API_KEY", hide_env = true, help_heading = HEADING)]
    api_key: Option<Secret>,
}

/// A string that `Debug` redacts.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Secret(pub(crate) String);

impl FromStr for Secret {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

impl Credentials {
    /// Strips an `http://` or `https://` scheme from `address` and returns `host:port`. `https://` turns TLS on.
    /// `http://` does not turn it off, so a token is never sent in plaintext when a TLS flag is set.
    pub(super) fn apply_scheme(&mut self, address: String) -> Result<String, StartError> {
        let Some((scheme, rest)) = address.split_once("://") else { return Ok(address) };
        let (scheme, host_port) = (scheme.to_ascii_lowercase(), rest.strip_suffix('/').unwrap_or(rest));
        let is_host_port = !host_port.contains(['/', '@', '?', '#'])
            && host_port.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
        if !is_host_port || !matches!(scheme.as_str(), "http" | "https") {
            // The address is not echoed, because a URL can contain a password.
            return Err(StartError::Usage(
                "invalid --address: it takes HOST:PORT, http://HOST:PORT or https://HOST:PORT".to_owned(),
            ));
        }
        if scheme == "https" {
            self.tls = Some(true);
        }
        Ok(host_port.to_owned())
    }

    /// The value of the `authorization` header.
    pub(crate) fn bearer(&self) -> Option<String> {
        self.api_key.as_ref().filter(|key| !key.0.is_empty()).map(|key| format!("Bearer {}", key.0))
    }

    /// The TLS client that the flags describe; `None` for plaintext.
    pub(crate) fn tls(&self) -> Result<Option<ClientSide>, StartError> {
        let (client, own_certificate) = self.sections();
        ClientSide::new(&client, &own_certificate).map_err(|problem| {
            let text = problem.cause.to_string();
            let flags =
                [("rootCaFiles", "--tls-ca-path"), ("certFile", "--tls-cert-path"), ("keyFile", "--tls-key-path")];
            StartError::Usage(flags.iter().fold(text, |text, (key, flag)| text.replace(key, flag)))
        })
    }

    /// The flags as sections of a static configuration.
    pub(super) fn sections(&self) -> (ClientTls, ServerTls) {
        let text = |flag: &Option<String>| flag.clone().unwrap_or_default().into();
        let parts = [&self.tls_ca_path, &self.tls_cert_path, &self.tls_key_path, &self.tls_server_name];
        let client = ClientTls {
            root_ca_files: self.tls_ca_path.iter().cloned().map(Into::into).collect(),
            server_name: text(&self.tls_server_name),
            disable_host_verification: self.tls_disable_host_verification.into(),
            force_tls: (self.tls.unwrap_or(false)
                || self.tls_disable_host_verification
                || parts.iter().any(|part| part.is_some()))
            .into(),
            ..ClientTls::default()
        };
        let own_certificate = ServerTls {
            cert_file: text(&self.tls_cert_path),
            key_file: text(&self.tls_key_path),
            ..ServerTls::default()
        };
        (client, own_certificate)
    }
}
