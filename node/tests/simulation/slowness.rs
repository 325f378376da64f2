//! The phase of slowness: all connections between members, or all their logs, are evenly slow. The store must serve
//! without elections, and again after its leader has crashed.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use reckon_api::v1;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_engine::testing::Survival;
use tokio::time::sleep;

use crate::checks::Violation;
use crate::machine::random_id;
use crate::run::{RECOVERY_MAX, Report, Run};

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// What is slow.
#[derive(Debug, Clone, Copy)]
pub enum Slowness {
    RoundTrip(Duration),
    Sync(Duration),
}

impl Slowness {
    pub fn draw(rng: &mut StdRng) -> Self {
        if rng.random() {
            Self::RoundTrip(Duration::from_millis(100) * rng.random_range(2..=5))
        } else {
            Self::Sync(Duration::from_millis(500) * rng.random_range(1..=4))
        }
    }
}

impl Run<'_> {
    /// Runs after the audit, because it leaves a member down.
    pub fn run_slowness(
        &mut self,
        slowness: Slowness,
        report: &mut Report,
    ) -> Result<(), Violation> {
        self.step_until(RECOVERY_MAX, "the store is healthy", Self::is_healthy)?;
        *report.faults.entry("even slowness".to_owned()).or_default() += 1;
        let mut nodes = self.operator.nodes.borrow().clone();
        for (place, node) in nodes.iter().enumerate() {
            match slowness {
                Slowness::RoundTrip(time) => {
                    for other in &nodes[..place] {
                        self.sim.set_link_latency(node.as_str(), other.as_str(), time / 2);
                    }
                }
                Slowness::Sync(time) => {
                    self.machines.with(node, |it| it.disk_delays.lock().log_delay = time);
                }
            }
        }
        let mut rng = self.scenario.generator_for(7);
        let leader = self.leaders().remove(0);
        let term = self.machines.with(&leader, |it| it.term());
        self.use_each("slow-client", &nodes, &mut rng)?;
        if self.machines.with(&leader, |it| it.term()) != term {
            return Err(Violation::new(
                "elections-end",
                format!("{slowness:?} has ended term {term}"),
            ));
        }
        self.machines.crash(&mut self.sim, &leader, Survival::Nothing);
        nodes.retain(|node| *node != leader);
        self.use_each("slow-client-after-crash", &nodes, &mut rng)
    }

    /// Appends and reads on each node.
    fn use_each(
        &mut self,
        host: &str,
        nodes: &[String],
        rng: &mut StdRng,
    ) -> Result<(), Violation> {
        let appends: Vec<_> = nodes.iter().map(|node| (node.clone(), random_id(rng))).collect();
        self.call(host, async move |dial| {
            for (node, id) in appends {
                let channel = dial.client_port(&node);
                let append = reckon_testkit::append("slow", &id.to_string(), "{}");
                while let Err(refusal) =
                    StreamsClient::new(channel.clone()).append(append.clone()).await
                {
                    tracing::info!(node, %refusal, "an append to a slow store has failed");
                    sleep(RETRY_PAUSE).await;
                }
                while StreamsClient::new(channel.clone())
                    .read_all(v1::ReadAllRequest::default())
                    .await
                    .is_err()
                {
                    sleep(RETRY_PAUSE).await;
                }
            }
        })
    }
}
