//! Calls to the nodes: by pod address inside the cluster, and through the API server's port-forward outside.
//!
//! The operator never connects by DNS name: a name may resolve to a different pod than the expected one.

mod definitions;
mod dial;
mod retention;

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::TryFutureExt as _;
use hyper_util::rt::TokioIo;
use kube::Client;
use reckon_api::v1::cluster_client::ClusterClient;
use reckon_api::v1::health_client::HealthClient;
use reckon_api::{Reason, v1};
use reckon_crds::pods::PORT_CLIENT;
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Code, Request, Status};

pub use dial::Credentials;
use dial::Reach;

/// The timeout of a status request. It is short, because the leader label waits for all answers.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout for listing the members, including the time to forward the request to the leader.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout of a change. The node answers after a majority has committed it.
pub(crate) const CHANGE_TIMEOUT: Duration = Duration::from_secs(8);

/// Connections are closed after this idle time.
const IDLE_MAX: Duration = Duration::from_mins(1);

/// The address of a node, and the UID of its pod.
#[derive(Debug, Clone)]
pub struct Address {
    pub namespace: String,
    pub pod: String,
    pub uid: String,
    pub ip: IpAddr,
    /// Absent if the store has no certificate authority.
    pub credentials: Option<Arc<Credentials>>,
}

/// The UID and the address of a pod. Both are needed: a pod can return with the same UID but another address after its
/// machine was switched off. The last part identifies the credentials.
type ConnectionKey = (String, IpAddr, Option<(String, bool)>);

/// Connections to nodes, one per pod and address.
pub struct Nodes {
    reach: Reach,
    channels: Mutex<HashMap<ConnectionKey, (Channel, Instant)>>,
}

impl std::fmt::Debug for Nodes {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Nodes").finish_non_exhaustive()
    }
}

impl Nodes {
    /// Reaches nodes by the addresses of their pods.
    pub fn by_address() -> Self {
        Self::by_address_on(PORT_CLIENT)
    }

    /// Like [`Nodes::by_address`], on another port.
    pub fn by_address_on(port: u16) -> Self {
        Self::new(Reach::Address { port })
    }

    /// Reaches nodes through the API server.
    pub fn by_port_forward(client: Client) -> Self {
        Self::new(Reach::PortForward { client, port: PORT_CLIENT })
    }

    fn new(reach: Reach) -> Self {
        Self { reach, channels: Mutex::default() }
    }

    /// The status of a node; `None` if it does not answer, or if another pod answers.
    pub async fn status(&self, address: &Address) -> Option<v1::StatusResponse> {
        let mut client = self.client(address);
        let answer = with_timeout(STATUS_TIMEOUT, |it| client.status(it), v1::StatusRequest {});
        match answer.await {
            Ok(status) if status.pod_uid == address.uid => Some(status),
            Ok(status) => {
                tracing::debug!(pod = address.pod, uid = status.pod_uid, "another pod answered");
                None
            }
            Err(error) => {
                tracing::debug!(pod = address.pod, %error, "a node did not answer");
                if matches!(error.code(), Code::Unauthenticated | Code::PermissionDenied) {
                    // The connection may be a plain one that followed a failed handshake.
                    let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
                    channels.remove(&connection_key(address));
                }
                None
            }
        }
    }

    /// The committed membership, as the leader reports it.
    pub async fn members(&self, address: &Address) -> Result<v1::MembersResponse, Status> {
        let mut client = self.client(address);
        with_timeout(MEMBERS_TIMEOUT, |it| client.members(it), v1::MembersRequest {}).await
    }

    /// The folders of former members on the volume of a node.
    pub async fn folders_set_aside(
        &self,
        address: &Address,
    ) -> Result<Vec<v1::SetAsideFolder>, Status> {
        let mut client = self.client(address);
        let answer = with_timeout(
            MEMBERS_TIMEOUT,
            |it| client.list_set_aside(it),
            v1::ListSetAsideRequest {},
        );
        Ok(answer.await?.folders)
    }

    /// Tells a node whether a majority of the voters serves.
    pub async fn report_majority(&self, address: &Address, serves: bool) -> Result<(), Status> {
        let mut client = self.client(address);
        let request = v1::ReportMajorityRequest { serves };
        with_timeout(STATUS_TIMEOUT, |it| client.report_majority(it), request).await.map(drop)
    }

    /// The result of the node's last consistency check.
    pub async fn consistency(&self, address: &Address) -> Result<v1::ConsistencyReport, Status> {
        let mut client = HealthClient::new(self.channel(address));
        let answer =
            with_timeout(MEMBERS_TIMEOUT, |it| client.consistency(it), v1::ConsistencyRequest {});
        answer.await.map(|answer| answer.report.unwrap_or_default())
    }

    /// Raises the feature level to the newest one that all members support.
    pub async fn raise_feature_level(
        &self,
        address: &Address,
    ) -> Result<v1::RaiseFeatureLevelResponse, Status> {
        let mut client = self.client(address);
        let request = v1::RaiseFeatureLevelRequest {};
        with_timeout(CHANGE_TIMEOUT, |it| client.raise_feature_level(it), request).await
    }

    /// Fences a member.
    pub async fn fence(&self, address: &Address, request: v1::FenceRequest) -> Result<(), Status> {
        let mut client = self.client(address);
        with_timeout(CHANGE_TIMEOUT, |it| client.fence(it), request).await.map(drop)
    }

    /// Begins the promotion of a standby.
    pub async fn promote_standby(
        &self,
        address: &Address,
        request: v1::PromoteStandbyRequest,
    ) -> Result<(), Status> {
        let mut client = v1::backups_client::BackupsClient::new(self.channel(address));
        with_timeout(CHANGE_TIMEOUT, |it| client.promote_standby(it), request).await.map(drop)
    }

    /// Succeeds if a node can read the location of the backups.
    pub async fn probe_backups(&self, address: &Address, url: &str) -> Result<(), Status> {
        let mut client = v1::backups_client::BackupsClient::new(self.channel(address));
        let request = v1::ListBackupsRequest { url: url.to_owned(), ..Default::default() };
        match with_timeout(MEMBERS_TIMEOUT, |it| client.list(it), request).await {
            Err(status) if Reason::of(&status) != Some(Reason::BackupNotFound) => Err(status),
            _ => Ok(()),
        }
    }

    /// Whether the log of a member has an entry.
    pub async fn holds(
        &self,
        address: &Address,
        request: v1::HoldsRequest,
    ) -> Result<bool, Status> {
        let mut client = self.client(address);
        with_timeout(STATUS_TIMEOUT, |it| client.holds(it), request)
            .await
            .map(|answer| answer.holds)
    }

    /// What a store would contain if it continued with this member.
    pub async fn holdings(&self, address: &Address) -> Result<v1::HoldingsResponse, Status> {
        let mut client = self.client(address);
        let request = v1::HoldingsRequest {};
        with_timeout(CHANGE_TIMEOUT, |it| client.holdings(it), request).await
    }

    fn client(&self, address: &Address) -> ClusterClient<Channel> {
        ClusterClient::new(self.channel(address))
    }

    /// The connection to a pod, for any of its services. It connects at the first call.
    pub(crate) fn channel(&self, address: &Address) -> Channel {
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        channels.retain(|_, (_, used)| now.duration_since(*used) < IDLE_MAX);
        let (channel, used) = channels
            .entry(connection_key(address))
            .or_insert_with(|| (create_channel(self.reach.clone(), address.clone()), now));
        *used = now;
        channel.clone()
    }
}

/// Creates the methods that send a request of the service `Cluster` unchanged.
macro_rules! changes {
    ($($(#[$doc:meta])+ $method:ident($request:ident) -> $response:ident;)+) => {
        impl Nodes {$(
            $(#[$doc])+
            pub async fn $method(&self, address: &Address, request: v1::$request) -> Result<v1::$response, Status> {
                let mut client = self.client(address);
                with_timeout(CHANGE_TIMEOUT, |it| client.$method(it), request).await
            }
        )+}
    };
}

changes! {
    /// Initialises the first member.
    initialise(InitialiseRequest) -> InitialiseResponse;
    /// Activates the store for clients.
    activate(ActivateRequest) -> ActivateResponse;
    /// Joins a node to a store.
    join(JoinRequest) -> JoinResponse;
    /// Adds a learner.
    add_learner(AddLearnerRequest) -> MembershipResponse;
    /// Promotes a learner to voter.
    promote(PromoteRequest) -> MembershipResponse;
    /// Removes a member.
    remove(RemoveRequest) -> MembershipResponse;
    /// Transfers leadership.
    transfer_leader(TransferLeaderRequest) -> TransferLeaderResponse;
    /// Continues the store with a fenced member as the sole voter.
    recover(RecoverRequest) -> RecoverResponse;
    /// Sets the data of a fenced member aside on its volume.
    set_aside(SetAsideRequest) -> SetAsideResponse;
}

fn connection_key(address: &Address) -> ConnectionKey {
    let credentials = address.credentials.as_ref().map(|it| (it.trusted.clone(), it.allows_plain));
    (address.uid.clone(), address.ip, credentials)
}

fn create_channel(reach: Reach, address: Address) -> Channel {
    let endpoint = endpoint(&format!("http://{}", address.pod));
    endpoint.connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
        reach.clone().connect(address.clone()).map_ok(TokioIo::new)
    }))
}

fn endpoint(uri: &str) -> Endpoint {
    Endpoint::from_shared(uri.to_owned())
        .expect("a pod's name makes a valid URI")
        .connect_timeout(STATUS_TIMEOUT)
        .http2_keep_alive_interval(Duration::from_secs(10))
        .keep_alive_timeout(Duration::from_secs(3))
        .user_agent(concat!("reckon-operator/", env!("CARGO_PKG_VERSION")))
        .expect("name and version are a valid header")
}

/// Sends a request with a timeout that the node also knows.
pub(crate) async fn with_timeout<M, R, F>(
    timeout: Duration,
    call: impl FnOnce(Request<M>) -> F,
    message: M,
) -> Result<R, Status>
where
    F: Future<Output = Result<tonic::Response<R>, Status>>,
{
    let mut request = Request::new(message);
    request.set_timeout(timeout);
    match tokio::time::timeout(timeout, call(request)).await {
        Ok(answer) => answer.map(tonic::Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded("the node did not answer in time")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn pod_with_new_address_gets_new_connection() {
        let nodes = Nodes::by_address();
        let before = Address {
            namespace: "shop".to_owned(),
            pod: "orders-0".to_owned(),
            uid: "6f1c".to_owned(),
            ip: IpAddr::from([10, 0, 0, 1]),
            credentials: None,
        };
        let after = Address { ip: IpAddr::from([10, 0, 0, 2]), ..before.clone() };
        let connections = || nodes.channels.lock().unwrap().len();
        drop((nodes.client(&before), nodes.client(&before)));
        assert_eq!(connections(), 1, "a connection is reused");
        drop(nodes.client(&after));
        assert_eq!(connections(), 2, "the old connection is not reused");
    }
}
