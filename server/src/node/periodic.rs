//! Periodic background work.

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;
use perdure_runtime::{Actor, ActorSystem, Ctx, Placement, Supervision};

/// Shutdown stage: first, because nothing depends on this work.
const STAGE: u32 = 30;

type RoundFn = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// Runs `work` now, and again `interval` after each completion, until the system stops.
pub(super) fn repeat(
    system: &ActorSystem,
    name: &str,
    interval: Duration,
    work: impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static,
) {
    let work: RoundFn = Arc::new(work);
    system.spawn(Placement::Thread(0), Supervision::new(name, STAGE), move || PeriodicTask {
        work: Arc::clone(&work),
        interval,
    });
}

struct PeriodicTask {
    work: RoundFn,
    interval: Duration,
}

struct RoundResult;

impl Actor for PeriodicTask {
    type Msg = RoundResult;
    const KIND: &'static str = "repeated";

    fn started(&mut self, ctx: &mut Ctx<Self>) {
        self.timer(ctx);
    }

    fn handle(&mut self, RoundResult: RoundResult, ctx: &mut Ctx<Self>) {
        ctx.set_timer(ctx.now() + self.interval);
    }

    fn timer(&mut self, ctx: &mut Ctx<Self>) {
        ctx.spawn_io((self.work)(), |()| RoundResult);
    }
}
