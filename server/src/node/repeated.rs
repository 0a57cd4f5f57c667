//! Periodic background work.

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;
use perdure_runtime::{Actor, ActorSystem, Ctx, Placement, Supervision};

/// Shutdown stage: first, because nothing depends on this work.
const STAGE: u32 = 30;

type Work = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// Runs `work` now, and again `interval` after each completion, until the system stops.
pub(super) fn repeat(
    system: &ActorSystem,
    name: &str,
    interval: Duration,
    work: impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static,
) {
    let work: Work = Arc::new(work);
    system.spawn(Placement::Thread(0), Supervision::new(name, STAGE), move || Repeated {
        work: Arc::clone(&work),
        interval,
    });
}

struct Repeated {
    work: Work,
    interval: Duration,
}

struct Done;

impl Actor for Repeated {
    type Msg = Done;
    const KIND: &'static str = "repeated";

    fn started(&mut self, ctx: &mut Ctx<Self>) {
        self.timer(ctx);
    }

    fn handle(&mut self, Done: Done, ctx: &mut Ctx<Self>) {
        ctx.set_timer(ctx.now() + self.interval);
    }

    fn timer(&mut self, ctx: &mut Ctx<Self>) {
        ctx.spawn_io((self.work)(), |()| Done);
    }
}
