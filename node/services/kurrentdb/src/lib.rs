//! Serves the clients of KurrentDB on the client port; see `docs/kurrentdb.md`.
//!
//! Each call is translated to the handlers of `reckon.v1`, behind the same guard. A position on the wire is that of
//! Reckon plus 1, because clients use 0 for the place before all events.

mod append;
mod delete;
mod discovery;
mod filter;
mod groups;
mod metadata;
mod needs;
mod probes;
mod projections;
mod read;
mod refusal;
mod source;
mod state;
mod streams;
mod unoffered;

use std::sync::Arc;
use std::time::Duration;

use reckon_base::budget::Holder;
use reckon_base::limits::KURRENTDB_MESSAGE_BYTES_MAX;
use reckon_engine::engine::{ReadError, StateReader};
use reckon_grpc_data::{StreamsService, SubscriptionsService};
use reckon_kurrentdb_api as api;
use reckon_net::discovery::PeerAddress;
use reckon_requests::admission::{self, Admission};
use reckon_requests::budgeted::Protocol;
use reckon_requests::guard::Guard;
use reckon_requests::pipeline::Pipeline;
use reckon_requests::routes::ClientRoutes;
use tokio::time::Instant;
use tonic::{Request, Status};

pub use self::probes::{add_probes, confine_http1};
use self::refusal::Translated;
use self::state::State;

/// The settings of the protocol.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The address that gossip names. `None`: the address that the client has used.
    pub address: Option<PeerAddress>,
    /// Whether a catch-up subscription of `$all` may skip removed events.
    pub accept_incomplete: bool,
}

/// The parts of a node that all calls use. Cheap to clone.
#[derive(Debug, Clone)]
struct Store {
    parts: Arc<Parts>,
    /// Takes the shares of the pages that are read through this clone.
    holder: Holder,
}

static PROTOCOL: Protocol = Protocol::new(api::FILE_DESCRIPTOR_SET);

#[derive(Debug)]
struct Parts {
    admission: Arc<Admission>,
    guard: Arc<Guard>,
    streams: StreamsService,
    subscriptions: SubscriptionsService,
    regexes: filter::Regexes,
    accept_incomplete: bool,
}

/// Adds the services of the protocol. Without options it is off, and each call is refused with the name of the setting.
pub fn add_services(
    routes: &mut ClientRoutes,
    pipeline: &Pipeline,
    data: &reckon_grpc_data::Shared,
    options: Option<Options>,
) {
    unoffered::add_missing(routes);
    let Some(options) = options else { return unoffered::add_disabled(routes) };
    let parts = Arc::new(Parts {
        admission: Arc::clone(&pipeline.admission),
        guard: routes.guard(),
        streams: data.streams.clone(),
        subscriptions: data.subscriptions.clone(),
        regexes: filter::Regexes::default(),
        accept_incomplete: options.accept_incomplete,
    });
    let store = Store { parts, holder: pipeline.admission.budget().holder(None) };
    macro_rules! add {
        ($($server:expr),+) => {$(
            let server = routes.guarded($server.max_decoding_message_size(KURRENTDB_MESSAGE_BYTES_MAX), &PROTOCOL);
            routes.add_unchecked(Translated(server));
        )+};
    }
    add!(
        api::streams::streams_server::StreamsServer::new(store.clone()),
        api::groups::persistent_subscriptions_server::PersistentSubscriptionsServer::new(
            store.clone()
        ),
        api::sessions::streams_service_server::StreamsServiceServer::new(store.clone()),
        api::projections::projections_server::ProjectionsServer::new(
            projections::SystemProjections
        )
    );
    discovery::add_services(routes, store, options);
}

impl std::ops::Deref for Store {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.parts
    }
}

impl Store {
    /// The clone for the pages of one call.
    fn for_call<T>(&self, request: &Request<T>) -> Self {
        Self { parts: Arc::clone(&self.parts), holder: self.admission.holder(request) }
    }

    /// A request to a service of Reckon whose pages count for the call.
    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.extensions_mut().insert(self.holder.clone());
        request
    }

    /// In microseconds since 1970 UTC.
    fn now_us(&self) -> u64 {
        (self.admission.node().environment().clock)()
    }

    fn timestamp(&self) -> prost_types::Timestamp {
        (std::time::UNIX_EPOCH + Duration::from_micros(self.now_us())).into()
    }

    /// The deadline of a step that begins now, in a call of any length.
    fn step_deadline(&self) -> Instant {
        Instant::now() + self.admission.request_timeout()
    }

    /// A short look-up in the state that this node has applied.
    async fn look_up<T: Send + 'static>(
        &self,
        look: impl Fn(&StateReader) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, Status> {
        admission::read_page(&*self.admission.open_store()?, self.step_deadline(), look).await
    }

    /// Like [`Self::look_up`], in a state with all acknowledged writes.
    async fn look_up_latest<T: Send + 'static>(
        &self,
        look: impl Fn(&StateReader) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, Status> {
        let _slot = self.admission.admit_read(None, self.step_deadline()).await?;
        self.look_up(look).await
    }

    /// The state of a stream after all acknowledged writes.
    async fn state_of(&self, stream_id: &str) -> Result<State, Status> {
        let name = stream_id.to_owned();
        self.look_up_latest(move |reader| State::read(reader, &name)).await
    }
}

/// The position of an event on the wire. The highest one stands for the system event at 0.
const fn wire_position(position: u64) -> u64 {
    position.wrapping_add(1)
}
