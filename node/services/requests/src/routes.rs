//! Adds services to the client port, behind the guard.
//!
//! `serve!(Streams for StreamsService, data)` implements a service of the protocol. For each method it calls a handler
//! with the same name, `async fn(&self, Request<M>) -> Result<T, Status>`, and it creates the function `add_to`. The last
//! word is the class of the service:
//!
//! - `data`: messages may contain events, and calls are refused above the limit of connections.
//! - `control`: messages are small, and calls are also answered above that limit.
//! - `carrier`: like `data`, but a call carries small requests of other services. Only these have spans.

use std::convert::Infallible;
use std::sync::Arc;

use http::{Request, Response};
use reckon_api::calls::server::HttpAnswer;
use reckon_base::metrics::Metrics;
use reckon_member::node::Node;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::service::Routes;
use tower::Service;

use crate::any_server::AnyServer;
use crate::budgeted::{Budgeted, Protocol};
use crate::connection_limit::ConnectionLimit;
use crate::dispatch::Dispatch;
use crate::guard::Guard;
use crate::leader_hint::LeaderHint;
use crate::traced::Traced;

/// The services of Reckon on the client port.
pub const SERVICES: &[&str] = include!("../generated/services.rs");

static PROTOCOL: Protocol = Protocol::new(reckon_api::v1::FILE_DESCRIPTOR_SET);

/// The largest message of a service of the class `data`.
pub const DATA_MESSAGE_BYTES_MAX: usize = reckon_base::limits::CLIENT_MESSAGE_BYTES_MAX;

/// The largest request of a service of the class `carrier`.
pub const CARRIER_REQUEST_BYTES_MAX: usize = reckon_base::limits::MULTIPLEXED_REQUEST_BYTES_MAX;

/// The services that were added so far.
#[derive(Debug)]
pub struct ClientRoutes {
    guard: Arc<Guard>,
    node: Node,
    metrics: Metrics,
    servers: Vec<AnyServer>,
}

#[derive(Debug, Clone, Copy)]
enum Class {
    Control,
    Data,
    Carrier,
}

/// A server that tonic has generated.
pub trait GrpcServer:
    Service<Request<Body>, Response = Response<Body>, Error = Infallible, Future: Send + 'static>
    + NamedService
    + Clone
    + Send
    + Sync
    + 'static
{
}

impl<S> GrpcServer for S where
    S: Service<
            Request<Body>,
            Response = Response<Body>,
            Error = Infallible,
            Future: Send + 'static,
        > + NamedService
        + Clone
        + Send
        + Sync
        + 'static
{
}

impl ClientRoutes {
    pub fn new(guard: Arc<Guard>, node: Node, metrics: Metrics) -> Self {
        Self { guard, node, metrics, servers: Vec::new() }
    }

    pub fn guard(&self) -> Arc<Guard> {
        Arc::clone(&self.guard)
    }

    /// Adds a service of the class `control`.
    pub fn add_control(&mut self, server: impl GrpcServer<Future = HttpAnswer>) {
        self.add(AnyServer::generated(server), Class::Control);
    }

    /// Adds a service of the class `data`.
    pub fn add_data(&mut self, server: impl GrpcServer<Future = HttpAnswer>) {
        self.add(AnyServer::generated(server), Class::Data);
    }

    /// Adds a service of the class `carrier`.
    pub fn add_carrier(&mut self, server: impl GrpcServer<Future = HttpAnswer>) {
        self.add(AnyServer::generated(server), Class::Carrier);
    }

    /// Puts a server of another protocol behind the same checks as a service of the class `data`.
    pub fn guarded<S: GrpcServer>(
        &self,
        server: S,
        protocol: &'static Protocol,
    ) -> impl GrpcServer + use<S> {
        let server = self.budgeted(server, protocol);
        Traced(self.guard.authenticate(ConnectionLimit::new(server, &self.metrics)))
    }

    /// Adds a server without any check. It must be [`Self::guarded`], or show nothing of the store.
    pub fn add_unchecked<S: GrpcServer>(&mut self, server: S) {
        self.servers.push(AnyServer::new(S::NAME, server));
    }

    /// `others` answers all paths outside the added services.
    pub fn finish(self, others: Routes) -> Dispatch {
        Dispatch::new(self.servers, others)
    }

    fn budgeted<S>(&self, server: S, protocol: &'static Protocol) -> Budgeted<S> {
        Budgeted { server, budget: self.node.environment().budget.clone(), protocol }
    }

    fn add(&mut self, server: AnyServer, class: Class) {
        let name = server.name;
        let server = self.budgeted(server, &PROTOCOL);
        self.servers.push(match class {
            Class::Control => AnyServer::new(name, Traced(self.guard.authenticate(server))),
            Class::Data => {
                let server = LeaderHint { server, node: self.node.clone() };
                let server = ConnectionLimit::new(server, &self.metrics);
                AnyServer::new(name, Traced(self.guard.authenticate(server)))
            }
            Class::Carrier => {
                let server = ConnectionLimit::new(server, &self.metrics);
                AnyServer::new(name, self.guard.authenticate(server))
            }
        });
    }
}

/// The result of a method of a generated service.
pub type MethodFuture<'a, T> =
    futures::future::BoxFuture<'a, Result<tonic::Response<T>, tonic::Status>>;

/// Implements methods of a generated service, each by a future.
///
/// Under the bounds of `async_trait`, the compiler cannot reuse its proofs of `Send` (rust-lang/rust#87012), which take
/// long for the parts of a node. So a function without bounds creates the future.
#[macro_export]
macro_rules! service_methods {
    ($service:ty, |$own:ident, $call:ident|; $($method:ident($request:ty) -> $response:ty => $future:expr;)+) => {$(
        fn $method<'own, 'call>(
            &'own self,
            request: ::tonic::Request<$request>,
        ) -> $crate::routes::MethodFuture<'call, $response>
        where
            'own: 'call,
            Self: 'call,
        {
            fn execute($own: &$service, $call: ::tonic::Request<$request>) -> $crate::routes::MethodFuture<'_, $response> {
                Box::pin($future)
            }
            execute(self, request)
        }
    )+};
}

/// The expansion of `serve!`.
#[doc(hidden)]
#[macro_export]
macro_rules! implement_service {
    (@answer streamed $method:ident, $answer:expr) => {
        ::futures::TryFutureExt::map_ok($answer, $crate::budgeted::hand_over)
    };
    (@answer duplex consume, $answer:expr) => {
        ::futures::TryFutureExt::map_ok($answer, $crate::budgeted::hand_over)
    };
    (@answer $kind:ident $method:ident, $answer:expr) => {
        $answer
    };
    (@add control, $routes:ident, $server:expr) => {
        $routes.add_control($server)
    };
    (@add data, $routes:ident, $server:expr) => {
        $routes.add_data(
            $server
                .max_decoding_message_size($crate::routes::DATA_MESSAGE_BYTES_MAX)
                .max_encoding_message_size($crate::routes::DATA_MESSAGE_BYTES_MAX),
        )
    };
    (@add carrier, $routes:ident, $server:expr) => {
        $routes.add_carrier(
            $server.max_decoding_message_size($crate::routes::CARRIER_REQUEST_BYTES_MAX),
        )
    };
    (
        $service:ty, $class:ident, $module:ident, $name:ident, $server:ident;
        $($kind:ident $path:literal $method:ident($request:ty) -> $response:ty $(as $stream:ident)?;)+
    ) => {
        const _: () = {
            // Only this type implements the trait, so no call reaches a handler without the guard.
            struct Guarded {
                guard: ::std::sync::Arc<$crate::guard::Guard>,
                service: $service,
            }

            impl $service {
                /// Serves this service on the client port.
                pub fn add_to(self, routes: &mut $crate::routes::ClientRoutes) {
                    let guarded = Guarded { guard: routes.guard(), service: self };
                    let server = ::reckon_api::v1::$module::$server::new(guarded);
                    $crate::implement_service!(@add $class, routes, server);
                }
            }

            impl ::reckon_api::v1::$module::$name for Guarded {$(
                $(type $stream = $response;)?

                $crate::service_methods! {
                    Guarded, |own, request|;
                    $method($request) -> $response => $crate::implement_service!(
                        @answer $kind $method, own.guard.$kind($path, request, |it| own.service.$method(it))
                    );
                }
            )+}
        };
    };
}
