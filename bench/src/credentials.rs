//! TLS and token credentials of the load generator.

use std::{fs, path::PathBuf, sync::Arc};

use clap::Args;
use perdure_config::static_config::{ClientTls, ServerTls};
use perdure_tls::ClientSide;
use tonic::{
    Request, Status,
    metadata::{Ascii, MetadataValue},
    service::Interceptor,
};

/// The same flags as the Temporal CLI, but the token is read from a file to keep it out of process listings.
#[derive(Debug, Clone, Default, Args)]
pub struct Credentials {
    /// Connect with TLS, verifying the server against these CA certificates.
    #[arg(long, value_name = "FILE")]
    pub tls_ca_path: Option<String>,
    /// Client certificate.
    #[arg(long, value_name = "FILE", requires = "tls_ca_path")]
    pub tls_cert_path: Option<String>,
    /// Client private key.
    #[arg(long, value_name = "FILE", requires = "tls_cert_path")]
    pub tls_key_path: Option<String>,
    /// File containing the bearer token.
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
}

/// The authorization header, if there is a token.
#[derive(Clone, Debug, Default)]
pub struct Bearer(Option<MetadataValue<Ascii>>);

impl Credentials {
    /// The client TLS configuration, if requested.
    ///
    /// # Errors
    /// If a file is unusable.
    pub fn tls(&self) -> Result<Option<Arc<ClientSide>>, String> {
        let text = |flag: &Option<String>| flag.clone().unwrap_or_default().into();
        let client = ClientTls {
            root_ca_files: self.tls_ca_path.iter().cloned().map(Into::into).collect(),
            ..ClientTls::default()
        };
        let own_certificate = ServerTls {
            cert_file: text(&self.tls_cert_path),
            key_file: text(&self.tls_key_path),
            ..ServerTls::default()
        };
        let side = ClientSide::new(&client, &own_certificate).map_err(|problem| problem.cause.to_string())?;
        Ok(side.map(Arc::new))
    }

    /// The authorization header.
    ///
    /// # Errors
    /// If the file contains no token.
    pub fn bearer(&self) -> Result<Bearer, String> {
        let Some(file) = &self.token_file else { return Ok(Bearer::default()) };
        let wrong = |why: &dyn std::fmt::Display| format!("--token-file {}: {why}", file.display());
        let token = fs::read_to_string(file).map_err(|error| wrong(&error))?;
        let mut header: MetadataValue<Ascii> =
            format!("Bearer {}", token.trim()).parse().map_err(|_| wrong(&"it takes a token, on one line"))?;
        header.set_sensitive(true);
        Ok(Bearer(Some(header)))
    }
}

impl Interceptor for Bearer {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(header) = &self.0 {
            request.metadata_mut().insert("authorization", header.clone());
        }
        Ok(request)
    }
}
