//! All connections between members, all their logs, or both are evenly slow. The store must serve
//! without elections, add a voter or hand over under load, and serve again after its leader has crashed.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use reckon_api::v1;
use reckon_api::v1::cluster_client::ClusterClient;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_engine::testing::Survival;
use tokio::time::sleep;
use tonic::transport::Channel;
use tonic::{Request, Status};

use crate::checks::Violation;
use crate::machine::random_id;
use crate::operator::Task;
use crate::run::{RECOVERY_MAX, Run, spare_names};

/// Shorter than a slow sync, so that entries are always in flight.
const APPEND_INTERVAL: Duration = Duration::from_millis(300);
const HAND_OVER_ATTEMPTS: usize = 4;

/// The further time of each round trip between members, and of each operation of a log.
#[derive(Debug, Clone, Copy)]
pub struct Slowness {
    round_trip: Duration,
    sync: Duration,
}

impl Slowness {
    pub const NETWORK: Self = Self { round_trip: Duration::from_millis(500), sync: Duration::ZERO };
    pub const DISKS: Self = Self { round_trip: Duration::ZERO, sync: Duration::from_secs(2) };

    pub fn draw(rng: &mut StdRng) -> Self {
        let round_trip = Self::NETWORK.round_trip / 5 * rng.random_range(2..=5);
        let sync = Self::DISKS.sync / 4 * rng.random_range(1..=4);
        match rng.random_range(0..3) {
            0 => Self { round_trip, ..Self::NETWORK },
            1 => Self { sync, ..Self::DISKS },
            // An overloaded machine.
            _ => Self { round_trip: round_trip / 2, sync: sync / 2 },
        }
    }
}

impl Run<'_> {
    pub(super) fn run_slowness(
        &mut self,
        slowness: Slowness,
        rng: &mut StdRng,
    ) -> Result<(), Violation> {
        let mut nodes = self.operator.nodes.borrow().clone();
        let all = self.machines.names();
        for (place, node) in all.iter().enumerate() {
            for other in all[..place].iter().filter(|_| !slowness.round_trip.is_zero()) {
                self.sim.set_link_latency(node.as_str(), other.as_str(), slowness.round_trip / 2);
            }
            self.machines.with(node, |it| it.disk_delays.lock().log_delay = slowness.sync);
        }
        let leader = self.leaders().remove(0);
        let term = self.machines.with(&leader, |it| it.term());
        self.use_each("slow-client", &nodes, rng)?;
        if self.machines.with(&leader, |it| it.term()) != term {
            return Err(Violation::new(
                "elections-end",
                format!("{slowness:?} has ended term {term}"),
            ));
        }
        if rng.random() {
            let spare = spare_names(&self.scenario).next().expect("the scenario has a spare");
            self.operator.nodes.borrow_mut().push(spare.clone());
            self.operator.add_task(Task::AddVoter(spare));
            // The first operator has ended before the audit.
            let ending = Rc::new(Cell::new(true));
            self.sim.client("slow-operator", self.operator.clone().run(ending));
        } else {
            self.hand_over_slowly(rng)?;
        }
        self.step_until(RECOVERY_MAX, "the slow store has changed", Self::is_healthy)?;
        let leader = self.leaders().remove(0);
        self.machines.crash(&mut self.sim, &leader, Survival::Nothing);
        nodes.retain(|node| *node != leader);
        self.use_each("slow-client-after-crash", &nodes, rng).map(drop)
    }

    /// A hand-over can fail: while the successor syncs its vote, the other voters may all become candidates.
    fn hand_over_slowly(&mut self, rng: &mut StdRng) -> Result<(), Violation> {
        let mut failures = Vec::new();
        for attempt in 0..HAND_OVER_ATTEMPTS {
            let nodes = self.operator.nodes.borrow().clone();
            self.use_each(&format!("client-before-hand-over-{attempt}"), &nodes[..1], rng)?;
            self.step_until(RECOVERY_MAX, "the slow store is healthy", Self::is_healthy)?;
            let leader = self.leaders().remove(0);
            let ids = StdRng::from_rng(rng);
            let handed = self.call(&format!("administrator-{attempt}"), async move |dial| {
                hand_over_under_load(dial.client_port(&leader), ids).await
            })?;
            let Err(failure) = handed else { return Ok(()) };
            tracing::warn!(%failure, "a hand-over has failed");
            failures.push(failure.message().to_owned());
        }
        Err(Violation::new("elections-end", failures.join("; ")))
    }
}

/// Fails unless the requested voter wins the next election.
async fn hand_over_under_load(leader: Channel, mut ids: StdRng) -> Result<(), Status> {
    let ticks = stream::repeat(APPEND_INTERVAL).then(sleep);
    let load = ticks.for_each_concurrent(None, |()| {
        let append = reckon_testkit::append("last-phase", &random_id(&mut ids).to_string(), "{}");
        let mut client = StreamsClient::new(leader.clone());
        async move { drop(client.append(append).await) }
    });
    let transfer = async {
        sleep(APPEND_INTERVAL * 4).await;
        let mut client = ClusterClient::new(leader.clone());
        let before = client.status(v1::StatusRequest {}).await?.into_inner();
        let members = before.membership.unwrap_or_default().members;
        let other = members.iter().find(|it| !it.leader).expect("the store has several voters");
        let mut request = Request::new(v1::TransferLeaderRequest { to_node_id: other.node_id });
        request.set_timeout(RECOVERY_MAX);
        let after = client.transfer_leader(request).await?.into_inner();
        if after.leader_id == other.node_id && after.term == before.term + 1 {
            return Ok(());
        }
        Err(Status::aborted(format!(
            "a hand-over to node {} in term {} gave {after:?}",
            other.node_id, before.term
        )))
    };
    tokio::select! {
        biased;
        result = transfer => result,
        () = load => unreachable!("the load never ends"),
    }
}
