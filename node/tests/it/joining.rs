//! Nodes that join a store by the calls of an operator: when they are ready, and which feature level they must support.
//!
//! The *feature level* is a replicated number: members use a new command only when the store has reached the level of
//! this command.

use std::net::TcpListener;

use futures::stream::Empty;
use reckon_api::v1::peer_server::{Peer, PeerServer};
use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, Store, eventually};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};
use uuid::Uuid;

/// Starts nodes without a store, and initialises one on the first node. Other members reach that node at `peer_address`;
/// empty: at its own address.
async fn start_store(size: usize, settings: &[&str], peer_address: &str) -> Store {
    let mut all = vec!["formation.mode=operator"];
    all.extend(settings);
    let mut store = Store::prepare(size, 1, &all);
    store.nodes.iter_mut().for_each(NodeProcess::start);
    let founder = &store.nodes[0];
    let status = eventually("the node answers", || async { founder.status().await.ok() }).await;
    let request = v1::InitialiseRequest {
        cluster_id: Uuid::new_v4().to_string(),
        volume_id: status.volume_id,
        peer_address: peer_address.to_owned(),
        client_address: String::new(),
        activate: true,
    };
    founder.cluster().initialise(request).await.expect("a store");
    store
}

/// Adds a node to the store of another one, as a learner.
async fn add_learner(leader: &NodeProcess, node: &NodeProcess) {
    let own = eventually("the node answers", || async { node.status().await.ok() }).await;
    let join = v1::JoinRequest {
        cluster_id: leader.status().await.expect("a status").cluster_id,
        volume_id: own.volume_id.clone(),
        members: vec![leader.endpoint()],
    };
    let joined = node.cluster().join(join).await.expect("a node id").into_inner();
    let request = v1::AddLearnerRequest {
        node_id: joined.node_id,
        peer_address: format!("127.0.0.1:{}", node.peer),
        client_address: node.endpoint(),
        volume_id: own.volume_id,
        ..v1::AddLearnerRequest::default()
    };
    leader.cluster().add_learner(request).await.expect("a learner");
}

/// The leader sends its log to the learner, but the learner cannot ask the leader how much log the store has.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_is_not_ready_before_leader_answers() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = silent.local_addr().expect("an address").to_string();
    let store = start_store(2, &[], &address).await;
    let learner = &store.nodes[1];
    add_learner(&store.nodes[0], learner).await;
    let status = eventually("the learner has the membership", || async {
        let status = learner.status().await.ok()?;
        let members = &status.membership.as_ref()?.members;
        let is_member = members.iter().any(|member| member.node_id == status.node_id);
        is_member.then_some(status)
    })
    .await;
    assert!(!status.ready, "{status:?}");
}

/// A node of release 0.1.0, which does not report feature levels. It answers only `Status` and `Probe`.
#[derive(Debug)]
struct OldNode;

const OLD_VOLUME: &str = "old-volume";

fn unanswered<T>() -> Result<Response<T>, Status> {
    Err(Status::unavailable("this node answers only `Status` and `Probe`"))
}

#[tonic::async_trait]
impl Peer for OldNode {
    type ReplicateStream = Empty<Result<v1::ReplicateResponse, Status>>;
    type InstallSnapshotStream = Empty<Result<v1::InstallSnapshotResponse, Status>>;
    type FetchFileStream = Empty<Result<v1::FetchFileResponse, Status>>;

    async fn status(
        &self,
        _request: Request<v1::StatusRequest>,
    ) -> Result<Response<v1::StatusResponse>, Status> {
        Ok(Response::new(v1::StatusResponse {
            volume_id: OLD_VOLUME.to_owned(),
            version: "0.1.0".to_owned(),
            ..v1::StatusResponse::default()
        }))
    }

    async fn replicate(
        &self,
        _request: Request<Streaming<v1::ReplicateRequest>>,
    ) -> Result<Response<Self::ReplicateStream>, Status> {
        unanswered()
    }

    async fn vote(
        &self,
        _request: Request<v1::VoteRequest>,
    ) -> Result<Response<v1::VoteResponse>, Status> {
        unanswered()
    }

    async fn heartbeat(
        &self,
        _request: Request<v1::ReplicateRequest>,
    ) -> Result<Response<v1::ReplicateResponse>, Status> {
        unanswered()
    }

    async fn transfer_leader(
        &self,
        _request: Request<v1::TransferRequest>,
    ) -> Result<Response<v1::TransferResponse>, Status> {
        unanswered()
    }

    async fn report_keys(
        &self,
        _request: Request<v1::ReportKeysRequest>,
    ) -> Result<Response<v1::ReportKeysResponse>, Status> {
        unanswered()
    }

    async fn find_archive_object(
        &self,
        _request: Request<v1::FindArchiveObjectRequest>,
    ) -> Result<Response<v1::FindArchiveObjectResponse>, Status> {
        unanswered()
    }

    async fn add_key_location(
        &self,
        _request: Request<v1::AddKeyLocationRequest>,
    ) -> Result<Response<v1::Empty>, Status> {
        unanswered()
    }

    async fn get_incarnation(
        &self,
        _request: Request<v1::GetIncarnationRequest>,
    ) -> Result<Response<v1::GetIncarnationResponse>, Status> {
        unanswered()
    }

    type ConfirmStream = futures::stream::Empty<Result<v1::ConfirmResponse, Status>>;

    async fn confirm(
        &self,
        _request: Request<Streaming<v1::ConfirmRequest>>,
    ) -> Result<Response<Self::ConfirmStream>, Status> {
        unanswered()
    }

    async fn read_index(
        &self,
        _request: Request<v1::ReadIndexRequest>,
    ) -> Result<Response<v1::ReadIndexResponse>, Status> {
        unanswered()
    }

    async fn install_snapshot(
        &self,
        _request: Request<v1::InstallSnapshotRequest>,
    ) -> Result<Response<Self::InstallSnapshotStream>, Status> {
        unanswered()
    }

    async fn fetch_file(
        &self,
        _request: Request<v1::FetchFileRequest>,
    ) -> Result<Response<Self::FetchFileStream>, Status> {
        unanswered()
    }

    async fn read_blocks(
        &self,
        _request: Request<v1::ReadBlocksRequest>,
    ) -> Result<Response<v1::ReadBlocksResponse>, Status> {
        unanswered()
    }

    async fn get_checkpoint(
        &self,
        _request: Request<v1::GetCheckpointRequest>,
    ) -> Result<Response<v1::GetCheckpointResponse>, Status> {
        unanswered()
    }

    async fn probe(
        &self,
        _request: Request<v1::ProbeRequest>,
    ) -> Result<Response<v1::ProbeResponse>, Status> {
        let volume_id = OLD_VOLUME.to_owned();
        Ok(Response::new(v1::ProbeResponse { volume_id, ..v1::ProbeResponse::default() }))
    }
}

/// Starts an old node, and asks the leader to add it as a learner.
async fn add_old_learner(leader: &NodeProcess) -> Result<(), Status> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let server = Server::builder().add_service(PeerServer::new(OldNode));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    let request = v1::AddLearnerRequest {
        node_id: 2,
        peer_address: address,
        name: "old".to_owned(),
        volume_id: OLD_VOLUME.to_owned(),
        ..v1::AddLearnerRequest::default()
    };
    leader.cluster().add_learner(request).await.map(drop)
}

/// Asserts that the old node is the reason of a refusal, and that the message has its version and both levels.
fn assert_names_old_node(refused: &Status, needed: u32) {
    let needed = format!("level {needed}");
    assert_eq!(Reason::of(refused), Some(Reason::FeatureLevel), "{refused}");
    for part in ["member 2 (old)", "version 0.1.0", "feature level 1", needed.as_str()] {
        assert!(refused.message().contains(part), "{part} is not in: {refused}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_learner_prevents_the_next_feature_level() {
    let store = start_store(1, &["updates.hold_feature_level=true"], "").await;
    let leader = &store.nodes[0];
    add_old_learner(leader).await.expect("the old node supports the first level");
    let raised = leader.cluster().raise_feature_level(v1::RaiseFeatureLevelRequest {}).await;
    assert_names_old_node(&raised.expect_err("the learner does not support the next level"), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_node_cannot_join_after_the_raise() {
    let store = start_store(1, &[], "").await;
    let leader = &store.nodes[0];
    eventually("the feature level rises", || async {
        (leader.status().await.ok()?.feature_level
            == reckon_node::engine::FeatureLevel::NEWEST.number())
        .then_some(())
    })
    .await;
    let refused = add_old_learner(leader).await.expect_err("the store has a higher level");
    assert_names_old_node(&refused, reckon_node::engine::FeatureLevel::NEWEST.number());
}
