//! The last step from a run to its visibility record.

use perdure_kernel::{VisibilityRecord, search_attributes::retype};
use perdure_rpc::NamespaceSnapshots;

/// A record as visibility stores are given it: with its search attributes under their registered types.
pub(super) fn listed(mut record: VisibilityRecord, namespaces: &dyn NamespaceSnapshots) -> Box<VisibilityRecord> {
    if let Some(namespace) = namespaces.by_id(&record.key.business.namespace_id) {
        retype(&mut record.search_attributes, |name| namespace.search_attributes.get(name).copied());
    }
    Box::new(record)
}
