//! The protobuf wire format of calls and responses.
//!
//! A call to a local owner is never encoded. A call to another node is split ([`Packed`]): the request is sent, while
//! the response channel and the permit stay on this node.

pub(crate) mod address;
mod history;
pub(crate) mod idempotency;
mod matching;
pub(crate) mod refusal;
#[cfg(test)]
pub(crate) mod tests;
mod workers;

use std::{fmt, marker::PhantomData, pin::Pin, sync::Arc};

use bytes::Bytes;
use perdure_execution::archetype::Registry;
use perdure_kernel::{Archetype, ErrorKind, ServiceError, ServiceResult, Timestamp};
use perdure_runtime::{Delivery, Permit, Reply};
use prost::Message;

use crate::{Ask, Caller};

/// Context that some values need for encoding and decoding.
#[derive(Clone)]
pub struct Codec {
    /// Encodes the inputs and replies of archetypes.
    pub archetypes: Arc<Registry>,
    /// The target execution's archetype.
    pub archetype: Archetype,
    /// The current time. Deadlines are encoded as time remaining, because clocks differ between nodes.
    pub now: Timestamp,
}

/// A value with a protobuf wire format. A protobuf message is its own wire format.
pub trait Wire: Sized + Send + 'static {
    /// The protobuf message.
    type Encoded: Message + Default + fmt::Debug;

    /// Encodes the value.
    ///
    /// # Errors
    ///
    /// The value belongs to an archetype that cannot encode it.
    fn into_wire(self, codec: &Codec) -> ServiceResult<Self::Encoded>;

    /// Decodes the value.
    ///
    /// # Errors
    ///
    /// A field is missing, or has a value that this release does not know.
    fn from_wire(encoded: Self::Encoded, codec: &Codec) -> ServiceResult<Self>;
}

impl<M: Message + Default + fmt::Debug + 'static> Wire for M {
    type Encoded = M;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<M> {
        Ok(self)
    }

    fn from_wire(encoded: M, _codec: &Codec) -> ServiceResult<M> {
        Ok(encoded)
    }
}

/// Implements [`Wire`] for boxed types. A blanket impl would conflict, because a boxed message is itself a message.
macro_rules! boxed {
    ($($type:ty),* $(,)?) => {
        $(impl $crate::wire::Wire for Box<$type> {
            type Encoded = <$type as $crate::wire::Wire>::Encoded;

            fn into_wire(self, codec: &$crate::wire::Codec) -> ::perdure_kernel::ServiceResult<Self::Encoded> {
                (*self).into_wire(codec)
            }

            fn from_wire(encoded: Self::Encoded, codec: &$crate::wire::Codec) -> ::perdure_kernel::ServiceResult<Self> {
                <$type as $crate::wire::Wire>::from_wire(encoded, codec).map(Box::new)
            }
        })*
    };
}
use boxed;

/// The error for a missing required field.
fn missing(what: &'static str) -> ServiceError {
    ServiceError::internal(format!("a call from another node came without its {what}"))
}

/// The error for a call that only later releases support.
pub(crate) fn unknown(set: &str, number: u32) -> ServiceError {
    let text = format!("this node does not know {set} number {number}: it runs an earlier release than the caller");
    ServiceError::new(ErrorKind::Unimplemented, text)
}

/// A call that may be sent a second time.
pub trait Resend: Sized {
    /// Prepares the call for a retry. The caller gets `unknown` instead of any error that the first attempt may have
    /// caused.
    #[must_use]
    fn repeated(self, _unknown: fn() -> ServiceError) -> Self {
        self
    }
}

/// A set of calls that can be sent to another node. Implemented by the `calls` macro.
pub trait Calls: Resend + Send + 'static {
    /// The target service.
    const SERVICE: &'static str;

    /// The `operation` metric labels of all calls in the set.
    const OPERATIONS: &'static [&'static str];

    /// The `operation` metric label of this call.
    fn operation(&self) -> &'static str;

    /// The caller's context.
    fn caller(&self) -> &Caller;

    /// Responds with an error.
    fn refuse(self, error: ServiceError);

    /// Returns true if the call may be retried after an unknown outcome: it changes nothing, or it carries an identity
    /// by which the receiver deduplicates it.
    fn is_idempotent(&self, codec: &Codec) -> bool;

    /// Returns true if the caller no longer waits for the response.
    fn is_abandoned(&self) -> bool;

    /// Encodes the call. On failure, responds with the error and returns `None`.
    fn pack(self, codec: &Codec) -> Option<Packed<Self>>;

    /// Decodes a call from another node and returns it with the future of its encoded response. Dropping the future
    /// cancels the call.
    ///
    /// # Errors
    ///
    /// This release does not know the call number, or the request is malformed.
    fn unpack(
        number: u32,
        request: Bytes,
        caller: Caller,
        permit: Option<Permit>,
        codec: Codec,
    ) -> ServiceResult<(Self, EncodedResponse)>;

    /// Visits every call's number, name and types.
    #[cfg(test)]
    fn visit_calls<V: tests::WireVisitor>(visitor: &mut V);
}

/// The future of an encoded response to another node, with the [`Delivery`] that acknowledges it.
pub type EncodedResponse = Pin<Box<dyn Future<Output = (ServiceResult<Bytes>, Delivery)> + Send>>;

/// A call encoded for another node.
pub struct Packed<S> {
    /// Its number among the calls of its set.
    pub number: u32,
    /// The encoded request.
    pub request: Bytes,
    /// The caller's context.
    pub caller: Caller,
    /// Held until the response arrives.
    pub permit: Option<Permit>,
    /// The response channel.
    pub remote_caller: Box<dyn RemoteCaller<S>>,
}

impl<S> Packed<S> {
    /// Decodes the original call. On failure, responds with the error and returns `None`.
    pub(crate) fn restore(self, codec: &Codec) -> Option<S> {
        let Self { request, caller, permit, remote_caller, .. } = self;
        remote_caller.restore(request, caller, permit, codec)
    }
}

/// The response channel of a call in flight to another node.
pub trait RemoteCaller<S>: Send {
    /// Decodes the response and passes it to the caller, with its [`Delivery`].
    fn answer(self: Box<Self>, answer: ServiceResult<Bytes>, delivery: Delivery, codec: &Codec);

    /// Calls `callback` when the caller stops waiting, or immediately if it already has.
    fn on_abandoned(&self, callback: Box<dyn FnOnce() + Send>);

    /// Rebuilds the call for a retry.
    fn restore(self: Box<Self>, request: Bytes, caller: Caller, permit: Option<Permit>, codec: &Codec) -> Option<S>;
}

struct TypedCaller<Q, R> {
    reply: Reply<ServiceResult<R>>,
    request: PhantomData<fn(Q)>,
}

impl<S, Q, R> RemoteCaller<S> for TypedCaller<Q, R>
where
    S: From<Ask<Q, R>>,
    Q: Wire,
    R: Wire,
{
    fn answer(self: Box<Self>, answer: ServiceResult<Bytes>, delivery: Delivery, codec: &Codec) {
        match answer.and_then(|bytes| read(bytes, codec)) {
            Ok(answer) => self.reply.deliver(Ok(answer), delivery),
            // Dropping `delivery` reports the response as lost.
            Err(error) => self.reply.send(Err(error)),
        }
    }

    fn on_abandoned(&self, callback: Box<dyn FnOnce() + Send>) {
        self.reply.on_closed(callback);
    }

    fn restore(self: Box<Self>, request: Bytes, caller: Caller, permit: Option<Permit>, codec: &Codec) -> Option<S> {
        match read(request, codec) {
            Ok(request) => Some(Ask { caller, request, reply: self.reply, permit }.into()),
            Err(error) => {
                self.reply.send(Err(error));
                None
            }
        }
    }
}

fn read<T: Wire>(bytes: Bytes, codec: &Codec) -> ServiceResult<T> {
    let encoded = T::Encoded::decode(bytes)
        .map_err(|error| ServiceError::internal(format!("a message from another node is damaged: {error}")))?;
    T::from_wire(encoded, codec)
}

/// See [`Calls::pack`].
pub(crate) fn pack<S, Q, R>(number: u32, ask: Ask<Q, R>, codec: &Codec) -> Option<Packed<S>>
where
    S: From<Ask<Q, R>>,
    Q: Wire,
    R: Wire,
{
    let Ask { caller, request, reply, permit } = ask;
    match request.into_wire(codec) {
        Ok(encoded) => Some(Packed {
            number,
            request: encoded.encode_to_vec().into(),
            caller,
            permit,
            remote_caller: Box::new(TypedCaller::<Q, R> { reply, request: PhantomData }),
        }),
        Err(error) => {
            reply.send(Err(error));
            None
        }
    }
}

/// See [`Calls::unpack`].
pub(crate) fn unpack<S, Q, R>(
    request: Bytes,
    caller: Caller,
    permit: Option<Permit>,
    codec: Codec,
) -> ServiceResult<(S, EncodedResponse)>
where
    S: From<Ask<Q, R>>,
    Q: Wire,
    R: Wire,
{
    let request = read::<Q>(request, &codec)?;
    let (ask, answer) = Ask::<Q, R>::with_delivery(caller, request, permit);
    let outcome: EncodedResponse = Box::pin(async move {
        let (answer, delivery) = answer.await;
        let encoded = answer.and_then(|answer| answer.into_wire(&codec));
        (encoded.map(|encoded| encoded.encode_to_vec().into()), delivery)
    });
    Ok((ask.into(), outcome))
}
