//! One-shot answers.

use std::{
    fmt,
    future::Future,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker},
};

use crate::lock;

/// The question was dropped without an answer: the actor that held it panicked, ended, or was given away.
/// Whether state changed is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplyDropped;

impl fmt::Display for ReplyDropped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the question was dropped without an answer")
    }
}

impl std::error::Error for ReplyDropped {}

/// The right to answer a question once. Travels inside the message that asks. Dropped unanswered it tells
/// the asker so.
pub struct Reply<T> {
    route: Option<Route<T>>,
}

enum Route<T> {
    Channel(Arc<Mutex<State<T>>>),
    Callback(Box<dyn FnOnce(Option<T>) + Send>),
    Through(Box<Through<T>>),
    Watched(Box<Watched<T>>),
}

/// See [`Reply::through`].
struct Through<T> {
    taker: Box<dyn FnOnce(Reply<T>, T, Delivery) + Send>,
    reply: Reply<T>,
}

/// Sees an answer; `None`: there is none.
type Seen<T> = Box<dyn FnOnce(Option<&mut T>) + Send>;

/// See [`Reply::watched`].
struct Watched<T> {
    seen: Seen<T>,
    reply: Reply<T>,
}

enum State<T> {
    Open {
        waker: Option<Waker>,
        on_closed: Option<Box<dyn FnOnce() + Send>>,
        /// See [`Answer::hurry`].
        hurried: bool,
    },
    /// `None`: dropped without an answer.
    Answered(Option<T>, Delivery),
    /// The asker went away, or has its answer.
    Closed,
}

/// Calls back with what became of an answer: it has arrived, or this was dropped before anybody said so. Travels
/// beside an answer that must not get lost.
#[must_use = "dropping it says that the answer got lost"]
pub struct Delivery(Option<Box<dyn FnOnce(DeliveryOutcome) + Send>>);

/// What became of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryOutcome {
    /// Whoever it was for has it.
    Arrived,
    /// It did not get there.
    Lost,
}

impl Delivery {
    /// Has `lost` called if the answer does not arrive.
    pub fn new(lost: impl FnOnce() + Send + 'static) -> Self {
        Self::telling(|delivery_outcome| {
            if delivery_outcome == DeliveryOutcome::Lost {
                lost();
            }
        })
    }

    /// Has `told` called with what becomes of the answer.
    pub fn telling(told: impl FnOnce(DeliveryOutcome) + Send + 'static) -> Self {
        Self(Some(Box::new(told)))
    }

    /// Of an answer that may get lost.
    pub fn careless() -> Self {
        Self(None)
    }

    /// Whether anybody wants to know.
    pub fn matters(&self) -> bool {
        self.0.is_some()
    }

    /// The answer has arrived.
    pub fn arrived(mut self) {
        if let Some(told) = self.0.take() {
            told(DeliveryOutcome::Arrived);
        }
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        if let Some(told) = self.0.take() {
            told(DeliveryOutcome::Lost);
        }
    }
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Delivery")
    }
}

impl<T> Reply<T> {
    /// A reply and the future of its answer. Dropping the future is how an asker goes away.
    pub fn channel() -> (Self, Answer<T>) {
        let state = Arc::new(Mutex::new(State::Open { waker: None, on_closed: None, hurried: false }));
        (Self { route: Some(Route::Channel(Arc::clone(&state))) }, Answer { state })
    }

    /// A reply that calls `answered`, on the answering thread, with the answer or with `None` when it is
    /// dropped unanswered. Never [`Reply::is_closed`].
    pub fn callback(answered: impl FnOnce(Option<T>) + Send + 'static) -> Self {
        Self { route: Some(Route::Callback(Box::new(answered))) }
    }

    /// Has `taker` get the answer in the asker's place, on the answering thread, and with it the reply by which the
    /// asker hears what he shall hear. A second call replaces the first.
    #[must_use]
    pub fn through(mut self, taker: impl FnOnce(Self, T, Delivery) + Send + 'static) -> Self {
        let reply = match self.route.take() {
            Some(Route::Through(before)) => before.reply,
            route => Self { route },
        };
        Self { route: Some(Route::Through(Box::new(Through { taker: Box::new(taker), reply }))) }
    }

    /// Has `seen` see what the asker hears, and change it if need be, on the answering thread; `None` when the reply is
    /// dropped unanswered.
    #[must_use]
    pub fn watched(mut self, seen: impl FnOnce(Option<&mut T>) + Send + 'static) -> Self {
        let route = match self.route.take() {
            // Whoever gets the answer in the asker's place may be replaced.
            Some(Route::Through(through)) => {
                let Through { taker, reply } = *through;
                Route::Through(Box::new(Through { taker, reply: reply.watched(seen) }))
            }
            route => Route::Watched(Box::new(Watched { seen: Box::new(seen), reply: Self { route } })),
        };
        Self { route: Some(route) }
    }

    /// A reply nobody waits for.
    pub fn ignored() -> Self {
        Self::callback(|_| {})
    }

    /// Answers. An asker that went away is not told.
    pub fn send(self, answer: T) {
        let _ = self.offer(answer);
    }

    /// Answers, or gives the answer back when the asker went away. `Ok` does not promise that the asker
    /// looks at it.
    ///
    /// # Errors
    ///
    /// The answer itself.
    pub fn offer(mut self, answer: T) -> Result<(), T> {
        match self.route.take() {
            Some(route) => route.answer(Some(answer), Delivery::careless()).map_or(Ok(()), Err),
            None => Err(answer),
        }
    }

    /// Answers with something that must not get lost: `delivery` hears of it when the asker has gone, or goes
    /// without having taken the answer.
    pub fn deliver(mut self, answer: T, delivery: Delivery) {
        if let Some(route) = self.route.take() {
            route.answer(Some(answer), delivery);
        }
    }

    /// Whether the asker went away.
    pub fn is_closed(&self) -> bool {
        match &self.route {
            Some(Route::Channel(state)) => matches!(*lock(state), State::Closed),
            Some(Route::Through(through)) => through.reply.is_closed(),
            Some(Route::Watched(watched)) => watched.reply.is_closed(),
            Some(Route::Callback(_)) | None => false,
        }
    }

    /// Has `told` called once when the asker goes away before the answer, or is in a hurry ([`Answer::hurry`]), on
    /// the asker's thread; at once if that was so before. Costs one allocation and no task: usually `told` tells an
    /// actor to drop what it holds. A second call replaces the first.
    pub fn on_closed(&self, told: impl FnOnce() + Send + 'static) {
        let state = match &self.route {
            Some(Route::Channel(state)) => state,
            Some(Route::Through(through)) => return through.reply.on_closed(told),
            Some(Route::Watched(watched)) => return watched.reply.on_closed(told),
            Some(Route::Callback(_)) | None => return,
        };
        match &mut *lock(state) {
            State::Open { on_closed, hurried: false, .. } => {
                *on_closed = Some(Box::new(told));
                return;
            }
            State::Answered(..) => return,
            State::Open { hurried: true, .. } | State::Closed => {}
        }
        told();
    }
}

impl<T> Route<T> {
    /// Gives the answer back when nobody is there.
    fn answer(self, mut answer: Option<T>, delivery: Delivery) -> Option<T> {
        match self {
            Self::Channel(state) => {
                let mut guard = lock(&state);
                match std::mem::replace(&mut *guard, State::Closed) {
                    State::Open { waker, on_closed, .. } => {
                        *guard = State::Answered(answer, delivery);
                        // Both run or drop code of others: not under the lock.
                        drop(guard);
                        drop(on_closed);
                        if let Some(waker) = waker {
                            waker.wake();
                        }
                        None
                    }
                    State::Answered(..) | State::Closed => {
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
                let Watched { seen, mut reply } = *watched;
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
            route.answer(None, Delivery::careless());
        }
    }
}

impl<T> fmt::Debug for Reply<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Reply")
    }
}

/// The future of an answer. See [`Reply::channel`].
#[must_use = "dropping it tells the other side that nobody waits"]
pub struct Answer<T> {
    state: Arc<Mutex<State<T>>>,
}

impl<T> Answer<T> {
    /// The answer if it is already here; `None` while it is not. After an answer was taken: dropped.
    pub fn try_take(&mut self) -> Option<Result<T, ReplyDropped>> {
        let taken = Self::take(&mut lock(&self.state));
        taken.map(Self::accept)
    }

    /// Says that the asker would rather be done: whoever holds the question is told as if the asker had gone, and
    /// may answer at once with what there is. The answer is still to be waited for.
    pub fn hurry(&self) {
        let told = match &mut *lock(&self.state) {
            State::Open { on_closed, hurried, .. } => {
                *hurried = true;
                on_closed.take()
            }
            State::Answered(..) | State::Closed => None,
        };
        if let Some(told) = told {
            told();
        }
    }

    /// The answer together with the care for it: it counts as lost until [`Delivery::arrived`].
    pub fn with_delivery(self) -> WithDelivery<T> {
        WithDelivery(self)
    }

    fn take(state: &mut State<T>) -> Option<(Option<T>, Delivery)> {
        if matches!(state, State::Open { .. }) {
            return None;
        }
        match std::mem::replace(state, State::Closed) {
            State::Answered(answer, delivery) => Some((answer, delivery)),
            State::Open { .. } | State::Closed => Some((None, Delivery::careless())),
        }
    }

    fn accept((answer, delivery): (Option<T>, Delivery)) -> Result<T, ReplyDropped> {
        delivery.arrived();
        answer.ok_or(ReplyDropped)
    }

    fn poll_taken(&self, cx: &Context<'_>) -> Poll<(Option<T>, Delivery)> {
        let mut state = lock(&self.state);
        match &mut *state {
            State::Open { waker: Some(waker), .. } => {
                waker.clone_from(cx.waker());
                Poll::Pending
            }
            State::Open { waker, .. } => {
                *waker = Some(cx.waker().clone());
                Poll::Pending
            }
            State::Answered(..) | State::Closed => match Self::take(&mut state) {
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
#[must_use = "dropping it tells the other side that nobody waits"]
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
        let state = std::mem::replace(&mut *lock(&self.state), State::Closed);
        match state {
            State::Open { on_closed: Some(told), .. } => told(),
            State::Answered(answer, delivery) => {
                drop(answer);
                drop(delivery);
            }
            State::Open { on_closed: None, .. } | State::Closed => {}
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
        let told = Arc::new(AtomicUsize::new(0));
        let count = |told: &Arc<AtomicUsize>| {
            let told = Arc::clone(told);
            move || {
                told.fetch_add(1, Ordering::SeqCst);
            }
        };
        let (reply, answer) = Reply::channel();
        reply.on_closed(count(&told));
        assert!(!reply.is_closed());
        drop(answer);
        assert!(reply.is_closed());
        assert_eq!(told.load(Ordering::SeqCst), 1);
        // Gone already: told at once.
        reply.on_closed(count(&told));
        assert_eq!(told.load(Ordering::SeqCst), 2);
        assert_eq!(reply.offer(5), Err(5));
    }

    #[tokio::test]
    async fn an_answer_goes_through_whoever_is_in_between() {
        let (reply, answer) = Reply::channel();
        reply.through(|reply, answer: u8, delivery| reply.deliver(answer + 1, delivery)).send(1);
        assert_eq!(answer.await, Ok(2));

        let (reply, answer) = Reply::channel();
        drop(answer);
        let reply = reply.through(|_, _: u8, _| panic!("nobody asks any more"));
        assert_eq!(reply.offer(5), Err(5));
    }

    #[tokio::test]
    async fn who_watches_sees_what_the_asker_hears() {
        let seen = Arc::new(Mutex::new(Vec::new()));
        let watched = |reply: Reply<u8>| {
            let seen = Arc::clone(&seen);
            reply.watched(move |answer| lock(&seen).push(answer.copied()))
        };
        let (reply, answer) = Reply::channel();
        // Whoever is in between may come before or after, and be replaced.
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
    fn an_answer_in_time_tells_nobody() {
        let told = Arc::new(AtomicUsize::new(0));
        let (reply, mut answer) = Reply::channel();
        reply.on_closed({
            let told = Arc::clone(&told);
            move || {
                told.fetch_add(1, Ordering::SeqCst);
            }
        });
        assert_eq!(reply.offer(5), Ok(()));
        assert_eq!(answer.try_take(), Some(Ok(5)));
        drop(answer);
        assert_eq!(told.load(Ordering::SeqCst), 0);
        assert_eq!(Arc::strong_count(&told), 1);
    }

    #[test]
    fn what_must_not_get_lost_is_told_of_when_it_does() {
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
        // The asker had gone.
        let (reply, answer) = Reply::channel();
        drop(answer);
        reply.deliver(1, care());
        assert_eq!(lost.load(Ordering::SeqCst), 1);
        // The asker goes with the answer on its way.
        let (reply, answer) = Reply::channel();
        reply.deliver(1, care());
        drop(answer);
        assert_eq!(lost.load(Ordering::SeqCst), 2);
        // The asker passes the care on.
        let (reply, answer) = Reply::channel();
        reply.deliver(1, care());
        let (taken, delivery) = answer.with_delivery().now_or_never().unwrap();
        assert_eq!((taken, lost.load(Ordering::SeqCst)), (Ok(1), 2));
        drop(delivery);
        assert_eq!(lost.load(Ordering::SeqCst), 3);
    }

    #[test]
    fn an_asker_in_a_hurry_still_gets_an_answer() {
        let told = Arc::new(AtomicUsize::new(0));
        let tell = || {
            let told = Arc::clone(&told);
            move || {
                told.fetch_add(1, Ordering::SeqCst);
            }
        };
        let (reply, mut answer) = Reply::channel();
        reply.on_closed(tell());
        answer.hurry();
        assert_eq!((told.load(Ordering::SeqCst), reply.is_closed()), (1, false));
        // Who asks only now hears of it too.
        reply.on_closed(tell());
        assert_eq!(told.load(Ordering::SeqCst), 2);
        reply.send(5);
        assert_eq!(answer.try_take(), Some(Ok(5)));
    }

    #[test]
    fn callbacks_hear_of_both_ends() {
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
