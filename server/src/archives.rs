//! Opens the archives of a static configuration.

use std::sync::Arc;

use perdure_archive::{ArchiveErrorKind, Archives, Subject};
use perdure_config::{At, DynamicConfig, static_config::StaticConfig};
use tracing::{info, warn};

use crate::{StartError, config_source::refuse};

/// Opens the archives. The default archive of new namespaces must grant this server access, or archived workflows could
/// not be read back. An unreachable archive is only a warning: closed workflows are kept until it is back.
pub(crate) async fn open(config: &StaticConfig, dynamic: &DynamicConfig) -> Result<Arc<Archives>, StartError> {
    let dynamic = dynamic.clone();
    let settings = Arc::new(move || dynamic.settings().read(At::Server));
    let environment = Arc::new(|name: &str| std::env::var(name).ok());
    let archives = Archives::new(&config.archival, &config.namespace_defaults, settings, environment);
    let mut refused = Vec::new();
    for (subject, name) in [(Subject::Histories, "history"), (Subject::Records, "visibility")] {
        let default = archives.namespace_default(subject);
        if !archives.writes(subject) || !default.enabled {
            continue;
        }
        match archives.check(subject, default.uri).await {
            Ok(()) => info!(archive = name, uri = default.uri, "closed workflows are archived"),
            Err(error) if error.kind == ArchiveErrorKind::Away => {
                warn!(archive = name, uri = default.uri, %error, "the archive is unreachable; closed workflows are kept until it is back");
            }
            Err(error) => refused.push(format!(
                "namespaceDefaults.archival.{name}.URI is {}: {error}; create it, grant this server access, or write state: disabled",
                default.uri
            )),
        }
    }
    refuse("an archive cannot be used", refused)?;
    Ok(Arc::new(archives))
}
