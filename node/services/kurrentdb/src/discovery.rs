//! `ServerFeatures` and `Gossip`. Clients call them without credentials, so they show no address and no event of the store.

use std::task::{Context, Poll};

use http::uri::Authority;
use reckon_api::proxy::{AUTHORITY_HEADER, KURRENTDB_PORT};
use reckon_kurrentdb_api::features::server_features_server::{
    ServerFeatures, ServerFeaturesServer,
};
use reckon_kurrentdb_api::gossip::gossip_server::{Gossip, GossipServer};
use reckon_kurrentdb_api::gossip::{Address, Member, Members, Role};
use reckon_kurrentdb_api::{self as api, features};
use reckon_member::node::Node;
use reckon_net::discovery::PeerAddress;
use reckon_requests::routes::ClientRoutes;
use reckon_requests::stall::check_worth_waiting;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::{Request, Response, Status};
use tower::Service;
use uuid::Uuid;

use crate::refusal::missing;
use crate::{Options, Store};

/// The version of KurrentDB whose behaviour clients can expect.
pub const VERSION: &str = "24.6.0";

/// The services with their methods and features. For a missing method, some clients would fall back to HTTP/1.
const METHODS: [(&str, &str, &str); 5] = [
    (api::streams::streams_server::SERVICE_NAME, "read append delete tombstone batchappend", ""),
    (
        api::groups::persistent_subscriptions_server::SERVICE_NAME,
        "create update delete read getinfo replayparked list restartsubsystem",
        "stream all",
    ),
    (api::sessions::streams_service_server::SERVICE_NAME, "appendsession appendrecords", ""),
    (api::gossip::gossip_server::SERVICE_NAME, "read", ""),
    (features::server_features_server::SERVICE_NAME, "getsupportedmethods", ""),
];

#[derive(Debug, Clone)]
struct Discovery {
    store: Store,
    address: Option<PeerAddress>,
}

/// A gRPC server whose requests have their `:authority` in their extensions.
#[derive(Debug, Clone)]
struct WithAuthority<S>(S);

/// Whether clients should use this node.
pub fn serves(node: &Node) -> bool {
    node.takes_calls().is_ok() && check_worth_waiting(node).is_ok()
}

pub fn add_services(routes: &mut ClientRoutes, store: Store, options: Options) {
    let discovery = Discovery { store, address: options.address };
    routes.add_unchecked(ServerFeaturesServer::new(discovery.clone()));
    routes.add_unchecked(WithAuthority(GossipServer::new(discovery)));
}

#[tonic::async_trait]
impl ServerFeatures for Discovery {
    async fn get_supported_methods(
        &self,
        _: Request<api::Empty>,
    ) -> Result<Response<features::Methods>, Status> {
        let methods = METHODS.iter().flat_map(|(service, names, features)| {
            names.split(' ').map(|name| features::Method {
                name: name.to_owned(),
                service: service.to_ascii_lowercase(),
                features: features.split_whitespace().map(str::to_owned).collect(),
            })
        });
        Ok(Response::new(features::Methods {
            methods: methods.collect(),
            server_version: VERSION.to_owned(),
        }))
    }
}

#[tonic::async_trait]
impl Gossip for Discovery {
    /// Names the address that has worked for the client in every role, because each node serves every call.
    async fn read(&self, request: Request<api::Empty>) -> Result<Response<Members>, Status> {
        let node = self.store.admission.node();
        let member = node.member().filter(|_| serves(node));
        let member = member.ok_or_else(|| Status::unavailable("the node is not ready"))?;
        let used = request.extensions().get::<Authority>().map(|it| {
            PeerAddress::new(
                it.host().trim_matches(['[', ']']),
                it.port_u16().unwrap_or(KURRENTDB_PORT),
            )
        });
        let address =
            self.address.clone().or(used).ok_or_else(|| missing("the header :authority"))?;
        let roles = match member.membership().members.len() {
            1 => &[Role::Leader][..],
            _ => &[Role::Leader, Role::Follower, Role::ReadReplica],
        };
        let members = roles.iter().map(|role| Member {
            id: Some(api::Id::halves(Uuid::new_v5(
                &Uuid::NAMESPACE_URL,
                format!("{address}/{role:?}").as_bytes(),
            ))),
            time: (self.store.now_us() * api::TICKS_PER_MICROSECOND).cast_signed(),
            role: *role as i32,
            is_alive: true,
            address: Some(Address { host: address.host().to_owned(), port: address.port().into() }),
        });
        Ok(Response::new(Members { members: members.collect() }))
    }
}

impl<S: NamedService> NamedService for WithAuthority<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<http::Request<Body>>> Service<http::Request<Body>> for WithAuthority<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> S::Future {
        let of_proxy = request.headers().get(AUTHORITY_HEADER);
        let of_proxy = of_proxy.and_then(|it| Authority::try_from(it.as_bytes()).ok());
        if let Some(authority) = of_proxy.or_else(|| request.uri().authority().cloned()) {
            request.extensions_mut().insert(authority);
        }
        self.0.call(request)
    }
}
