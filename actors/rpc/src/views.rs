//! Publishes the latest membership view, which determines ownership.

use std::sync::Arc;

use arc_swap::ArcSwap;
use perdure_membership::{Member, View};
use perdure_runtime::{ActorSystem, Changes, Placement};

/// A handle on the newest [`View`]. Cheap to clone; reading it takes no lock.
#[derive(Clone, Debug)]
pub struct Views {
    newest: Arc<ArcSwap<View>>,
    changes: Changes,
}

/// The single publisher of views. After it is dropped, the last view stays current.
#[derive(Debug)]
pub struct ViewsSender {
    newest: Arc<ArcSwap<View>>,
    changes: Changes,
}

impl Views {
    /// Creates the sender and a handle whose initial view is `first`.
    pub fn new(first: View) -> (ViewsSender, Self) {
        let newest = Arc::new(ArcSwap::from_pointee(first));
        let changes = Changes::default();
        (ViewsSender { newest: Arc::clone(&newest), changes: changes.clone() }, Self { newest, changes })
    }

    /// The fixed view of a single-node cluster.
    pub fn alone(me: Member) -> Self {
        Self::new(View::alone(me)).1
    }

    /// The newest view.
    pub fn current(&self) -> Arc<View> {
        self.newest.load_full()
    }

    /// Resolves when the view has changed since this handle last waited, or since it was created. Intermediate views
    /// are skipped. Stays pending if no further view is sent.
    pub async fn changed(&mut self) -> Arc<View> {
        self.changes.changed().await;
        self.current()
    }

    /// Calls `act` with each view from [`Views::changed`], on the thread of `placement`, until `system` stops. `act`
    /// must not block.
    pub fn follow(
        mut self,
        system: &ActorSystem,
        placement: Placement,
        name: &str,
        mut act: impl FnMut(&View) + Send + 'static,
    ) {
        let stopping = system.stopping();
        system.spawn_task(placement, name, move || async move {
            let follow = async {
                loop {
                    act(&*self.changed().await);
                }
            };
            tokio::select! {
                biased;
                () = follow => {}
                () = stopping => {}
            }
        });
    }
}

impl ViewsSender {
    /// The newest view.
    pub fn current(&self) -> Arc<View> {
        self.newest.load_full()
    }

    /// Publishes `view`. Waiters are not woken if it equals the current view.
    pub fn send(&self, view: View) {
        if **self.newest.load() != view {
            self.newest.store(Arc::new(view));
            self.changes.announce();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        future::Future,
        pin::pin,
        task::{Context, Waker},
    };

    use perdure_membership::Services;

    use super::*;

    fn member(address: &str) -> Member {
        Member { address: address.into(), generation: 1, services: Services::all(), public: "".into() }
    }

    fn ready<T>(future: impl Future<Output = T>) -> bool {
        pin!(future).poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn waiters_wake_only_when_the_view_changes() {
        let (sender, mut views) = Views::new(View::alone(member("a:1")));
        sender.send(View::alone(member("a:1")));
        assert!(!ready(views.changed()), "the same view again");
        sender.send(View::alone(member("b:1")));
        sender.send(View::alone(member("c:1")));
        assert!(ready(views.changed()));
        assert_eq!(&**views.current().me(), "c:1");
        assert!(!ready(views.changed()), "both changes were one");
        drop(sender);
        assert!(!ready(views.changed()), "the last view stays");
    }
}
