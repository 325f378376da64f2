//! The operator of a simulated store: it initialises the store, adds and removes members, and transfers the leadership.
//! It sends requests to nodes, and repeats them until the task is done.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use reckon_api::v1;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};
use v1::cluster_client::ClusterClient;

use crate::network::{CLIENT_PORT, PEER_PORT, SimulatedDial};

/// The id of the store.
const CLUSTER: &str = "simulated-store";
/// The timeout of one call, like that of the real operator.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);
/// The pause before a request is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A task of the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Task {
    /// Initialise a store on the first of these nodes, add the others as voters, and activate the store.
    Initialise(Vec<String>),
    /// Wait until the store, which forms without the operator, is activated and has this number of voters.
    AwaitActivation(usize),
    /// Make a node with an empty volume a voter.
    AddVoter(String),
    /// Remove the member that has the name of this node but another volume.
    Remove(String),
    /// Remove the member that runs on this node.
    RemoveRunning(String),
    /// Transfer the leadership to another member.
    Transfer,
    /// Request a checkpoint.
    Checkpoint,
}

/// The operator with its open tasks.
#[derive(Debug, Clone, Default)]
pub struct Operator {
    tasks: Rc<RefCell<VecDeque<Task>>>,
    /// Whether a task is in progress.
    busy: Rc<Cell<bool>>,
    pub nodes: Rc<RefCell<Vec<String>>>,
}

impl Operator {
    /// Adds a task after the others.
    pub fn add_task(&self, task: Task) {
        self.tasks.borrow_mut().push_back(task);
    }

    /// Whether all tasks are done.
    pub fn is_idle(&self) -> bool {
        self.tasks.borrow().is_empty() && !self.busy.get()
    }

    /// The tasks that are not done.
    pub fn open_tasks(&self) -> Vec<Task> {
        self.tasks.borrow().iter().cloned().collect()
    }

    /// Runs the tasks in order. Ends when `ending` is set and all tasks are done.
    pub async fn run(self, ending: Rc<Cell<bool>>) -> turmoil::Result {
        let dial = SimulatedDial::new("operator");
        while !(ending.get() && self.is_idle()) {
            let task = self.tasks.borrow().front().cloned();
            let Some(task) = task else {
                tokio::time::sleep(RETRY_PAUSE).await;
                continue;
            };
            self.busy.set(true);
            match self.run_next_step(&dial, &task).await {
                Ok(true) => {
                    self.tasks.borrow_mut().pop_front();
                }
                Ok(false) => tokio::time::sleep(RETRY_PAUSE).await,
                Err(status) => {
                    tracing::debug!(?task, status = status.message(), "not yet");
                    // Tasks that only cause disturbance are not repeated.
                    if matches!(task, Task::Transfer | Task::Checkpoint) {
                        self.tasks.borrow_mut().pop_front();
                    }
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
            self.busy.set(false);
        }
        Ok(())
    }

    /// Runs the next step of a task. Returns whether the task is done.
    async fn run_next_step(&self, dial: &SimulatedDial, task: &Task) -> Result<bool, Status> {
        match task {
            Task::Initialise(nodes) => self.initialise_store(dial, nodes).await,
            Task::AwaitActivation(voters) => {
                let first = self.nodes.borrow()[0].clone();
                let status = status(dial, &first).await?;
                let members = status.membership.unwrap_or_default().members;
                let count = members.iter().filter(|member| member.voter).count();
                Ok(status.activated && count >= *voters)
            }
            Task::AddVoter(node) => self.add_voter(dial, node).await,
            Task::Remove(node) => {
                let volume_id = status(dial, node).await?.volume_id;
                self.remove(dial, |it| it.name == *node && it.volume_id != volume_id).await
            }
            Task::RemoveRunning(node) => self.remove(dial, |it| it.name == *node).await,
            Task::Transfer => {
                let request = v1::TransferLeaderRequest { to_node_id: 0 };
                self.call_any_node(dial, |mut client| {
                    let request = with_timeout(request);
                    async move { client.transfer_leader(request).await }
                })
                .await
                .map(|_| true)
            }
            Task::Checkpoint => {
                let request = v1::CheckpointRequest { wait: false };
                self.call_any_node(dial, |mut client| {
                    let request = with_timeout(request);
                    async move { client.checkpoint(request).await }
                })
                .await
                .map(|_| true)
            }
        }
    }

    async fn initialise_store(
        &self,
        dial: &SimulatedDial,
        nodes: &[String],
    ) -> Result<bool, Status> {
        let first = &nodes[0];
        let volume_id = status(dial, first).await?.volume_id;
        let request = v1::InitialiseRequest {
            cluster_id: CLUSTER.to_owned(),
            volume_id,
            activate: false,
            ..v1::InitialiseRequest::default()
        };
        await_answer(client(dial, first).initialise(with_timeout(request))).await?;
        for node in &nodes[1..] {
            if !self.add_voter(dial, node).await? {
                return Ok(false);
            }
        }
        let request = v1::ActivateRequest { cluster_id: CLUSTER.to_owned() };
        await_answer(client(dial, first).activate(with_timeout(request))).await?;
        Ok(true)
    }

    async fn add_voter(&self, dial: &SimulatedDial, node: &str) -> Result<bool, Status> {
        let own = status(dial, node).await?;
        let members = self.members(dial).await?;
        if own.node_id == 0 {
            let join = v1::JoinRequest {
                cluster_id: members.cluster_id,
                volume_id: own.volume_id,
                members: self.nodes.borrow().iter().map(|name| client_address(name)).collect(),
            };
            await_answer(client(dial, node).join(with_timeout(join))).await?;
            return Ok(false);
        }
        let membership = members.membership.unwrap_or_default();
        let seen = Some(v1::MembershipToken {
            log_term: membership.log_term,
            log_index: membership.log_index,
        });
        match membership.members.iter().find(|member| member.node_id == own.node_id) {
            Some(member) if member.voter => Ok(true),
            Some(member) => {
                let request = v1::PromoteRequest { node_id: member.node_id, seen };
                self.call_any_node(dial, |mut client| {
                    let request = with_timeout(request);
                    async move { client.promote(request).await }
                })
                .await?;
                Ok(false)
            }
            None => {
                let request = v1::AddLearnerRequest {
                    read_replica: false,
                    node_id: own.node_id,
                    seen,
                    peer_address: format!("{node}:{PEER_PORT}"),
                    client_address: client_address(node),
                    name: node.to_owned(),
                    volume_id: own.volume_id,
                    epoch: own.epoch,
                };
                self.call_any_node(dial, |mut client| {
                    let request = with_timeout(request.clone());
                    async move { client.add_learner(request).await }
                })
                .await?;
                Ok(false)
            }
        }
    }

    async fn remove(
        &self,
        dial: &SimulatedDial,
        is_gone: impl Fn(&&v1::Member) -> bool,
    ) -> Result<bool, Status> {
        let members = self.members(dial).await?;
        let membership = members.membership.unwrap_or_default();
        let seen = Some(v1::MembershipToken {
            log_term: membership.log_term,
            log_index: membership.log_index,
        });
        let gone = membership.members.iter().find(is_gone);
        let Some(gone) = gone else { return Ok(true) };
        if gone.node_id == members.leader_id {
            let request = v1::TransferLeaderRequest { to_node_id: 0 };
            self.call_any_node(dial, |mut client| {
                let request = with_timeout(request);
                async move { client.transfer_leader(request).await }
            })
            .await?;
            return Ok(false);
        }
        let request = v1::RemoveRequest { node_id: gone.node_id, seen };
        self.call_any_node(dial, |mut client| {
            let request = with_timeout(request);
            async move { client.remove(request).await }
        })
        .await?;
        Ok(false)
    }

    async fn members(&self, dial: &SimulatedDial) -> Result<v1::MembersResponse, Status> {
        self.call_any_node(dial, |mut client| async move {
            client.members(with_timeout(v1::MembersRequest {})).await
        })
        .await
    }

    /// Sends the request to one node after the other until one accepts it.
    async fn call_any_node<T, F>(
        &self,
        dial: &SimulatedDial,
        call: impl Fn(ClusterClient<Channel>) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let nodes = self.nodes.borrow().clone();
        let mut refused = Status::unavailable("there are no nodes");
        for node in nodes {
            match await_answer(call(client(dial, &node))).await {
                Ok(answer) => return Ok(answer),
                Err(status) => refused = status,
            }
        }
        Err(refused)
    }
}

/// The status of a node.
pub async fn status(dial: &SimulatedDial, node: &str) -> Result<v1::StatusResponse, Status> {
    await_answer(client(dial, node).status(with_timeout(v1::StatusRequest {}))).await
}

async fn await_answer<T>(
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Status> {
    match tokio::time::timeout(CALL_TIMEOUT, call).await {
        Ok(answer) => answer.map(Response::into_inner),
        Err(_elapsed) => Err(Status::deadline_exceeded("no answer in time")),
    }
}

fn client(dial: &SimulatedDial, node: &str) -> ClusterClient<Channel> {
    ClusterClient::new(dial.client_port(node))
}

fn client_address(node: &str) -> String {
    format!("{node}:{CLIENT_PORT}")
}

fn with_timeout<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(CALL_TIMEOUT);
    request
}
