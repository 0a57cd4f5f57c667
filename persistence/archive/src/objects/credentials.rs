//! Bucket clients and their credentials.
//!
//! Credentials come only from sources named in the configuration or the environment. Cloud instance metadata endpoints
//! are never queried by default.

use std::{net::IpAddr, sync::Arc};

use object_store::{
    aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum},
    gcp::GoogleCloudStorageBuilder,
};
use perdure_config::static_config::{Gstorage, S3Store};

use super::{
    cloud::{Cloud, retries},
    http::{Http, reason},
};
use crate::{ArchiveError, ArchiveErrorKind, Environment};

/// The environment variables for S3 credentials, and the options that they set.
const S3_VARIABLES: [(&str, AmazonS3ConfigKey); 6] = [
    ("AWS_ACCESS_KEY_ID", AmazonS3ConfigKey::AccessKeyId),
    ("AWS_SECRET_ACCESS_KEY", AmazonS3ConfigKey::SecretAccessKey),
    ("AWS_SESSION_TOKEN", AmazonS3ConfigKey::Token),
    ("AWS_WEB_IDENTITY_TOKEN_FILE", AmazonS3ConfigKey::WebIdentityTokenFile),
    ("AWS_ROLE_ARN", AmazonS3ConfigKey::RoleArn),
    ("AWS_ROLE_SESSION_NAME", AmazonS3ConfigKey::RoleSessionName),
];

impl Cloud {
    /// Creates a client for an S3 bucket.
    pub(crate) fn s3(bucket: &str, config: &S3Store, environment: Environment<'_>) -> Result<Self, ArchiveError> {
        let name: Arc<str> = format!("s3://{bucket}").into();
        let has = |variables: [&str; 2]| variables.iter().all(|name| environment(name).is_some());
        if !has(["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]) && !has(["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"])
        {
            let text = format!(
                "{name} needs credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the server's environment, \
                 or AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN"
            );
            return Err(ArchiveError::new(ArchiveErrorKind::Refused, text));
        }
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(bucket)
            .with_region(config.region.as_str())
            .with_retry(retries())
            .with_http_connector(http(&name)?);
        for (variable, key) in S3_VARIABLES {
            if let Some(value) = environment(variable) {
                builder = builder.with_config(key, value);
            }
        }
        // Buckets with Object Lock require a checksum. The AWS SDKs use the same variable.
        if environment("AWS_REQUEST_CHECKSUM_CALCULATION")
            .is_none_or(|when| !when.eq_ignore_ascii_case("when_required"))
        {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
        let in_path = *config.s3_force_path_style || !config.endpoint.is_empty() && is_number(&config.endpoint);
        builder = builder.with_virtual_hosted_style_request(!in_path);
        if !config.endpoint.is_empty() {
            let endpoint = if in_path { config.endpoint.value.clone() } else { of_bucket(&config.endpoint, bucket) };
            builder = builder.with_endpoint(endpoint).with_allow_http(true);
        }
        let store = Arc::new(builder.build().map_err(|error| unusable(&name, &error))?);
        Ok(Self { name, objects: Arc::clone(&store) as _, lists: store })
    }

    /// Creates a client for a Google Cloud Storage bucket.
    pub(crate) fn google(bucket: &str, config: &Gstorage, environment: Environment<'_>) -> Result<Self, ArchiveError> {
        let name: Arc<str> = format!("gs://{bucket}").into();
        let given = Some(config.credentials_path.value.clone()).filter(|path| !path.is_empty());
        let Some(path) = environment("GOOGLE_APPLICATION_CREDENTIALS").or(given) else {
            let text = format!(
                "{name} needs credentials; name the file of a service account in provider.gstorage.credentialsPath, or in \
                 GOOGLE_APPLICATION_CREDENTIALS in the server's environment"
            );
            return Err(ArchiveError::new(ArchiveErrorKind::Refused, text));
        };
        let builder = GoogleCloudStorageBuilder::new()
            .with_bucket_name(bucket)
            .with_service_account_path(path)
            .with_retry(retries())
            .with_http_connector(http(&name)?);
        let store = Arc::new(builder.build().map_err(|error| unusable(&name, &error))?);
        Ok(Self { name, objects: Arc::clone(&store) as _, lists: store })
    }
}

fn http(name: &str) -> Result<Http, ArchiveError> {
    Http::new().map_err(|why| ArchiveError::new(ArchiveErrorKind::Refused, format!("{name} cannot be used: {why}")))
}

fn unusable(name: &str, error: &object_store::Error) -> ArchiveError {
    ArchiveError::new(
        ArchiveErrorKind::Refused,
        format!("{name} cannot be used as it is configured: {}", reason(error)),
    )
}

/// The host of an endpoint, with its port.
fn host(endpoint: &str) -> &str {
    endpoint.split_once("://").map_or(endpoint, |(_, host)| host)
}

/// True if an endpoint is an IP address, which cannot take a bucket subdomain.
fn is_number(endpoint: &str) -> bool {
    let host = host(endpoint).split('/').next().unwrap_or_default();
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
}

/// The virtual-hosted endpoint of a bucket.
fn of_bucket(endpoint: &str, bucket: &str) -> String {
    let host = host(endpoint);
    format!("{}{bucket}.{host}", &endpoint[..endpoint.len() - host.len()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ip_endpoints_get_no_bucket_subdomain() {
        assert_eq!(of_bucket("https://s3.example.com:9000", "b"), "https://b.s3.example.com:9000");
        for (endpoint, number) in [
            ("http://127.0.0.1:9000", true),
            ("http://[::1]:9000/", true),
            ("http://s3:9000", false),
            ("10.0.0.1", true),
        ] {
            assert_eq!(is_number(endpoint), number, "{endpoint}");
        }
    }
}
