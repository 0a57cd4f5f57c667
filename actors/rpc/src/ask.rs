//! The envelope of a request.

use std::{future::Future, sync::Arc};

use perdure_kernel::{Namespace, ServiceError, ServiceResult, Timestamp};
use perdure_runtime::{Delivery, Permit, Reply};

use crate::trace::{Recording, Trace};

/// The context of a request: namespace, deadline, client name and trace.
#[derive(Clone, Debug)]
pub struct Caller {
    /// A snapshot of the request's namespace, with its limits.
    pub namespace: Arc<Namespace>,
    /// The caller's deadline, if it set one.
    pub deadline: Option<Timestamp>,
    /// The `client-name` header, which selects a few client-specific responses. Empty when absent.
    pub client_name: Arc<str>,
    /// The call's trace context.
    pub trace: Trace,
}

impl Caller {
    /// The context of an internal call, which has no deadline.
    pub fn server(namespace: Arc<Namespace>) -> Self {
        Self { namespace, deadline: None, client_name: Arc::default(), trace: Trace::default() }
    }
}

/// A request in flight.
pub struct Ask<Q, R> {
    /// The caller's context.
    pub caller: Caller,
    /// The request.
    pub request: Q,
    /// The response channel. If it is dropped without a response, the caller gets `UNAVAILABLE`.
    pub reply: Reply<ServiceResult<R>>,
    /// The admission permit, held while the request is in flight.
    pub permit: Option<Permit>,
}

impl<Q, R: Send + 'static> Ask<Q, R> {
    /// Creates an ask and the future of its response.
    pub fn new(caller: Caller, request: Q, permit: Option<Permit>) -> (Self, impl Future<Output = ServiceResult<R>>) {
        let (reply, answer) = Reply::channel();
        let ask = Self { caller, request, reply, permit };
        (ask, async move { answer.await.unwrap_or_else(|_dropped| Err(interrupted())) })
    }

    /// Like [`Ask::new`], but the future also yields the [`Delivery`] that acknowledges the response.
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

    /// Creates an ask whose response is passed to `then`.
    pub fn with_callback(caller: Caller, request: Q, then: impl FnOnce(ServiceResult<R>) + Send + 'static) -> Self {
        let reply = Reply::callback(move |result| then(result.unwrap_or_else(|| Err(interrupted()))));
        Self { caller, request, reply, permit: None }
    }

    /// Responds with an error.
    pub fn refuse(self, error: ServiceError) {
        self.reply.send(Err(error));
    }

    /// Ends `recording` when the response is sent. Spans that the request causes become its children.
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

    /// Intercepts an error response: `hold` receives the error and a callback that sends an error to the caller.
    #[must_use]
    pub fn intercept_error(mut self, hold: impl FnOnce(ServiceError, RejectFn) + Send + 'static) -> Self {
        self.reply = self.reply.through(move |reply, answer, delivery| match answer {
            Err(error) => hold(error, Box::new(move |error| reply.send(Err(error)))),
            answer => reply.deliver(answer, delivery),
        });
        self
    }

    /// Lets `amend` modify an error just before the caller receives it, after any interceptor has run.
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

/// Sends an error to a caller.
pub type RejectFn = Box<dyn FnOnce(ServiceError) + Send>;

/// The error returned when the actor that held the request dropped it. The request may have been applied.
fn interrupted() -> ServiceError {
    ServiceError::unavailable(
        "the request was interrupted before its outcome was known; try again with the same request id",
    )
}

/// What a call needs from the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// It can be served while the store is read-only.
    Reads,
    /// It changes stored state.
    Writes,
    /// Its archetype's state machine decides.
    Depends,
}

/// Defines the requests to one kind of actor: an enum with one variant, holding an [`Ask`], for each call.
///
/// A call's number identifies it between nodes. Give a new call a new number, and never reuse one. Request and response
/// types must implement [`crate::wire::Wire`]. The parentheses hold the service name and the operation prefix that
/// metrics use.
///
/// Two columns follow the response type: the call's [`Access`], and the rule in `wire::idempotency` that says when it
/// may be sent again.
macro_rules! calls {
    (
        $(#[$set_doc:meta])*
        $set:ident($service:literal, $client:literal) {
            $($(#[$doc:meta])* $number:literal $name:ident($request:ty) -> $response:ty, $access:ident, $idempotent:ident;)*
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

            /// Whether the call is certain to need a write.
            pub fn needs_write(&self) -> bool {
                $crate::ask::Access::Writes == match self { $(Self::$name(_) => $crate::ask::Access::$access,)* }
            }

            /// The caller's context.
            pub fn caller(&self) -> &$crate::Caller {
                match self { $(Self::$name(ask) => &ask.caller,)* }
            }

            /// If the call is traced, records a span that ends with the response. `about` adds its attributes.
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

            /// Responds with an error.
            pub fn refuse(self, error: ::perdure_kernel::ServiceError) {
                match self { $(Self::$name(ask) => ask.refuse(error),)* }
            }

            /// Intercepts an error response: `hold` receives the error and a callback that sends it to the caller.
            #[must_use]
            pub fn intercept_error(
                self,
                hold: impl FnOnce(::perdure_kernel::ServiceError, $crate::RejectFn) + Send + 'static,
            ) -> Self {
                match self { $(Self::$name(ask) => Self::$name(ask.intercept_error(hold)),)* }
            }

            /// Lets `amend` modify an error just before the caller receives it.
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

            fn is_idempotent(&self, codec: &$crate::wire::Codec) -> bool {
                match self { $(Self::$name(ask) => $crate::wire::idempotency::$idempotent(&ask.request, codec),)* }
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
            ) -> ::perdure_kernel::ServiceResult<(Self, $crate::wire::EncodedResponse)> {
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
