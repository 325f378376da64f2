//! The clock, ids, connections, threads and memory of a node. A process uses those of the machine. A simulation
//! replaces them, so that the same seed gives the same run. Other code must not read the clock or the memory usage for
//! a decision, create an id or open a connection; `ARCHITECTURE.md` lists the exceptions, which are not simulated.
//!
//! Durations are measured with tokio's clock, which a simulation controls. openraft's random numbers are set per thread
//! ([`reckon_log::runtime::Randomness`]), and disks in [`reckon_member::node::Options`].

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fmt, io};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use reckon_api::connect::{Connector, Resolver};
use reckon_engine::encryption::Keyring;
use ring::rand::{SecureRandom as _, SystemRandom};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::Service as _;
use uuid::Uuid;

use crate::budget::Budget;
use crate::limits;
use crate::memory::{MemorySource, SystemMemory};
use crate::offload::Offload;

/// Reads the wall clock, in microseconds since 1970 UTC.
pub type Clock = Arc<dyn Fn() -> u64 + Send + Sync>;

/// Creates a unique id. Later ids sort behind earlier ones (`UUIDv7`).
pub type NewId = Arc<dyn Fn() -> Uuid + Send + Sync>;

/// Fills bytes with random values that are suitable for secret keys.
pub type Random = Arc<dyn Fn(&mut [u8]) + Send + Sync>;

/// Makes connections to other nodes.
pub trait Dial: fmt::Debug + Send + Sync {
    /// Returns a channel that connects when it is first used, and reconnects when the connection is lost. Its
    /// connections must use [`limits::PEER_KEEP_ALIVE`].
    fn dial(&self, endpoint: Endpoint) -> Channel;

    /// Checks whether `host:port` accepts connections: opens one and closes it.
    fn reach(&self, address: &str) -> BoxFuture<'static, io::Result<()>>;

    /// A token that is cancelled when the channels dialled after this call should be replaced, because the node's
    /// security files have changed. `None`: never.
    fn retirement(&self) -> Option<CancellationToken> {
        None
    }
}

/// The environment of one node. Cheap to clone.
#[derive(Clone)]
pub struct Environment {
    pub clock: Clock,
    pub new_id: NewId,
    pub random: Random,
    /// The master keys of this node.
    pub keyring: Keyring,
    pub dial: Arc<dyn Dial>,
    /// Runs work that may read files.
    pub offload: Offload,
    /// The threads of heartbeats and entries. `None`: those that start the member.
    pub raft_runtime: Option<Handle>,
    /// Reads the memory usage.
    pub memory: Arc<dyn MemorySource>,
    pub budget: Budget,
}

impl Environment {
    /// The machine's clock, randomness, network, threads and memory.
    pub fn system() -> Self {
        Self {
            clock: Arc::new(now_us),
            new_id: Arc::new(Uuid::now_v7),
            random: Arc::new(fill_random),
            keyring: Keyring::default(),
            dial: Arc::new(Tcp),
            offload: Offload::pool(),
            raft_runtime: None,
            memory: Arc::new(SystemMemory::default()),
            budget: Budget::new(u64::MAX),
        }
    }
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Environment")
            .field("dial", &self.dial)
            .field("offload", &self.offload)
            .field("memory", &self.memory)
            .finish_non_exhaustive()
    }
}

/// For how long an average thread of the current runtime has worked. Zero in a simulation, which has a single thread.
pub fn busy_time() -> Duration {
    let runtime = Handle::current();
    if runtime.runtime_flavor() == RuntimeFlavor::CurrentThread {
        return Duration::ZERO;
    }
    let metrics = runtime.metrics();
    let workers = 0..metrics.num_workers();
    let busy: Duration = workers.map(|it| metrics.worker_total_busy_duration(it)).sum();
    busy / u32::try_from(metrics.num_workers()).unwrap_or(u32::MAX)
}

pub fn fill_random(bytes: &mut [u8]) {
    SystemRandom::new().fill(bytes).expect("the kernel provides random bytes");
}

/// Reads the wall clock. A time before 1970 counts as 1970.
fn now_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}

/// TCP connections. The name is resolved for every connection: pods keep their name and change their address.
#[derive(Debug)]
pub struct Tcp;

impl Dial for Tcp {
    fn dial(&self, endpoint: Endpoint) -> Channel {
        let mut connector = connector();
        limits::PEER_KEEP_ALIVE.channel(&endpoint, move |uri| connector.call(uri))
    }

    fn reach(&self, address: &str) -> BoxFuture<'static, io::Result<()>> {
        let uri = format!("http://{address}").parse::<Uri>();
        async move {
            let uri = uri.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
            connector().call(uri).await.map(drop).map_err(io::Error::other)
        }
        .boxed()
    }
}

pub fn connector() -> Connector {
    Connector::new(Resolver::system(), limits::PEER_CONNECT_TIMEOUT)
}
