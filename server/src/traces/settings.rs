//! Trace export and sampling settings, from the `otel` section and the `OTEL_*` environment variables.

use std::{borrow::Cow, sync::Arc, time::Duration};

use perdure_config::static_config::{ClientTls, Otel, Retry, ServerTls, Signal};
use perdure_rpc::trace::Sampling;
use perdure_tls::ClientSide;
use tonic::{
    metadata::{Ascii, MetadataKey, MetadataValue},
    transport::Uri,
};
use tracing::warn;

use crate::StartError;

/// The default collector endpoint for gRPC.
const ENDPOINT: &str = "http://localhost:4317";

/// The default collector endpoint for `http/protobuf`.
const HTTP_ENDPOINT: &str = "http://localhost:4318";

/// The default prefix of `service.name`, as in `io.temporal.frontend`.
const SERVICE_NAME: &str = "io.temporal";

/// Headers sent with every export.
type Headers = Vec<(MetadataKey<Ascii>, MetadataValue<Ascii>)>;

type Variable<'v> = &'v dyn Fn(&str) -> Option<String>;

/// Trace export and sampling settings.
pub(super) struct TraceSettings {
    /// `host:port` of the collector.
    pub(super) endpoint: String,
    /// Where spans are posted with `http/protobuf`; `None` with gRPC.
    pub(super) url: Option<Uri>,
    pub(super) tls: Option<Arc<ClientSide>>,
    /// Overrides the `:authority` header, which defaults to the endpoint.
    pub(super) authority: Option<String>,
    pub(super) user_agent: String,
    pub(super) headers: Headers,
    pub(super) compressed: bool,
    pub(super) connect_timeout: Duration,
    pub(super) timeout: Duration,
    pub(super) retry: Retry,
    pub(super) sampling: Sampling,
    pub(super) service_name: String,
    /// Resource attributes of all spans.
    pub(super) attributes: Vec<(String, String)>,
}

impl TraceSettings {
    /// Returns `None` if tracing is off. As in Temporal, an exporter in the environment overrides the file.
    pub(super) fn read(otel: &Otel, variable: Variable<'_>) -> Result<Option<Self>, StartError> {
        let variable = &|name: &str| variable(name).filter(|value| !value.is_empty());
        if variable("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Ok(None);
        }
        let settings = match variable("OTEL_TRACES_EXPORTER") {
            None => Self::of_file(otel, variable)?,
            Some(exporters) => {
                let mut otlp = false;
                for exporter in exporters.split(',').map(str::trim) {
                    match exporter {
                        "otlp" => otlp = true,
                        "none" => {}
                        other => ignore(&usage(format!("OTEL_TRACES_EXPORTER takes otlp or none, not {other:?}"))),
                    }
                }
                // Disable tracing rather than send spans to the wrong collector or without credentials.
                let unusable = |error: &StartError| warn!(%error, "tracing is disabled");
                otlp.then(|| Self::of_variables(variable).inspect_err(unusable).ok()).flatten()
            }
        };
        Ok(settings)
    }

    fn usual(endpoint: String, variable: Variable<'_>) -> Self {
        Self {
            endpoint,
            url: None,
            tls: None,
            authority: None,
            user_agent: concat!("perdure/", env!("CARGO_PKG_VERSION")).to_owned(),
            headers: Vec::new(),
            compressed: false,
            connect_timeout: Duration::from_secs(10),
            timeout: Duration::from_secs(10),
            retry: Retry::default(),
            sampling: sampling(variable).inspect_err(ignore).unwrap_or(Sampling::USUAL),
            service_name: variable("OTEL_SERVICE_NAME").unwrap_or_else(|| SERVICE_NAME.to_owned()),
            attributes: match variable("OTEL_RESOURCE_ATTRIBUTES") {
                Some(pairs) => self::pairs("OTEL_RESOURCE_ATTRIBUTES", &pairs).inspect_err(ignore).unwrap_or_default(),
                None => Vec::new(),
            },
        }
    }

    /// Uses the file's last trace exporter, as Temporal does.
    fn of_file(otel: &Otel, variable: Variable<'_>) -> Result<Option<Self>, StartError> {
        let traces = |signal: Option<Signal>| matches!(signal, Some(Signal::Trace | Signal::Traces));
        let Some(exporter) = otel.exporters.iter().rfind(|exporter| traces(*exporter.kind.signal)) else {
            return Ok(None);
        };
        let spec = &exporter.spec;
        let named = otel.connections.iter().find(|connection| *connection.metadata.name == *spec.connection_name);
        let connection = match named.filter(|_| !spec.connection_name.is_empty()) {
            Some(named) => &named.spec,
            None => &spec.connection,
        };
        let endpoint = if connection.endpoint.is_empty() { ENDPOINT } else { connection.endpoint.as_str() };
        let (address, _) = address(endpoint).map_err(|why| usage(format!("otel: the endpoint {why}")))?;
        let mut settings = Self::usual(address, variable);
        // The file has no keys for certificates.
        settings.tls = tls(!*connection.insecure, &|name| of_traces(variable, name))?;
        settings.authority = Some(connection.authority.value.clone()).filter(|name| !name.is_empty());
        if !connection.user_agent.is_empty() {
            settings.user_agent.clone_from(&connection.user_agent);
        }
        let headers = spec.headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        settings.headers = self::headers("otel.exporters", headers)?;
        settings.connect_timeout = *connection.connect_params.min_connect_timeout;
        settings.timeout = *spec.timeout;
        settings.retry = spec.retry.clone();
        Ok(Some(settings))
    }

    fn over_grpc(variable: Variable<'_>) -> Result<Self, StartError> {
        let of = |name: &str| of_traces(variable, name);
        let endpoint = of("ENDPOINT").unwrap_or_else(|| ENDPOINT.to_owned());
        let (address, scheme) =
            address(&endpoint).map_err(|why| usage(format!("OTEL_EXPORTER_OTLP_ENDPOINT: {why}")))?;
        let insecure = of("INSECURE").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let secure = scheme.map_or(!insecure, |scheme| scheme == "https");
        Ok(Self { tls: tls(secure, &of)?, ..Self::usual(address, variable) })
    }

    /// The traces endpoint is a full URL. The general endpoint gets `/v1/traces` appended.
    fn over_http(variable: Variable<'_>) -> Result<Self, StartError> {
        let text = variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT").unwrap_or_else(|| {
            let base = variable("OTEL_EXPORTER_OTLP_ENDPOINT").unwrap_or_else(|| HTTP_ENDPOINT.to_owned());
            format!("{}/v1/traces", base.trim_end_matches('/'))
        });
        let url = text.parse::<Uri>().ok().filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
        let host = url.as_ref().and_then(Uri::authority).map(ToString::to_string).filter(|host| !host.contains('@'));
        let Some((url, host)) = url.zip(host) else {
            return Err(usage(
                "OTEL_EXPORTER_OTLP_ENDPOINT takes http://host:port or https://host:port with http/protobuf".to_owned(),
            ));
        };
        let tls = tls(url.scheme_str() == Some("https"), &|name| of_traces(variable, name))?;
        Ok(Self { url: Some(url), tls, ..Self::usual(host, variable) })
    }

    fn of_variables(variable: Variable<'_>) -> Result<Self, StartError> {
        let of = |name: &str| of_traces(variable, name);
        let mut settings = match of("PROTOCOL").as_deref() {
            None | Some("grpc") => Self::over_grpc(variable)?,
            Some("http/protobuf") => Self::over_http(variable)?,
            Some(other) => {
                return Err(usage(format!("OTEL_EXPORTER_OTLP_PROTOCOL takes grpc or http/protobuf, not {other:?}")));
            }
        };
        settings.compressed = match of("COMPRESSION").as_deref() {
            None | Some("none") => false,
            Some("gzip") => true,
            Some(other) => {
                ignore(&usage(format!("OTEL_EXPORTER_OTLP_COMPRESSION takes gzip or none, not {other:?}")));
                false
            }
        };
        if let Some(timeout) = of("TIMEOUT") {
            match timeout.parse() {
                Ok(millis) => settings.timeout = Duration::from_millis(millis),
                Err(_) => ignore(&usage(format!("OTEL_EXPORTER_OTLP_TIMEOUT takes milliseconds, not {timeout:?}"))),
            }
        }
        if let Some(given) = of("HEADERS") {
            let given = pairs("OTEL_EXPORTER_OTLP_HEADERS", &given)?;
            let headers = given.iter().map(|(name, value)| (name.as_str(), value.as_str()));
            settings.headers = self::headers("OTEL_EXPORTER_OTLP_HEADERS", headers)?;
        }
        Ok(settings)
    }
}

fn usage(text: String) -> StartError {
    StartError::Usage(text)
}

/// Logs an invalid variable. These are often set for a whole host, and the specification says to warn and continue.
fn ignore(error: &StartError) {
    warn!(%error, "an OpenTelemetry variable is ignored");
}

/// Reads an exporter variable. The trace-specific one overrides the general one.
fn of_traces(variable: Variable<'_>, name: &str) -> Option<String> {
    variable(&format!("OTEL_EXPORTER_OTLP_TRACES_{name}")).or_else(|| variable(&format!("OTEL_EXPORTER_OTLP_{name}")))
}

/// TLS with the certificates that the environment names; `None` if TLS is off.
fn tls(secure: bool, of: Variable<'_>) -> Result<Option<Arc<ClientSide>>, StartError> {
    let file = |name: &str| of(name).unwrap_or_default();
    let client = ClientTls {
        force_tls: secure.into(),
        root_ca_files: of("CERTIFICATE").filter(|_| secure).into_iter().map(Into::into).collect(),
        ..ClientTls::default()
    };
    let own_certificate = ServerTls {
        cert_file: file("CLIENT_CERTIFICATE").into(),
        key_file: file("CLIENT_KEY").into(),
        ..ServerTls::default()
    };
    let side = ClientSide::new(&client, &own_certificate);
    side.map(|side| side.map(Arc::new)).map_err(|problem| usage(format!("TLS with the collector: {}", problem.cause)))
}

/// `host:port` of an endpoint, and its scheme if it has one.
fn address(endpoint: &str) -> Result<(String, Option<&str>), String> {
    let wrong = || format!("{endpoint:?} is no address; write host:port, or http://host:port");
    let (scheme, rest) = match endpoint.split_once("://") {
        Some((scheme @ ("http" | "https"), rest)) => (Some(scheme), rest),
        Some(("dns", rest)) => (None, rest.trim_start_matches('/')),
        Some(_) => return Err(wrong()),
        None => (None, endpoint),
    };
    let place = rest.trim_end_matches('/');
    let authority: tonic::codegen::http::uri::Authority = place.parse().map_err(|_| wrong())?;
    if authority.host().is_empty() || authority.as_str().contains('@') {
        return Err(wrong());
    }
    let usual = if scheme == Some("https") { 443 } else { 4317 };
    Ok((format!("{}:{}", authority.host(), authority.port_u16().unwrap_or(usual)), scheme))
}

/// Parses `name=value,...` with percent-encoded values.
fn pairs(variable: &str, text: &str) -> Result<Vec<(String, String)>, StartError> {
    let pair = |pair: &str| {
        let (name, value) = pair.split_once('=')?;
        let name = name.trim();
        (!name.is_empty()).then(|| Some((name.to_owned(), unescaped(value.trim())?.into_owned())))?
    };
    let given = text.split(',').filter(|pair| !pair.trim().is_empty());
    given.map(pair).collect::<Option<_>>().ok_or_else(|| usage(format!("{variable} takes name=value,name=value")))
}

fn unescaped(text: &str) -> Option<Cow<'_, str>> {
    if !text.contains('%') {
        return Some(Cow::Borrowed(text));
    }
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        rest = after;
        bytes.push(match first {
            b'%' => {
                let (digits, after) = rest.split_at_checked(2)?;
                rest = after;
                u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?
            }
            plain => *plain,
        });
    }
    String::from_utf8(bytes).ok().map(Cow::Owned)
}

fn headers<'h>(key: &str, given: impl Iterator<Item = (&'h str, &'h str)>) -> Result<Headers, StartError> {
    let header = |(name, value): (&str, &str)| {
        let name = MetadataKey::from_bytes(name.to_ascii_lowercase().as_bytes()).ok();
        let mut value: Option<MetadataValue<Ascii>> = value.parse().ok();
        // These headers are usually tokens.
        value.iter_mut().for_each(|value| value.set_sensitive(true));
        name.zip(value)
    };
    given.map(header).collect::<Option<_>>().ok_or_else(|| usage(format!("{key} has a header that cannot be sent")))
}

fn sampling(variable: Variable<'_>) -> Result<Sampling, StartError> {
    let Some(sampler) = variable("OTEL_TRACES_SAMPLER") else { return Ok(Sampling::USUAL) };
    let (follows_clients, rule) = match sampler.strip_prefix("parentbased_") {
        Some(rule) => (true, rule),
        None => (false, sampler.as_str()),
    };
    let share = match rule {
        "always_on" => 1.0,
        "always_off" => 0.0,
        "traceidratio" => {
            match variable("OTEL_TRACES_SAMPLER_ARG") {
                None => 1.0,
                Some(share) => share.parse().ok().filter(|share| (0.0..=1.0).contains(share)).ok_or_else(|| {
                    usage(format!("OTEL_TRACES_SAMPLER_ARG takes a ratio from 0 to 1, not {share:?}"))
                })?,
            }
        }
        _other => {
            return Err(usage(format!(
                "OTEL_TRACES_SAMPLER takes always_on, always_off or traceidratio, or one of them after parentbased_, not \
                 {sampler:?}"
            )));
        }
    };
    Ok(Sampling { follows_clients, share })
}
