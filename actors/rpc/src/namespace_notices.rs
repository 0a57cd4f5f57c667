//! Notifies the other nodes of namespace changes.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use perdure_kernel::{ErrorKind, NamespaceId};
use perdure_proto::peer::{Call, call::To};
use tokio::time::{sleep, timeout};

use crate::{PeerClient, peer::CallEnd};

/// Delay before a failed notification is retried.
const PAUSE: Duration = Duration::from_millis(50);

impl PeerClient {
    /// Makes every other node refresh a namespace that was changed to `version` or removed. Resolves when all current
    /// members have done so, or after `limit`.
    pub async fn notify_namespace_change(&self, id: &NamespaceId, version: i64, limit: Duration) {
        let view = self.views().current();
        let others = view.members().iter().filter(|member| !view.is_me(member));
        let notifications = join_all(others.map(|member| self.tell(&member.address, id, version)));
        if timeout(limit, notifications).await.is_err() {
            tracing::debug!(%id, version, "not all nodes acknowledged the namespace change in time");
        }
    }

    async fn tell(&self, address: &Arc<str>, id: &NamespaceId, version: i64) {
        while self.views().current().member(address).is_some() {
            let call = Call {
                to: Some(To::NamespaceChanged(true)),
                namespace_id: id.to_string(),
                namespace_version: version,
                ..Call::default()
            };
            if is_acknowledged(&self.ask_node(address, call).await) {
                return;
            }
            sleep(PAUSE).await;
        }
    }
}

fn is_acknowledged(end: &CallEnd) -> bool {
    match end {
        CallEnd::Answered(Ok(_), _) => true,
        // The namespace is gone, or the node's release lacks this call. Either way it refreshed the namespace first.
        CallEnd::Answered(Err(error), _) => {
            matches!(error.kind, ErrorKind::NamespaceNotFound { .. } | ErrorKind::Unimplemented)
        }
        CallEnd::NotTaken(_) | CallEnd::Unreached | CallEnd::Unknown => false,
    }
}
