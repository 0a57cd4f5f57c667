//! The protobuf forms of calls and their answers.
//!
//! A call to an owner on this node is never encoded. One that leaves is split ([`Packed`]): its request travels,
//! and whoever waits for the answer stays, with the permit.

pub(crate) mod address;
mod history;
mod matching;
pub(crate) mod refusal;
mod repeats;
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

/// What some forms need beside the value itself.
#[derive(Clone)]
pub struct Codec {
    /// Knows the inputs and replies of archetypes.
    pub archetypes: Arc<Registry>,
    /// The archetype of the execution that is asked.
    pub archetype: Archetype,
    /// The present instant: instants travel as the time left until them, since clocks differ.
    pub now: Timestamp,
}

/// A value that has a protobuf form. Messages are their own form.
pub trait Wire: Sized + Send + 'static {
    /// The message that travels.
    type Encoded: Message + Default + fmt::Debug;

    /// The value as it travels.
    ///
    /// # Errors
    ///
    /// An archetype's value that cannot leave its node.
    fn into_wire(self, codec: &Codec) -> ServiceResult<Self::Encoded>;

    /// The value that has arrived.
    ///
    /// # Errors
    ///
    /// Something is missing in it, or unknown to this release.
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

/// Gives boxes the forms of what is in them. Not for all types at once: a box of a message is a message.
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

/// What must be there, and is not.
fn missing(what: &'static str) -> ServiceError {
    ServiceError::internal(format!("a call from another node came without its {what}"))
}

/// The refusal of a call that only later releases know.
pub(crate) fn unknown(set: &str, number: u32) -> ServiceError {
    let text = format!("this node does not know {set} number {number}: it is of an earlier release than the caller's");
    ServiceError::new(ErrorKind::Unimplemented, text)
}

/// Which calls may be made again.
pub trait Idempotency: Sized {
    /// Whether the call may be made again when it is not known what became of it: it changes nothing, or carries
    /// an identity by which its receiver recognises it.
    fn repeats(&self, codec: &Codec) -> bool;

    /// The call as it is made again. Its caller hears `unknown` in place of a refusal that its first try may have caused.
    #[must_use]
    fn repeated(self, _unknown: fn() -> ServiceError) -> Self {
        self
    }
}

/// A set of calls that may leave the node. Made by the macro `calls`.
pub trait Calls: Idempotency + Send + 'static {
    /// The service that is asked.
    const SERVICE: &'static str;

    /// What metrics call each of them.
    const OPERATIONS: &'static [&'static str];

    /// What metrics call this one.
    fn operation(&self) -> &'static str;

    /// Who asks.
    fn caller(&self) -> &Caller;

    /// Answers with a refusal.
    fn refuse(self, error: ServiceError);

    /// Whether nobody waits for the answer any more.
    fn is_abandoned(&self) -> bool;

    /// Splits the call. `None`: it has no form, and was answered so.
    fn pack(self, codec: &Codec) -> Option<Packed<Self>>;

    /// A call from another node, and the encoded answer to wait for. Dropping that cancels the call.
    ///
    /// # Errors
    ///
    /// This release does not know the number, or the request is damaged.
    fn unpack(
        number: u32,
        request: Bytes,
        caller: Caller,
        permit: Option<Permit>,
        codec: Codec,
    ) -> ServiceResult<(Self, Outcome)>;

    /// Shows every call's number, name and types.
    #[cfg(test)]
    fn visit_calls<V: tests::WireVisitor>(visitor: &mut V);
}

/// The encoded answer of a call that came from another node, and the care that it arrives there.
pub type Outcome = Pin<Box<dyn Future<Output = (ServiceResult<Bytes>, Delivery)> + Send>>;

/// A call that leaves its node.
pub struct Packed<S> {
    /// Its number among the calls of its set.
    pub number: u32,
    /// The encoded request.
    pub request: Bytes,
    /// Who asks.
    pub caller: Caller,
    /// Held until the answer is here.
    pub permit: Option<Permit>,
    /// Who waits for the answer.
    pub remote_caller: Box<dyn RemoteCaller<S>>,
}

impl<S> Packed<S> {
    /// The call as it was. `None`: it was answered with an error.
    pub(crate) fn restore(self, codec: &Codec) -> Option<S> {
        let Self { request, caller, permit, remote_caller, .. } = self;
        remote_caller.restore(request, caller, permit, codec)
    }
}

/// Whoever waits for the answer of a call that is under way elsewhere.
pub trait RemoteCaller<S>: Send {
    /// Hands the answer over, with the care that it arrives.
    fn answer(self: Box<Self>, answer: ServiceResult<Bytes>, delivery: Delivery, codec: &Codec);

    /// Has `told` called when the asker goes away; at once if it has gone.
    fn on_abandoned(&self, told: Box<dyn FnOnce() + Send>);

    /// Makes the call anew.
    fn restore(self: Box<Self>, request: Bytes, caller: Caller, permit: Option<Permit>, codec: &Codec) -> Option<S>;
}

struct Typed<Q, R> {
    reply: Reply<ServiceResult<R>>,
    request: PhantomData<fn(Q)>,
}

impl<S, Q, R> RemoteCaller<S> for Typed<Q, R>
where
    S: From<Ask<Q, R>>,
    Q: Wire,
    R: Wire,
{
    fn answer(self: Box<Self>, answer: ServiceResult<Bytes>, delivery: Delivery, codec: &Codec) {
        match answer.and_then(|bytes| read(bytes, codec)) {
            Ok(answer) => self.reply.deliver(Ok(answer), delivery),
            // Whatever it was, it has not arrived.
            Err(error) => self.reply.send(Err(error)),
        }
    }

    fn on_abandoned(&self, told: Box<dyn FnOnce() + Send>) {
        self.reply.on_closed(told);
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
            remote_caller: Box::new(Typed::<Q, R> { reply, request: PhantomData }),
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
) -> ServiceResult<(S, Outcome)>
where
    S: From<Ask<Q, R>>,
    Q: Wire,
    R: Wire,
{
    let request = read::<Q>(request, &codec)?;
    let (ask, answer) = Ask::<Q, R>::with_delivery(caller, request, permit);
    let outcome: Outcome = Box::pin(async move {
        let (answer, delivery) = answer.await;
        let encoded = answer.and_then(|answer| answer.into_wire(&codec));
        (encoded.map(|encoded| encoded.encode_to_vec().into()), delivery)
    });
    Ok((ask.into(), outcome))
}
