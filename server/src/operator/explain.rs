//! `perdure auth explain`: shows the authorization decision for a call, and its reason.

use std::{net::IpAddr, path::PathBuf, sync::Arc};

use clap::{Args, Subcommand};
use perdure_auth::{CallTarget, Guard, Own, Visitor, explained, method};
use perdure_config::Environment;
use perdure_kernel::Clock;
use perdure_runtime::SystemClock;
use perdure_tls::Certificate;

use super::print;
use crate::{ConfigSource, StartError, config_flags::ConfigFlags, files, node::KeyFetcher};

const EXAMPLES: &str = "\
Examples:
  Whether the bearer of a token may start workflows in a namespace:
      perdure auth explain --config-file production.yaml --token-file token \\
          --method StartWorkflowExecution --namespace billing
  The same for the owner of a certificate, where rules name certificates:
      perdure auth explain --config-file production.yaml --certificate-file worker.pem \\
          --method PollWorkflowTaskQueue --namespace billing

Exit codes:
  0  the call would be allowed
  1  it would be denied
  2  bad flag or configuration";

/// Subcommands of `perdure auth`.
#[derive(Subcommand)]
pub(crate) enum AuthCommand {
    /// Show whether a call would be authorized, and why.
    #[command(args_override_self = true, after_help = EXAMPLES)]
    Explain(ExplainFlags),
}

#[derive(Args)]
pub(crate) struct ExplainFlags {
    #[command(flatten)]
    config: ConfigFlags,
    /// File with the caller's token.
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// File with the caller's certificate.
    #[arg(long, value_name = "FILE")]
    certificate_file: Option<PathBuf>,
    /// The API method, such as StartWorkflowExecution.
    #[arg(long, value_name = "NAME")]
    method: String,
    /// The namespace of the call.
    #[arg(long, short, value_name = "NAME", default_value = "")]
    namespace: String,
    /// A request header, for an external authorizer; repeatable.
    #[arg(long, value_name = "NAME=VALUE", value_parser = header)]
    header: Vec<(String, String)>,
    /// The caller's IP address, for an external authorizer.
    #[arg(long, value_name = "IP")]
    peer_address: Option<IpAddr>,
}

fn header(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').filter(|(name, _)| !name.is_empty()).ok_or("write NAME=VALUE")?;
    Ok((name.to_lowercase(), value.to_owned()))
}

/// Options of `auth explain`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExplainOptions {
    source: ConfigSource,
    token_file: Option<PathBuf>,
    certificate_file: Option<PathBuf>,
    method: String,
    namespace: String,
    headers: Vec<(String, String)>,
    peer_address: Option<IpAddr>,
}

impl AuthCommand {
    pub(crate) fn into_options(self, environment: Environment<'_>) -> Result<ExplainOptions, StartError> {
        let Self::Explain(ExplainFlags {
            config,
            token_file,
            certificate_file,
            method,
            namespace,
            header,
            peer_address,
        }) = self;
        Ok(ExplainOptions {
            source: config.source(environment)?,
            token_file,
            certificate_file,
            method,
            namespace,
            headers: header,
            peer_address,
        })
    }
}

pub(super) async fn explain(options: &ExplainOptions) -> Result<(), StartError> {
    let api = method(&options.method).map_err(StartError::Usage)?;
    let loaded = options.source.load(&|name| std::env::var(name).ok())?;
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
    let guard = Guard::new(&loaded.config.global.authorization, Own::default(), Arc::new(KeyFetcher::new()), &clock);
    let guard = guard.map_err(|problem| loaded.refused(vec![problem]))?;
    let Some(guard) = guard else {
        print("allowed: global.authorization names no authorizer, so every call is allowed");
        return Ok(());
    };
    if let Some((keys, _)) = guard.keys() {
        keys.refresh(clock.time_of_day()).await.into_iter().for_each(|failure| print(&format!("keys: {failure}")));
    }
    let read = |path: &PathBuf| {
        files::read(path).map_err(|error| StartError::Usage(format!("{} cannot be read: {error}", path.display())))
    };
    let token = options.token_file.as_ref().map(read).transpose()?;
    // The file holds either a whole header value or a bare token.
    let token = token.map(|text| text.trim().to_owned()).map(|text| match text.split_once(' ') {
        Some(_) => text,
        None => format!("Bearer {text}"),
    });
    let certificate = options.certificate_file.as_ref().map(|path| {
        let certificate = Certificate::read_pem(&read(path)?);
        certificate.ok_or_else(|| StartError::Usage(format!("{} holds no certificate", path.display())))
    });
    let visitor = Visitor::new(certificate.transpose()?);
    let target = CallTarget { api: &api, namespace: &options.namespace, request: &() };
    let context = (options.peer_address, options.headers.as_slice());
    let explanation = explained(&guard, &visitor, token.as_deref(), context, &target, clock.now()).await;
    print(&explanation.text);
    if explanation.allowed { Ok(()) } else { Err(StartError::Failed("the call would be denied".to_owned())) }
}
