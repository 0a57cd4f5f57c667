//! Opens Elasticsearch and OpenSearch from a static configuration.

use std::{path::PathBuf, sync::Arc, time::Duration};

use perdure_config::static_config::{
    AwsRequestSigning, ClientLogLevel, CredentialProvider, Elasticsearch, Scheme, Url,
};
use perdure_persistence::{SeparateVisibility, decorator::MetricsStore};
use perdure_persistence_elastic::{
    Address, AwsCredentials, AwsSigning, ElasticOpenError, ElasticOptions, ElasticStore, Login,
};
use perdure_runtime::SystemClock;
use tracing::warn;

use super::{cassandra::tls, servers::WAIT};
use crate::StartError;

/// The minimum idle timeout. Shorter values are raised to it, as in Temporal.
const IDLE_LEAST: Duration = Duration::from_secs(15);

/// Opens one index of a datastore, creating it if it is missing. Retries while the servers are unavailable.
pub(super) async fn open(
    elasticsearch: &Elasticsearch,
    index: &str,
) -> Result<Arc<dyn SeparateVisibility>, StartError> {
    let options = options(elasticsearch, index)?;
    let mut last_reason = String::new();
    loop {
        let error = match ElasticStore::open(options.clone(), Arc::new(SystemClock::new())).await {
            Ok(store) => return Ok(Arc::new(MetricsStore::new(Arc::new(store)))),
            Err(error) => error,
        };
        if !error.may_pass() {
            return Err(refused(&name(elasticsearch, index), &error));
        }
        let reason = error.to_string();
        if last_reason != reason {
            warn!("waiting for the visibility store: {reason}");
            last_reason = reason;
        }
        tokio::time::sleep(WAIT).await;
    }
}

/// Converts a failure to open the index to a [`StartError`].
pub(crate) fn refused(name: &str, error: &ElasticOpenError) -> StartError {
    let (path, problem) = (PathBuf::from(name), error.to_string());
    match error {
        ElasticOpenError::OtherFields { .. } => StartError::Schema { path, problem },
        ElasticOpenError::Options { .. } => StartError::Usage(format!("{name}: {problem}")),
        ElasticOpenError::Away { .. }
        | ElasticOpenError::Refused { .. }
        | ElasticOpenError::Foreign { .. }
        | ElasticOpenError::TooOld { .. }
        | ElasticOpenError::Failed { .. } => StartError::Database { path, problem },
    }
}

/// A short description of an index, for messages.
pub(super) fn name(elasticsearch: &Elasticsearch, index: &str) -> String {
    let index = elasticsearch.indices.get(index).map_or("", |index| index.value.as_str());
    let hosts: Vec<&str> = urls(elasticsearch).iter().map(|url| url.host.as_str()).collect();
    format!("index {index} at {}", hosts.join(", "))
}

fn urls(elasticsearch: &Elasticsearch) -> &[Url] {
    if elasticsearch.urls.is_empty() { std::slice::from_ref(&elasticsearch.url) } else { &elasticsearch.urls }
}

/// The options that a static configuration gives.
pub(super) fn options(elasticsearch: &Elasticsearch, index: &str) -> Result<ElasticOptions, StartError> {
    options_with(elasticsearch, index, &|name| std::env::var(name).ok())
}

fn options_with(
    elasticsearch: &Elasticsearch,
    index: &str,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<ElasticOptions, StartError> {
    let index = elasticsearch.indices.get(index).map_or("", |index| index.value.as_str());
    let login = Login { user: elasticsearch.username.value.clone(), password: elasticsearch.password.value.clone() };
    let idle = *elasticsearch.close_idle_connections_interval;
    Ok(ElasticOptions {
        login: Some(login).filter(|login| !login.user.is_empty()),
        signing: signing(&elasticsearch.aws_request_signing, environment)?,
        tls: elasticsearch.tls.as_ref().filter(|tls| *tls.enabled).map(tls).transpose()?,
        idle_timeout: (!idle.is_zero()).then_some(idle.max(IDLE_LEAST)),
        log_requests: match *elasticsearch.log_level {
            Some(ClientLogLevel::Trace | ClientLogLevel::Info) => true,
            Some(ClientLogLevel::Error) | None => false,
        },
        ..ElasticOptions::new(urls(elasticsearch).iter().map(address).collect(), index)
    })
}

fn address(url: &Url) -> Address {
    Address {
        tls: *url.scheme == Some(Scheme::Https),
        host: url.host.value.clone(),
        prefix: url.path.trim_end_matches('/').to_owned(),
        query: url.raw_query.value.clone(),
    }
}

fn signing(
    signing: &AwsRequestSigning,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<Option<AwsSigning>, StartError> {
    if !*signing.enabled {
        return Ok(None);
    }
    let variable = |name: &str| environment(name).filter(|value| !value.is_empty());
    let needed = |name: &str| {
        variable(name).ok_or_else(|| StartError::Usage(format!("{} needs the variable {name}", signing.origin.path)))
    };
    let credentials = match *signing.credential_provider {
        Some(CredentialProvider::Static) => {
            let given = &signing.static_credentials;
            AwsCredentials {
                key_id: given.access_key_id.value.clone(),
                secret: given.secret_access_key.value.clone(),
                token: Some(given.token.value.clone()).filter(|token| !token.is_empty()),
            }
        }
        Some(CredentialProvider::Environment) => AwsCredentials {
            key_id: needed("AWS_ACCESS_KEY_ID")?,
            secret: needed("AWS_SECRET_ACCESS_KEY")?,
            token: variable("AWS_SESSION_TOKEN"),
        },
        Some(CredentialProvider::AwsSdkDefault) | None => {
            let key = signing.origin.key("credentialProvider");
            return Err(StartError::Usage(format!("{key} takes static or environment; others are not supported")));
        }
    };
    let region = if signing.region.is_empty() { needed("AWS_REGION")? } else { signing.region.value.clone() };
    Ok(Some(AwsSigning { region, credentials }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use perdure_config::static_config::StaticConfig;

    use super::*;

    fn read(keys: &str) -> Result<ElasticOptions, String> {
        let text =
            format!("persistence: {{datastores: {{es: {{elasticsearch: {{indices: {{visibility: v}}, {keys}}}}}}}}}");
        let (config, _) = StaticConfig::read(&[&text]);
        let environment = |name: &str| name.starts_with("AWS_").then(|| name.to_lowercase());
        let elasticsearch = config.persistence.datastores["es"].elasticsearch.as_ref().unwrap();
        options_with(elasticsearch, "visibility", &environment).map_err(|error| error.to_string())
    }

    #[test]
    fn every_key_acts() {
        let options = read(
            "url: {scheme: https, host: 'h:9200', path: /lists/, rawquery: a=b}, username: u, password: p, logLevel: trace, \
             closeIdleConnectionsInterval: 1s, tls: {enabled: true, enableHostVerification: true}, \
             aws-request-signing: {enabled: true, region: r, credentialProvider: static, \
             static: {accessKeyID: i, secretAccessKey: s}}",
        );
        let options = options.unwrap();
        let address = Address { tls: true, host: "h:9200".into(), prefix: "/lists".into(), query: "a=b".into() };
        assert_eq!((options.addresses, options.index.as_str()), (vec![address], "v"));
        assert_eq!(options.login, Some(Login { user: "u".to_owned(), password: "p".to_owned() }));
        assert_eq!((options.idle_timeout, options.log_requests), (Some(IDLE_LEAST), true));
        assert!(options.tls.unwrap().verify_host);
        let credentials = AwsCredentials { key_id: "i".to_owned(), secret: "s".to_owned(), token: None };
        assert_eq!(options.signing, Some(AwsSigning { region: "r".to_owned(), credentials }));
    }

    #[test]
    fn credentials_may_come_from_the_environment() {
        let signing =
            |provider| read(&format!("aws-request-signing: {{enabled: true, credentialProvider: {provider}}}"));
        let credentials = AwsCredentials {
            key_id: "aws_access_key_id".to_owned(),
            secret: "aws_secret_access_key".to_owned(),
            token: Some("aws_session_token".to_owned()),
        };
        let expected = AwsSigning { region: "aws_region".to_owned(), credentials };
        assert_eq!(signing("environment").unwrap().signing, Some(expected));
        let refused = signing("aws-sdk-default").unwrap_err();
        assert!(refused.contains("credentialProvider takes static or environment"), "{refused}");
    }
}
