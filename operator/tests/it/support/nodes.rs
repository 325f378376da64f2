//! Simulated nodes. They serve the nodes' real protocol and share one membership in memory, like a Raft group without
//! failures.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};

use reckon_api::Reason;
use reckon_api::testing::Checkup;
use reckon_api::testing::partial::backups_server::BackupsServer;
use reckon_api::testing::partial::cluster_server::{Cluster, ClusterServer};
use reckon_api::testing::partial::keys_server::KeysServer;
use reckon_api::testing::partial::links_server::LinksServer;
use reckon_api::testing::partial::scavenge_server::ScavengeServer;
use reckon_api::testing::partial::schemas_server::SchemasServer;
use reckon_api::testing::partial::subscriptions_server::SubscriptionsServer;
use reckon_api::v1::*;
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

use super::api_server::ApiServer;
use super::backups::FakeBackups;
use super::definitions::FakeDefinitions;
use super::retention::FakeRetention;
use super::subscriptions::FakeSubscriptions;

/// The newest feature level that the nodes support.
pub const LEVEL_MAX: u32 = 2;

/// All nodes of a store. Each has its own loopback address, from 127.0.0.10 on.
#[derive(Clone)]
pub struct FakeStore {
    pub port: u16,
    pub subscriptions: FakeSubscriptions,
    pub backups: FakeBackups,
    pub retention: FakeRetention,
    pub definitions: FakeDefinitions,
    /// The results of the nodes' consistency checks.
    pub health: Checkup,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    cluster_id: String,
    activated: bool,
    leader: u64,
    next_id: u64,
    index: u64,
    /// Node ids by ordinal.
    nodes: BTreeMap<usize, u64>,
    members: Vec<Member>,
    /// Ordinals of nodes that do not answer.
    unreachable: BTreeSet<usize>,
    /// How often the volume of an ordinal was replaced by an empty one.
    emptied: BTreeMap<usize, u32>,
    /// The UID of the claim with which an ordinal has last answered.
    claims: BTreeMap<usize, String>,
    data_bytes: u64,
    /// The ordinal whose volume has data that is set aside.
    aside: Option<usize>,
    /// The feature level; 0 counts as the first.
    level: u32,
    /// Ordinals of nodes of the previous version, which supports only the first feature level and does not report it.
    old: BTreeSet<usize>,
    /// Whether the next attempt to raise the feature level is refused.
    refuses_raise: bool,
    /// The file system of every node: total and available bytes.
    disk: Option<(u64, u64)>,
    initialised: Vec<InitialiseRequest>,
}

#[derive(Clone)]
pub struct Node {
    pub ordinal: usize,
    pub store: FakeStore,
    server: ApiServer,
}

impl FakeStore {
    /// Starts `count` nodes, whose pods are those of `server`.
    pub async fn start(count: usize, server: &ApiServer) -> Self {
        let address = |ordinal: usize, port: u16| {
            let last = u8::try_from(10 + ordinal).expect("few nodes");
            SocketAddr::from((Ipv4Addr::new(127, 0, 0, last), port))
        };
        // Find a port that is free on all addresses.
        let listeners = 'port: loop {
            let first = TcpListener::bind(address(0, 0)).await.expect("a free port");
            let port = first.local_addr().expect("a bound socket").port();
            let mut listeners = vec![first];
            for ordinal in 1..count {
                match TcpListener::bind(address(ordinal, port)).await {
                    Ok(listener) => listeners.push(listener),
                    Err(_) => continue 'port,
                }
            }
            break listeners;
        };
        let port = listeners[0].local_addr().expect("a bound socket").port();
        let store = Self {
            port,
            subscriptions: FakeSubscriptions::default(),
            backups: FakeBackups::default(),
            retention: FakeRetention::default(),
            definitions: FakeDefinitions::default(),
            health: Checkup::start([Ok(ConsistencyResult::Healthy)]).await,
            state: Arc::default(),
        };
        for (ordinal, listener) in listeners.into_iter().enumerate() {
            let node = Node { ordinal, store: store.clone(), server: server.clone() };
            tokio::spawn(
                tonic::transport::Server::builder()
                    .add_service(ClusterServer::new(node.clone()))
                    .add_service(BackupsServer::new(node))
                    .add_service(SubscriptionsServer::new(store.subscriptions.clone()))
                    .add_service(ScavengeServer::new(store.retention.clone()))
                    .add_service(KeysServer::new(store.definitions.clone()))
                    .add_service(LinksServer::new(store.definitions.clone()))
                    .add_service(SchemasServer::new(store.definitions.clone()))
                    .add_service(store.health.service())
                    .serve_with_incoming(TcpListenerStream::new(listener)),
            );
        }
        store
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no test panics with the lock")
    }

    /// Makes a node the first member.
    pub fn form(&self, ordinal: usize, cluster_id: &str, volume_id: String) {
        let mut state = self.lock();
        cluster_id.clone_into(&mut state.cluster_id);
        (state.leader, state.next_id, state.index) = (1, 1, 1);
        state.nodes.insert(ordinal, 1);
        state.members = vec![Member {
            node_id: 1,
            voter: true,
            name: format!("orders-{ordinal}"),
            volume_id,
            ..Member::default()
        }];
    }

    /// All requests to initialise a store.
    pub fn initialised(&self) -> Vec<InitialiseRequest> {
        self.lock().initialised.clone()
    }

    pub fn activated(&self) -> bool {
        self.lock().activated
    }

    /// Whether the node of this pod has joined.
    pub fn joined(&self, pod: &str) -> bool {
        let ordinal = pod.rsplit('-').next().and_then(|text| text.parse().ok());
        let state = self.lock();
        ordinal.is_some_and(|ordinal: usize| {
            state.nodes.contains_key(&ordinal) && !state.unreachable.contains(&ordinal)
        })
    }

    /// Makes a node unreachable.
    pub fn disconnect(&self, ordinal: usize) {
        self.lock().unreachable.insert(ordinal);
    }

    /// Makes a node reachable again, on an empty volume.
    pub fn restart_on_empty_volume(&self, ordinal: usize) {
        let mut state = self.lock();
        state.unreachable.remove(&ordinal);
        state.nodes.remove(&ordinal);
        *state.emptied.entry(ordinal).or_default() += 1;
    }

    /// Gives these nodes the previous version.
    pub fn downgrade(&self, ordinals: impl IntoIterator<Item = usize>) {
        self.lock().old = ordinals.into_iter().collect();
    }

    /// Refuses the next attempt to raise the feature level.
    pub fn refuse_raise(&self) {
        self.lock().refuses_raise = true;
    }

    /// The feature level of the store.
    pub fn level(&self) -> u32 {
        self.lock().level.max(1)
    }

    /// Sets the total and available bytes of every node's file system.
    pub fn fill(&self, total: u64, available: u64) {
        self.lock().disk = Some((total, available));
    }

    /// Empties all volumes.
    pub fn forget_store(&self) {
        let mut state = self.lock();
        *state = State { level: state.level, ..State::default() };
    }

    /// Sets the size of every node's data.
    pub fn set_data_bytes(&self, bytes: u64) {
        self.lock().data_bytes = bytes;
    }

    pub fn set_aside(&self, ordinal: Option<usize>) {
        self.lock().aside = ordinal;
    }

    /// Sets the feature level, also beyond [`LEVEL_MAX`].
    pub fn set_level(&self, level: u32) {
        self.lock().level = level;
    }

    /// Makes another member the leader, and returns its ordinal.
    pub fn elect_another(&self) -> usize {
        let mut state = self.lock();
        let successor =
            state.members.iter().find(|member| member.voter && member.node_id != state.leader);
        state.leader = successor.expect("another voter").node_id;
        let leader = state.leader;
        *state.nodes.iter().find(|(_, id)| **id == leader).expect("a node").0
    }

    /// The members: their node ids, and whether they are voters.
    pub fn members(&self) -> Vec<(u64, bool)> {
        self.lock().members.iter().map(|member| (member.node_id, member.voter)).collect()
    }
}

impl State {
    fn membership(&self) -> Membership {
        let members = self.members.iter().cloned().map(|mut member| {
            member.leader = member.node_id == self.leader;
            member.lag_bytes = Some(0);
            let mut nodes = self.nodes.iter().filter(|(_, id)| **id == member.node_id);
            let unreachable =
                nodes.next().is_none_or(|(ordinal, _)| self.unreachable.contains(ordinal));
            member.last_ack_age_ms = Some(if unreachable { 60_000 } else { 1 });
            member
        });
        Membership { log_term: 1, log_index: self.index, members: members.collect(), joint: false }
    }

    fn change(
        &mut self,
        seen: Option<MembershipToken>,
        change: impl FnOnce(&mut Vec<Member>),
    ) -> Result<Response<MembershipResponse>, Status> {
        if seen.is_none_or(|seen| seen.log_index != self.index) {
            return Err(Reason::MembershipChanged.plain("The membership changed."));
        }
        change(&mut self.members);
        self.index += 1;
        Ok(Response::new(MembershipResponse { membership: Some(self.membership()) }))
    }
}

#[tonic::async_trait]
impl Cluster for Node {
    async fn initialise(
        &self,
        request: Request<InitialiseRequest>,
    ) -> Result<Response<InitialiseResponse>, Status> {
        let request = request.into_inner();
        self.store.lock().initialised.push(request.clone());
        self.store.form(self.ordinal, &request.cluster_id, request.volume_id);
        Ok(Response::new(InitialiseResponse { node_id: 1, cluster_id: request.cluster_id }))
    }

    async fn activate(
        &self,
        _: Request<ActivateRequest>,
    ) -> Result<Response<ActivateResponse>, Status> {
        self.store.lock().activated = true;
        Ok(Response::new(ActivateResponse {}))
    }

    async fn list_set_aside(
        &self,
        _: Request<ListSetAsideRequest>,
    ) -> Result<Response<ListSetAsideResponse>, Status> {
        let has_folder = self.store.lock().aside == Some(self.ordinal);
        let folder = has_folder.then(|| SetAsideFolder { name: "2-0-fence".to_owned(), bytes: 7 });
        Ok(Response::new(ListSetAsideResponse {
            folders: Vec::from_iter(folder),
            ..ListSetAsideResponse::default()
        }))
    }

    async fn join(&self, _: Request<JoinRequest>) -> Result<Response<JoinResponse>, Status> {
        let mut state = self.store.lock();
        state.next_id += 1;
        let node_id = state.next_id;
        state.nodes.insert(self.ordinal, node_id);
        Ok(Response::new(JoinResponse { node_id }))
    }

    async fn status(&self, _: Request<StatusRequest>) -> Result<Response<StatusResponse>, Status> {
        let name = format!("orders-{}", self.ordinal);
        let pod = self.server.get(&format!("/api/v1/namespaces/shop/pods/{name}"));
        let pod = pod.ok_or_else(|| Status::unavailable("no such pod"))?;
        let mut state = self.store.lock();
        if state.unreachable.contains(&self.ordinal) {
            return Err(Status::unavailable("the node does not answer"));
        }
        let claim =
            self.server.get(&format!("/api/v1/namespaces/shop/persistentvolumeclaims/data-{name}"));
        let claim = claim.unwrap_or_default()["metadata"]["uid"].to_string();
        let is_new =
            state.claims.insert(self.ordinal, claim.clone()).is_some_and(|before| before != claim);
        let was_removed = |id: &u64| state.members.iter().all(|member| member.node_id != *id);
        if is_new && state.nodes.get(&self.ordinal).is_some_and(was_removed) {
            state.nodes.remove(&self.ordinal);
            *state.emptied.entry(self.ordinal).or_default() += 1;
        }
        let emptied = state.emptied.get(&self.ordinal).copied().unwrap_or(0);
        let disk = state.disk.map(|(total, available)| {
            [("disk_total".to_owned(), total), ("disk_available".to_owned(), available)]
        });
        let node_id = state.nodes.get(&self.ordinal).copied().unwrap_or(0);
        let role = match node_id {
            0 => Role::Unspecified,
            id if id == state.leader => Role::Leader,
            _ => Role::Follower,
        };
        let old = state.old.contains(&self.ordinal);
        Ok(Response::new(StatusResponse {
            feature_level: if old { 0 } else { state.level.max(1) },
            feature_level_max: if old { 0 } else { LEVEL_MAX.max(state.level) },
            volume_id: format!("volume-{}-{emptied}", self.ordinal),
            bytes: disk
                .into_iter()
                .flatten()
                .chain([("records".to_owned(), state.data_bytes)])
                .collect(),
            node_id,
            cluster_id: if node_id == 0 { String::new() } else { state.cluster_id.clone() },
            pod_uid: pod["metadata"]["uid"].as_str().unwrap_or_default().to_owned(),
            pod_name: name.clone(),
            version: "9.9.9".to_owned(),
            role: role.into(),
            term: state.leader,
            leader_id: state.leader,
            activated: state.activated,
            ready: node_id != 0,
            membership: Some(state.membership()),
            client_address: format!("{name}:7430"),
            peer_address: format!("{name}:7431"),
            origin: self.store.backups.origin().filter(|_| node_id != 0),
            ..StatusResponse::default()
        }))
    }

    async fn discover(
        &self,
        _: Request<DiscoverRequest>,
    ) -> Result<Response<DiscoverResponse>, Status> {
        Ok(Response::new(DiscoverResponse::default()))
    }

    async fn members(
        &self,
        _: Request<MembersRequest>,
    ) -> Result<Response<MembersResponse>, Status> {
        let state = self.store.lock();
        Ok(Response::new(MembersResponse {
            membership: Some(state.membership()),
            leader_id: state.leader,
            term: 1,
            cluster_id: state.cluster_id.clone(),
        }))
    }

    async fn add_learner(
        &self,
        request: Request<AddLearnerRequest>,
    ) -> Result<Response<MembershipResponse>, Status> {
        let request = request.into_inner();
        self.store.lock().change(request.seen, |members| {
            members.push(Member {
                node_id: request.node_id,
                name: request.name,
                volume_id: request.volume_id,
                client_address: request.client_address,
                peer_address: request.peer_address,
                ..Member::default()
            });
        })
    }

    async fn promote(
        &self,
        request: Request<PromoteRequest>,
    ) -> Result<Response<MembershipResponse>, Status> {
        let request = request.into_inner();
        self.store.lock().change(request.seen, |members| {
            let learner = members.iter_mut().find(|member| member.node_id == request.node_id);
            learner.expect("a learner to promote").voter = true;
        })
    }

    async fn remove(
        &self,
        request: Request<RemoveRequest>,
    ) -> Result<Response<MembershipResponse>, Status> {
        let request = request.into_inner();
        self.store.lock().change(request.seen, |members| {
            members.retain(|member| member.node_id != request.node_id);
        })
    }

    async fn transfer_leader(
        &self,
        request: Request<TransferLeaderRequest>,
    ) -> Result<Response<TransferLeaderResponse>, Status> {
        let mut state = self.store.lock();
        state.leader = request.into_inner().to_node_id;
        Ok(Response::new(TransferLeaderResponse { leader_id: state.leader, term: 1 }))
    }

    async fn raise_feature_level(
        &self,
        _: Request<RaiseFeatureLevelRequest>,
    ) -> Result<Response<RaiseFeatureLevelResponse>, Status> {
        let mut state = self.store.lock();
        if std::mem::take(&mut state.refuses_raise) {
            return Err(Reason::NotReady.plain("A member does not answer."));
        }
        if !state.old.is_empty() {
            return Err(Reason::FeatureLevel.plain("A member does not support the next level."));
        }
        state.level = LEVEL_MAX;
        Ok(Response::new(RaiseFeatureLevelResponse { feature_level: LEVEL_MAX }))
    }
}
