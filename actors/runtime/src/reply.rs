//! One-shot response channels.

use std::{
    fmt,
    future::Future,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker},
};

use crate::lock;

/// The request was dropped without a response: the actor that held it panicked, ended or lost ownership. The request
/// may or may not have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplyDropped;

impl fmt::Display for ReplyDropped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the request was dropped without a response")
    }
}

impl std::error::Error for ReplyDropped {}

/// The sending half of a one-shot response channel, carried in the request message. Dropping it without a response
/// notifies the caller.
pub struct Reply<T> {
    route: Option<ReplyTarget<T>>,
}

enum ReplyTarget<T> {
    Channel(Arc<Mutex<ChannelState<T>>>),
    Callback(Box<dyn FnOnce(Option<T>) + Send>),
    Through(Box<Through<T>>),
    Watched(Box<ObservedReply<T>>),
}

/// See [`Reply::through`].
struct Through<T> {
    taker: Box<dyn FnOnce(Reply<T>, T, Delivery) + Send>,
    reply: Reply<T>,
}

/// Observes a response; `None` if the reply was dropped.
type ReplyObserver<T> = Box<dyn FnOnce(Option<&mut T>) + Send>;

/// See [`Reply::watched`].
struct ObservedReply<T> {
    seen: ReplyObserver<T>,
    reply: Reply<T>,
}

enum ChannelState<T> {
    Open {
        waker: Option<Waker>,
        on_closed: Option<Box<dyn FnOnce() + Send>>,
        /// See [`Answer::hurry`].
        hurried: bool,
    },
    /// `None`: dropped without an answer.
    Answered(Option<T>, Delivery),
    /// The caller stopped waiting, or has taken the response.
    Closed,
}

/// Tracks the delivery of a response that must not be lost silently, and moves with that response. It calls back with
/// `Arrived` when acknowledged, or with `Lost` if it is dropped first.
#[must_use = "dropping it reports the response as lost"]
pub struct Delivery(Option<Box<dyn FnOnce(DeliveryOutcome) + Send>>);

/// Whether a response was delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryOutcome {
    /// The recipient has the response.
    Arrived,
    /// The response was not delivered.
    Lost,
}

impl Delivery {
    /// Calls `lost` if the response is not delivered.
    pub fn new(lost: impl FnOnce() + Send + 'static) -> Self {
        Self::with_callback(|delivery_outcome| {
            if delivery_outcome == DeliveryOutcome::Lost {
                lost();
            }
        })
    }

    /// Calls `callback` with the delivery outcome.
    pub fn with_callback(callback: impl FnOnce(DeliveryOutcome) + Send + 'static) -> Self {
        Self(Some(Box::new(callback)))
    }

    /// An untracked delivery, for a response that may be lost.
    pub fn untracked() -> Self {
        Self(None)
    }

    /// Returns true if the delivery is tracked.
    pub fn matters(&self) -> bool {
        self.0.is_some()
    }

    /// Acknowledges the delivery.
    pub fn arrived(mut self) {
        if let Some(callback) = self.0.take() {
            callback(DeliveryOutcome::Arrived);
        }
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        if let Some(callback) = self.0.take() {
            callback(DeliveryOutcome::Lost);
        }
    }
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Delivery")
    }
}

impl<T> Reply<T> {
    /// Creates a reply and the future of its response. Dropping the future cancels the request.
    pub fn channel() -> (Self, Answer<T>) {
        let state = Arc::new(Mutex::new(ChannelState::Open { waker: None, on_closed: None, hurried: false }));
        (Self { route: Some(ReplyTarget::Channel(Arc::clone(&state))) }, Answer { state })
    }

    /// A reply that calls `answered`, on the answering thread, with the answer or with `None` when it is
    /// dropped unanswered. Never [`Reply::is_closed`].
    pub fn callback(answered: impl FnOnce(Option<T>) + Send + 'static) -> Self {
        Self { route: Some(ReplyTarget::Callback(Box::new(answered))) }
    }

    /// Intercepts the response. `taker` runs on the responding thread and receives the response and the reply that
    /// leads to the caller. A second call replaces the first interceptor.
    #[must_use]
    pub fn through(mut self, taker: impl FnOnce(Self, T, Delivery) + Send + 'static) -> Self {
        let reply = match self.route.take() {
            Some(ReplyTarget::Through(before)) => before.reply,
            route => Self { route },
        };
        Self { route: Some(ReplyTarget::Through(Box::new(Through { taker: Box::new(taker), reply }))) }
    }

    /// Lets `seen` observe or modify the response that the caller receives. It runs on the responding thread, and gets
    /// `None` if the reply is dropped without a response.
    #[must_use]
    pub fn watched(mut self, seen: impl FnOnce(Option<&mut T>) + Send + 'static) -> Self {
        let route = match self.route.take() {
            // Keep the interceptor outermost, so that it can still be replaced.
            Some(ReplyTarget::Through(through)) => {
                let Through { taker, reply } = *through;
                ReplyTarget::Through(Box::new(Through { taker, reply: reply.watched(seen) }))
            }
            route => ReplyTarget::Watched(Box::new(ObservedReply { seen: Box::new(seen), reply: Self { route } })),
        };
        Self { route: Some(route) }
    }

    /// A reply that discards its response.
    pub fn ignored() -> Self {
        Self::callback(|_| {})
    }

    /// Sends the response. It is discarded if the caller has stopped waiting.
    pub fn send(self, answer: T) {
        let _ = self.offer(answer);
    }

    /// Sends the response. `Ok` does not guarantee that the caller reads it.
    ///
    /// # Errors
    ///
    /// Returns the response if the caller has stopped waiting.
    pub fn offer(mut self, answer: T) -> Result<(), T> {
        match self.route.take() {
            Some(route) => route.answer(Some(answer), Delivery::untracked()).map_or(Ok(()), Err),
            None => Err(answer),
        }
    }

    /// Sends a tracked response. `delivery` reports it as lost if the caller has stopped waiting, or stops before
    /// taking it.
    pub fn deliver(mut self, answer: T, delivery: Delivery) {
        if let Some(route) = self.route.take() {
            route.answer(Some(answer), delivery);
        }
    }

    /// Returns true if the caller has stopped waiting.
    pub fn is_closed(&self) -> bool {
        match &self.route {
            Some(ReplyTarget::Channel(state)) => matches!(*lock(state), ChannelState::Closed),
            Some(ReplyTarget::Through(through)) => through.reply.is_closed(),
            Some(ReplyTarget::Watched(watched)) => watched.reply.is_closed(),
            Some(ReplyTarget::Callback(_)) | None => false,
        }
    }

    /// Calls `callback` once, on the caller's thread, when the caller stops waiting or calls [`Answer::hurry`] before the
    /// response. If that has already happened, calls it immediately. Costs one allocation and no task; `callback` usually
    /// tells an actor to drop the request. A second call replaces the first callback.
    pub fn on_closed(&self, callback: impl FnOnce() + Send + 'static) {
        let state = match &self.route {
            Some(ReplyTarget::Channel(state)) => state,
            Some(ReplyTarget::Through(through)) => return through.reply.on_closed(callback),
            Some(ReplyTarget::Watched(watched)) => return watched.reply.on_closed(callback),
            Some(ReplyTarget::Callback(_)) | None => return,
        };
        match &mut *lock(state) {
            ChannelState::Open { on_closed, hurried: false, .. } => {
                *on_closed = Some(Box::new(callback));
                return;
            }
            ChannelState::Answered(..) => return,
            ChannelState::Open { hurried: true, .. } | ChannelState::Closed => {}
        }
        callback();
    }
}

impl<T> ReplyTarget<T> {
    /// Returns the response if the caller has stopped waiting.
    fn answer(self, mut answer: Option<T>, delivery: Delivery) -> Option<T> {
        match self {
            Self::Channel(state) => {
                let mut guard = lock(&state);
                match std::mem::replace(&mut *guard, ChannelState::Closed) {
                    ChannelState::Open { waker, on_closed, .. } => {
                        *guard = ChannelState::Answered(answer, delivery);
                        // Both steps run foreign code, so release the lock first.
                        drop(guard);
                        drop(on_closed);
                        if let Some(waker) = waker {
                            waker.wake();
                        }
                        None
                    }
                    ChannelState::Answered(..) | ChannelState::Closed => {
                        drop(guard);
                        drop(delivery);
                        answer
                    }
                }
            }
            Self::Through(through) => {
                let Through { taker, mut reply } = *through;
                match answer {
                    Some(answer) if !reply.is_closed() => {
                        taker(reply, answer, delivery);
                        None
                    }
                    answer => reply.route.take().and_then(|route| route.answer(answer, delivery)),
                }
            }
            Self::Watched(watched) => {
                let ObservedReply { seen, mut reply } = *watched;
                seen(answer.as_mut());
                match reply.route.take() {
                    Some(route) => route.answer(answer, delivery),
                    None => answer,
                }
            }
            Self::Callback(answered) => {
                delivery.arrived();
                // Replies are also dropped while an actor's panic unwinds; a second panic out of that drop
                // would end the process.
                if catch_unwind(AssertUnwindSafe(|| answered(answer))).is_err() {
                    tracing::error!("the callback of a reply panicked");
                }
                None
            }
        }
    }
}

impl<T> Drop for Reply<T> {
    fn drop(&mut self) {
        if let Some(route) = self.route.take() {
            route.answer(None, Delivery::untracked());
        }
    }
}

impl<T> fmt::Debug for Reply<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Reply")
    }
}

/// The future of an answer. See [`Reply::channel`].
#[must_use = "dropping it cancels the wait"]
pub struct Answer<T> {
    state: Arc<Mutex<ChannelState<T>>>,
}

impl<T> Answer<T> {
    /// Takes the response without waiting; `None` if it has not arrived. Once taken, later calls report it as dropped.
    pub fn try_take(&mut self) -> Option<Result<T, ReplyDropped>> {
        let taken = Self::take(&mut lock(&self.state));
        taken.map(Self::accept)
    }

    /// Requests an early response. The holder of the reply is notified as if the caller had stopped waiting, and may
    /// respond immediately with what it has. The caller must still await the response.
    pub fn hurry(&self) {
        let callback = match &mut *lock(&self.state) {
            ChannelState::Open { on_closed, hurried, .. } => {
                *hurried = true;
                on_closed.take()
            }
            ChannelState::Answered(..) | ChannelState::Closed => None,
        };
        if let Some(callback) = callback {
            callback();
        }
    }

    /// Also yields the response's [`Delivery`]. The response counts as lost until [`Delivery::arrived`] is called.
    pub fn with_delivery(self) -> WithDelivery<T> {
        WithDelivery(self)
    }

    fn take(state: &mut ChannelState<T>) -> Option<(Option<T>, Delivery)> {
        if matches!(state, ChannelState::Open { .. }) {
            return None;
        }
        match std::mem::replace(state, ChannelState::Closed) {
            ChannelState::Answered(answer, delivery) => Some((answer, delivery)),
            ChannelState::Open { .. } | ChannelState::Closed => Some((None, Delivery::untracked())),
        }
    }

    fn accept((answer, delivery): (Option<T>, Delivery)) -> Result<T, ReplyDropped> {
        delivery.arrived();
        answer.ok_or(ReplyDropped)
    }

    fn poll_taken(&self, cx: &Context<'_>) -> Poll<(Option<T>, Delivery)> {
        let mut state = lock(&self.state);
        match &mut *state {
            ChannelState::Open { waker: Some(waker), .. } => {
                waker.clone_from(cx.waker());
                Poll::Pending
            }
            ChannelState::Open { waker, .. } => {
                *waker = Some(cx.waker().clone());
                Poll::Pending
            }
            ChannelState::Answered(..) | ChannelState::Closed => match Self::take(&mut state) {
                Some(taken) => Poll::Ready(taken),
                None => Poll::Pending,
            },
        }
    }
}

impl<T> Future for Answer<T> {
    type Output = Result<T, ReplyDropped>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.poll_taken(cx).map(Self::accept)
    }
}

/// See [`Answer::with_delivery`].
#[derive(Debug)]
#[must_use = "dropping it cancels the wait"]
pub struct WithDelivery<T>(Answer<T>);

impl<T> WithDelivery<T> {
    /// As [`Answer::hurry`].
    pub fn hurry(&self) {
        self.0.hurry();
    }
}

impl<T> Future for WithDelivery<T> {
    type Output = (Result<T, ReplyDropped>, Delivery);

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.poll_taken(cx).map(|(answer, delivery)| (answer.ok_or(ReplyDropped), delivery))
    }
}

impl<T> Drop for Answer<T> {
    fn drop(&mut self) {
        let state = std::mem::replace(&mut *lock(&self.state), ChannelState::Closed);
        match state {
            ChannelState::Open { on_closed: Some(callback), .. } => callback(),
            ChannelState::Answered(answer, delivery) => {
                drop(answer);
                drop(delivery);
            }
            ChannelState::Open { on_closed: None, .. } | ChannelState::Closed => {}
        }
    }
}

impl<T> fmt::Debug for Answer<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Answer")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn answers_across_tasks() {
        let (reply, answer) = Reply::channel();
        let waiting = tokio::spawn(answer);
        tokio::task::yield_now().await;
        reply.send(7);
        assert_eq!(waiting.await.unwrap(), Ok(7));
    }

    #[tokio::test]
    async fn dropped_unanswered() {
        let (reply, answer) = Reply::<u8>::channel();
        let waiting = tokio::spawn(answer);
        tokio::task::yield_now().await;
        drop(reply);
        assert_eq!(waiting.await.unwrap(), Err(ReplyDropped));

        let (reply, mut answer) = Reply::<u8>::channel();
        assert_eq!(answer.try_take(), None);
        drop(reply);
        assert_eq!(answer.try_take(), Some(Err(ReplyDropped)));
    }

    #[test]
    fn asker_goes_away() {
        let callback = Arc::new(AtomicUsize::new(0));
        let count = |callback: &Arc<AtomicUsize>| {
            let callback = Arc::clone(callback);
            move || {
                callback.fetch_add(1, Ordering::SeqCst);
            }
        };
        let (reply, answer) = Reply::channel();
        reply.on_closed(count(&callback));
        assert!(!reply.is_closed());
        drop(answer);
        assert!(reply.is_closed());
        assert_eq!(callback.load(Ordering::SeqCst), 1);
        // Already closed: the callback runs immediately.
        reply.on_closed(count(&callback));
        assert_eq!(callback.load(Ordering::SeqCst), 2);
        assert_eq!(reply.offer(5), Err(5));
    }

    #[tokio::test]
    async fn a_response_passes_through_the_interceptor() {
        let (reply, answer) = Reply::channel();
        reply.through(|reply, answer: u8, delivery| reply.deliver(answer + 1, delivery)).send(1);
        assert_eq!(answer.await, Ok(2));

        let (reply, answer) = Reply::channel();
        drop(answer);
        let reply = reply.through(|_, _: u8, _| panic!("nobody asks any more"));
        assert_eq!(reply.offer(5), Err(5));
    }

    #[tokio::test]
    async fn an_observer_sees_the_final_response() {
        let seen = Arc::new(Mutex::new(Vec::new()));
        let watched = |reply: Reply<u8>| {
            let seen = Arc::clone(&seen);
            reply.watched(move |answer| lock(&seen).push(answer.copied()))
        };
        let (reply, answer) = Reply::channel();
        // An interceptor may be added before or after the observer, and may be replaced.
        let reply = reply.through(|_, _, _| panic!("replaced"));
        watched(reply).through(|reply, answer, delivery| reply.deliver(answer + 1, delivery)).send(1);
        assert_eq!(answer.await, Ok(2));
        let (reply, answer) = Reply::channel();
        let reply = watched(reply);
        assert!(!reply.is_closed());
        drop(answer);
        assert!(reply.is_closed());
        drop(reply);
        assert_eq!(*lock(&seen), [Some(2), None]);
    }

    #[test]
    fn a_response_disarms_on_closed() {
        let callback = Arc::new(AtomicUsize::new(0));
        let (reply, mut answer) = Reply::channel();
        reply.on_closed({
            let callback = Arc::clone(&callback);
            move || {
                callback.fetch_add(1, Ordering::SeqCst);
            }
        });
        assert_eq!(reply.offer(5), Ok(()));
        assert_eq!(answer.try_take(), Some(Ok(5)));
        drop(answer);
        assert_eq!(callback.load(Ordering::SeqCst), 0);
        assert_eq!(Arc::strong_count(&callback), 1);
    }

    #[test]
    fn a_lost_delivery_is_reported() {
        let lost = Arc::new(AtomicUsize::new(0));
        let care = || {
            let lost = Arc::clone(&lost);
            Delivery::new(move || {
                lost.fetch_add(1, Ordering::SeqCst);
            })
        };
        // Taken: nothing is lost.
        let (reply, mut answer) = Reply::channel();
        reply.deliver(1, care());
        assert_eq!(answer.try_take(), Some(Ok(1)));
        drop(answer);
        assert_eq!(lost.load(Ordering::SeqCst), 0);
        // The caller had already left.
        let (reply, answer) = Reply::channel();
        drop(answer);
        reply.deliver(1, care());
        assert_eq!(lost.load(Ordering::SeqCst), 1);
        // The caller leaves without taking the response.
        let (reply, answer) = Reply::channel();
        reply.deliver(1, care());
        drop(answer);
        assert_eq!(lost.load(Ordering::SeqCst), 2);
        // The caller takes over the delivery.
        let (reply, answer) = Reply::channel();
        reply.deliver(1, care());
        let (taken, delivery) = answer.with_delivery().now_or_never().unwrap();
        assert_eq!((taken, lost.load(Ordering::SeqCst)), (Ok(1), 2));
        drop(delivery);
        assert_eq!(lost.load(Ordering::SeqCst), 3);
    }

    #[test]
    fn a_response_still_arrives_after_hurry() {
        let callback = Arc::new(AtomicUsize::new(0));
        let tell = || {
            let callback = Arc::clone(&callback);
            move || {
                callback.fetch_add(1, Ordering::SeqCst);
            }
        };
        let (reply, mut answer) = Reply::channel();
        reply.on_closed(tell());
        answer.hurry();
        assert_eq!((callback.load(Ordering::SeqCst), reply.is_closed()), (1, false));
        // A callback registered after `hurry` runs too.
        reply.on_closed(tell());
        assert_eq!(callback.load(Ordering::SeqCst), 2);
        reply.send(5);
        assert_eq!(answer.try_take(), Some(Ok(5)));
    }

    #[test]
    fn callbacks_run_on_response_and_on_drop() {
        let heard = Arc::new(Mutex::new(Vec::new()));
        let callback = || {
            let heard = Arc::clone(&heard);
            Reply::callback(move |answer| heard.lock().unwrap().push(answer))
        };
        callback().send(1);
        drop(callback());
        assert_eq!(*heard.lock().unwrap(), [Some(1), None]);
        drop(Reply::<u8>::callback(|_| panic!("must not escape")));
    }
}
