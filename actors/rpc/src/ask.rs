//! The envelope of a request.

use std::{future::Future, sync::Arc};

use perdure_kernel::{Namespace, ServiceError, ServiceResult, Timestamp};
use perdure_runtime::{Delivery, Permit, Reply};

use crate::trace::{Recording, Trace};

/// Who asks, and until when an answer is of use.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The namespace the request is about: a snapshot with its limits.
    pub namespace: Arc<Namespace>,
    /// When the caller stops waiting; `None` when it did not say.
    pub deadline: Option<Timestamp>,
    /// `client-name` header: decides a few client-specific answers. Empty when absent.
    pub client_name: Arc<str>,
    /// Where the call stands in a trace.
    pub trace: Trace,
}

impl Caller {
    /// The server itself, which waits as long as it takes.
    pub fn server(namespace: Arc<Namespace>) -> Self {
        Self { namespace, deadline: None, client_name: Arc::default(), trace: Trace::default() }
    }
}

/// A request under way.
pub struct Ask<Q, R> {
    /// Who asks.
    pub caller: Caller,
    /// What is asked.
    pub request: Q,
    /// Where the answer goes. Dropping it unanswered tells the caller `UNAVAILABLE`.
    pub reply: Reply<ServiceResult<R>>,
    /// The admission permit the request holds while it is under way.
    pub permit: Option<Permit>,
}

impl<Q, R: Send + 'static> Ask<Q, R> {
    /// An ask and the answer to wait for.
    pub fn new(caller: Caller, request: Q, permit: Option<Permit>) -> (Self, impl Future<Output = ServiceResult<R>>) {
        let (reply, answer) = Reply::channel();
        let ask = Self { caller, request, reply, permit };
        (ask, async move { answer.await.unwrap_or_else(|_dropped| Err(interrupted())) })
    }

    /// An ask and the answer to wait for, with the care that it arrives.
    pub fn with_delivery(
        caller: Caller,
        request: Q,
        permit: Option<Permit>,
    ) -> (Self, impl Future<Output = (ServiceResult<R>, Delivery)>) {
        let (reply, answer) = Reply::channel();
        let ask = Self { caller, request, reply, permit };
        (ask, async move {
            let (answer, delivery) = answer.with_delivery().await;
            (answer.unwrap_or_else(|_dropped| Err(interrupted())), delivery)
        })
    }

    /// An ask whose answer is handed to `then`.
    pub fn with_callback(caller: Caller, request: Q, then: impl FnOnce(ServiceResult<R>) + Send + 'static) -> Self {
        let reply = Reply::callback(move |result| then(result.unwrap_or_else(|| Err(interrupted()))));
        Self { caller, request, reply, permit: None }
    }

    /// Answers with a refusal.
    pub fn refuse(self, error: ServiceError) {
        self.reply.send(Err(error));
    }

    /// Ends `recording` with the answer. What the request leads to is a part of it.
    #[must_use]
    pub fn recorded(mut self, mut recording: Recording) -> Self {
        self.caller.trace = recording.trace();
        self.reply = self.reply.watched(move |answer| match answer {
            Some(Ok(_)) => {}
            Some(Err(error)) => recording.fail(error),
            None => recording.fail(&interrupted()),
        });
        self
    }

    /// Has `hold` get a refusal in the caller's place, and with it the way to refuse.
    #[must_use]
    pub fn refusing_through(mut self, hold: impl FnOnce(ServiceError, Refuse) + Send + 'static) -> Self {
        self.reply = self.reply.through(move |reply, answer, delivery| match answer {
            Err(error) => hold(error, Box::new(move |error| reply.send(Err(error)))),
            answer => reply.deliver(answer, delivery),
        });
        self
    }

    /// Has `amend` change a refusal just before the caller hears it, whoever has held it on the way.
    #[must_use]
    pub fn amending(mut self, amend: impl FnOnce(&mut ServiceError) + Send + 'static) -> Self {
        self.reply = self.reply.watched(move |answer| {
            if let Some(Err(error)) = answer {
                amend(error);
            }
        });
        self
    }
}

/// Tells a caller that he is refused.
pub type Refuse = Box<dyn FnOnce(ServiceError) + Send>;

/// What a caller hears when the actor that held its request went away. The request may have been applied.
fn interrupted() -> ServiceError {
    ServiceError::unavailable(
        "the request was interrupted before its outcome was known; try again with the same request id",
    )
}

/// A set of requests to one kind of actor: an enum with a variant for each, made from their asks.
///
/// The number of each names it between nodes: a new one gets a new number, and no number is used twice. Request and
/// response need a form ([`crate::wire::Wire`]); without one nothing here compiles. In brackets stand the service
/// that is asked and what its operations begin with, as metrics name them.
macro_rules! calls {
    (
        $(#[$set_doc:meta])*
        $set:ident($service:literal, $client:literal) {
            $($(#[$doc:meta])* $number:literal $name:ident($request:ty) -> $response:ty;)*
        }
    ) => {
        $(#[$set_doc])*
        pub enum $set {
            $($(#[$doc])* $name($crate::Ask<$request, $response>),)*
        }

        impl $set {
            /// The call's name, for metrics and logs.
            pub fn name(&self) -> &'static str {
                match self { $(Self::$name(_) => stringify!($name),)* }
            }

            /// Who asks.
            pub fn caller(&self) -> &$crate::Caller {
                match self { $(Self::$name(ask) => &ask.caller,)* }
            }

            /// Records the call until its answer, if it stands in a trace. `about` notes what it is about.
            #[must_use]
            pub fn recorded(
                self,
                part: $crate::trace::Part,
                about: impl FnOnce(&mut $crate::trace::Recording),
            ) -> Self {
                let caller = self.caller();
                if !caller.trace.is_on() {
                    return self;
                }
                let mut recording = caller.trace.step(part, self.name());
                recording.note($crate::trace::NAMESPACE, &caller.namespace.name);
                about(&mut recording);
                match self { $(Self::$name(ask) => Self::$name(ask.recorded(recording)),)* }
            }

            /// Answers with a refusal.
            pub fn refuse(self, error: ::perdure_kernel::ServiceError) {
                match self { $(Self::$name(ask) => ask.refuse(error),)* }
            }

            /// Has `hold` get a refusal in the caller's place, and with it the way to refuse.
            #[must_use]
            pub fn refusing_through(
                self,
                hold: impl FnOnce(::perdure_kernel::ServiceError, $crate::Refuse) + Send + 'static,
            ) -> Self {
                match self { $(Self::$name(ask) => Self::$name(ask.refusing_through(hold)),)* }
            }

            /// Has `amend` change a refusal just before the caller hears it.
            #[must_use]
            pub fn amending(self, amend: impl FnOnce(&mut ::perdure_kernel::ServiceError) + Send + 'static) -> Self {
                match self { $(Self::$name(ask) => Self::$name(ask.amending(amend)),)* }
            }
        }

        $(impl From<$crate::Ask<$request, $response>> for $set {
            fn from(ask: $crate::Ask<$request, $response>) -> Self {
                Self::$name(ask)
            }
        })*

        impl $crate::wire::Calls for $set {
            const SERVICE: &'static str = $service;
            const OPERATIONS: &'static [&'static str] = &[$(concat!($client, stringify!($name)),)*];

            fn operation(&self) -> &'static str {
                match self { $(Self::$name(_) => concat!($client, stringify!($name)),)* }
            }

            fn caller(&self) -> &$crate::Caller {
                Self::caller(self)
            }

            fn refuse(self, error: ::perdure_kernel::ServiceError) {
                Self::refuse(self, error);
            }

            fn is_abandoned(&self) -> bool {
                match self { $(Self::$name(ask) => ask.reply.is_closed(),)* }
            }

            fn pack(self, codec: &$crate::wire::Codec) -> Option<$crate::wire::Packed<Self>> {
                match self { $(Self::$name(ask) => $crate::wire::pack($number, ask, codec),)* }
            }

            fn unpack(
                number: u32,
                request: ::bytes::Bytes,
                caller: $crate::Caller,
                permit: Option<::perdure_runtime::Permit>,
                codec: $crate::wire::Codec,
            ) -> ::perdure_kernel::ServiceResult<(Self, $crate::wire::Outcome)> {
                match number {
                    $($number => $crate::wire::unpack::<Self, $request, $response>(request, caller, permit, codec),)*
                    unknown => Err($crate::wire::unknown(stringify!($set), unknown)),
                }
            }

            #[cfg(test)]
            fn visit_calls<V: $crate::wire::tests::WireVisitor>(visitor: &mut V) {
                $(visitor.visit::<Self, $request, $response>($number, stringify!($name));)*
            }
        }
    };
}
pub(crate) use calls;
