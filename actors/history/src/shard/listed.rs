//! The last step in building a run's visibility record.

use perdure_kernel::{VisibilityRecord, search_attributes::retype};
use perdure_rpc::NamespaceSnapshots;

/// Prepares a record for a visibility store by converting its search attributes to their registered types.
pub(super) fn listed(mut record: VisibilityRecord, namespaces: &dyn NamespaceSnapshots) -> Box<VisibilityRecord> {
    if let Some(namespace) = namespaces.by_id(&record.key.business.namespace_id) {
        retype(&mut record.search_attributes, |name| namespace.search_attributes.get(name).copied());
    }
    Box::new(record)
}
