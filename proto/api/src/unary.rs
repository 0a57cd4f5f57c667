//! gRPC clients and servers for services whose RPCs are all unary.
//!
//! tonic's generated stubs instantiate its framing, compression and trailer code once per RPC, in every crate that uses
//! them. For 150 RPCs that was most of the compile time of those crates. These stubs have the same names and methods, but
//! pass encoded messages through tonic, so that its code exists once per transport.

use std::{convert::Infallible, sync::Arc};

use bytes::Bytes;
use tonic::{
    GrpcMethod, Request, Response, Status,
    body::Body,
    client::GrpcService,
    codec::EnabledCompressionEncodings,
    codegen::{self, BoxFuture, StdError, http},
};

use crate::codec::Raw;

/// A request or response of an RPC. The implementations are not generic, so each is compiled once, in this crate.
pub(crate) trait Wire: Sized {
    fn to_wire(&self) -> Bytes;

    fn from_wire(bytes: Bytes) -> Result<Self, Status>;
}

macro_rules! wire {
    ($($message:ty,)*) => {$(
        impl $crate::unary::Wire for $message {
            #[inline(never)]
            fn to_wire(&self) -> bytes::Bytes {
                prost::Message::encode_to_vec(self).into()
            }

            #[inline(never)]
            fn from_wire(bytes: bytes::Bytes) -> Result<Self, tonic::Status> {
                prost::Message::decode(bytes).map_err($crate::unary::malformed)
            }
        }
    )*};
}

/// gRPC's specification asks for `INTERNAL` when a message cannot be parsed.
pub(crate) fn malformed(error: prost::DecodeError) -> Status {
    Status::internal(error.to_string())
}

/// Makes the call at `path`, which is `/package.Service/Method`.
pub(crate) async fn call<T>(
    client: &mut tonic::client::Grpc<T>,
    path: &'static str,
    mut request: Request<Bytes>,
) -> Result<Response<Bytes>, Status>
where
    T: GrpcService<Body>,
    T::ResponseBody: codegen::Body<Data = Bytes> + Send + 'static,
    <T::ResponseBody as codegen::Body>::Error: Into<StdError> + Send,
{
    client.ready().await.map_err(|error| Status::unknown(format!("Service was not ready: {}", error.into())))?;
    let (service, method) = path.trim_start_matches('/').split_once('/').unwrap_or_default();
    request.extensions_mut().insert(GrpcMethod::new(service, method));
    client.unary(request, http::uri::PathAndQuery::from_static(path), Raw).await
}

/// Answers one RPC of the service `T`, from encoded request to encoded response.
pub(crate) type Handler<T> = fn(Arc<T>, Request<Bytes>) -> BoxFuture<Response<Bytes>, Status>;

/// Compression and size limits of a server.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ServerOptions {
    pub(crate) accept: EnabledCompressionEncodings,
    pub(crate) send: EnabledCompressionEncodings,
    pub(crate) decoding_max: Option<usize>,
    pub(crate) encoding_max: Option<usize>,
}

/// Decodes a request, calls `handler` and encodes the response. Without a handler, responds with `UNIMPLEMENTED`.
pub(crate) fn serve<T: Send + Sync + 'static>(
    service: Arc<T>,
    handler: Option<Handler<T>>,
    options: ServerOptions,
    request: http::Request<Body>,
) -> BoxFuture<http::Response<Body>, Infallible> {
    Box::pin(async move {
        let Some(handler) = handler else { return Ok(Status::unimplemented("").into_http()) };
        let mut grpc = tonic::server::Grpc::new(Raw)
            .apply_compression_config(options.accept, options.send)
            .apply_max_message_size_config(options.decoding_max, options.encoding_max);
        Ok(grpc.unary(tower::service_fn(move |request| handler(Arc::clone(&service), request)), request).await)
    })
}

/// The client module of a service. `build.rs` writes the invocations.
macro_rules! client {
    ($module:ident::$client:ident { $($path:literal $method:ident($request:ty) -> $response:ty;)* }) => {
        pub mod $module {
            use tonic::{
                IntoRequest, Response, Status,
                client::{Grpc, GrpcService},
                codegen::{Body, Bytes, CompressionEncoding, InterceptedService, StdError, http::Uri},
                service::Interceptor,
                transport::{self, Channel, Endpoint},
            };

            use super::*;
            use $crate::unary::{Wire, call};

            #[derive(Clone, Debug)]
            pub struct $client<T>(Grpc<T>);

            impl $client<Channel> {
                pub async fn connect<D>(destination: D) -> Result<Self, transport::Error>
                where
                    D: TryInto<Endpoint>,
                    D::Error: Into<StdError>,
                {
                    Ok(Self::new(Endpoint::new(destination)?.connect().await?))
                }
            }

            impl<T> $client<T>
            where
                T: GrpcService<tonic::body::Body>,
                T::ResponseBody: Body<Data = Bytes> + Send + 'static,
                <T::ResponseBody as Body>::Error: Into<StdError> + Send,
            {
                pub fn new(transport: T) -> Self {
                    Self(Grpc::new(transport))
                }

                pub fn with_origin(transport: T, origin: Uri) -> Self {
                    Self(Grpc::with_origin(transport, origin))
                }

                pub fn with_interceptor<F: Interceptor>(transport: T, interceptor: F) -> $client<InterceptedService<T, F>> {
                    $client(Grpc::new(InterceptedService::new(transport, interceptor)))
                }

                #[must_use]
                pub fn send_compressed(self, encoding: CompressionEncoding) -> Self {
                    Self(self.0.send_compressed(encoding))
                }

                #[must_use]
                pub fn accept_compressed(self, encoding: CompressionEncoding) -> Self {
                    Self(self.0.accept_compressed(encoding))
                }

                #[must_use]
                pub fn max_decoding_message_size(self, limit: usize) -> Self {
                    Self(self.0.max_decoding_message_size(limit))
                }

                #[must_use]
                pub fn max_encoding_message_size(self, limit: usize) -> Self {
                    Self(self.0.max_encoding_message_size(limit))
                }

                $(pub async fn $method(&mut self, request: impl IntoRequest<$request>) -> Result<Response<$response>, Status> {
                    let request = request.into_request().map(|message| message.to_wire());
                    let (metadata, bytes, extensions) = call(&mut self.0, $path, request).await?.into_parts();
                    Ok(Response::from_parts(metadata, Wire::from_wire(bytes)?, extensions))
                })*
            }
        }
    };
}

/// The server module of a service. `build.rs` writes the invocations.
macro_rules! server {
    (
        $module:ident::$server:ident for $service:ident named $name:literal {
            $($path:literal $method:ident($request:ty) -> $response:ty;)*
        }
    ) => {
        pub mod $module {
            use std::convert::Infallible;

            use tonic::{
                Request, Response, Status,
                codegen::{
                    Arc, Body, BoxFuture, Bytes, CompressionEncoding, Context, InterceptedService, Poll, Service, StdError,
                    async_trait, http,
                },
                server::NamedService,
                service::Interceptor,
            };

            use super::*;
            use $crate::unary::{Handler, ServerOptions, Wire, serve};

            pub const SERVICE_NAME: &str = $name;

            #[async_trait]
            pub trait $service: Send + Sync + 'static {
                $(async fn $method(&self, request: Request<$request>) -> Result<Response<$response>, Status>;)*
            }

            #[derive(Debug)]
            pub struct $server<T> {
                service: Arc<T>,
                options: ServerOptions,
            }

            impl<T> $server<T> {
                pub fn new(service: T) -> Self {
                    Self::from_arc(Arc::new(service))
                }

                pub fn from_arc(service: Arc<T>) -> Self {
                    Self { service, options: ServerOptions::default() }
                }

                pub fn with_interceptor<F: Interceptor>(service: T, interceptor: F) -> InterceptedService<Self, F> {
                    InterceptedService::new(Self::new(service), interceptor)
                }

                #[must_use]
                pub fn accept_compressed(mut self, encoding: CompressionEncoding) -> Self {
                    self.options.accept.enable(encoding);
                    self
                }

                #[must_use]
                pub fn send_compressed(mut self, encoding: CompressionEncoding) -> Self {
                    self.options.send.enable(encoding);
                    self
                }

                #[must_use]
                pub fn max_decoding_message_size(mut self, limit: usize) -> Self {
                    self.options.decoding_max = Some(limit);
                    self
                }

                #[must_use]
                pub fn max_encoding_message_size(mut self, limit: usize) -> Self {
                    self.options.encoding_max = Some(limit);
                    self
                }
            }

            impl<T> Clone for $server<T> {
                fn clone(&self) -> Self {
                    Self { service: Arc::clone(&self.service), options: self.options }
                }
            }

            impl<T> NamedService for $server<T> {
                const NAME: &'static str = SERVICE_NAME;
            }

            fn handler<T: $service>(path: &str) -> Option<Handler<T>> {
                Some(match path {
                    $($path => |service, request| Box::pin(async move {
                        let (metadata, extensions, bytes) = request.into_parts();
                        let request = Request::from_parts(metadata, extensions, Wire::from_wire(bytes)?);
                        let (metadata, message, extensions) = T::$method(&service, request).await?.into_parts();
                        Ok(Response::from_parts(metadata, message.to_wire(), extensions))
                    }),)*
                    _ => return None,
                })
            }

            impl<T: $service, B> Service<http::Request<B>> for $server<T>
            where
                B: Body<Data = Bytes> + Send + 'static,
                B::Error: Into<StdError>,
            {
                type Response = http::Response<tonic::body::Body>;
                type Error = Infallible;
                type Future = BoxFuture<Self::Response, Infallible>;

                fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
                    Poll::Ready(Ok(()))
                }

                fn call(&mut self, request: http::Request<B>) -> Self::Future {
                    let handler = handler(request.uri().path());
                    serve(Arc::clone(&self.service), handler, self.options, request.map(tonic::body::Body::new))
                }
            }
        }
    };
}

pub(crate) use {client, server, wire};
