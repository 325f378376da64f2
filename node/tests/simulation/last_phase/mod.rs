//! Faults with a fixed schedule. One of them follows the audit, because it leaves members down or fenced.

mod cuts;
mod damage;
mod rollback;
mod slowness;

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use reckon_api::v1;
use reckon_api::v1::streams_client::StreamsClient;
use tokio::time::sleep;
use uuid::Uuid;

pub use self::slowness::Slowness;
use crate::checks::Violation;
use crate::machine::random_id;
use crate::run::{RECOVERY_MAX, Report, Run};

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The fault of the phase.
#[derive(Debug, Clone, Copy)]
pub enum LastPhase {
    Slowness(Slowness),
    Rollback,
    SecondCopy,
    CyclicCuts,
    DamageOnAllMembers,
}

impl LastPhase {
    pub fn draw(rng: &mut StdRng) -> Self {
        match rng.random_range(0..14) {
            0..4 => Self::Slowness(Slowness::draw(rng)),
            4..8 => Self::Rollback,
            8 => Self::SecondCopy,
            9 => Self::CyclicCuts,
            _ => Self::DamageOnAllMembers,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Slowness(_) => "even slowness",
            Self::Rollback => "undetected rollback of one volume",
            Self::SecondCopy => "copy of a voter at another address",
            Self::CyclicCuts => "cyclic one-way cuts",
            Self::DamageOnAllMembers => "damage to one file on all members",
        }
    }
}

impl Run<'_> {
    pub fn run_last_phase(
        &mut self,
        phase: LastPhase,
        report: &mut Report,
    ) -> Result<(), Violation> {
        self.step_until(RECOVERY_MAX, "the store is healthy", Self::is_healthy)?;
        *report.faults.entry(phase.name().to_owned()).or_default() += 1;
        let rng = &mut self.scenario.generator_for(7);
        match phase {
            LastPhase::Slowness(slowness) => self.run_slowness(slowness, rng),
            LastPhase::Rollback => self.run_rollback(rng),
            LastPhase::SecondCopy => self.run_second_copy(rng),
            LastPhase::CyclicCuts => self.run_cyclic_cuts(rng),
            LastPhase::DamageOnAllMembers => self.run_damage(rng),
        }
    }

    fn shuffle_three_voters(&self, rng: &mut StdRng) -> [String; 3] {
        let mut voters = self.operator.nodes.borrow().clone();
        voters.shuffle(rng);
        voters.try_into().expect("the scenario has three voters")
    }

    /// Appends and reads on each node. Returns the ids of the events.
    fn use_each(
        &mut self,
        host: &str,
        nodes: &[String],
        rng: &mut StdRng,
    ) -> Result<Vec<Uuid>, Violation> {
        let appends: Vec<_> = nodes.iter().map(|node| (node.clone(), random_id(rng))).collect();
        let ids = appends.iter().map(|(_, id)| *id).collect();
        self.call(host, async move |dial| {
            for (node, id) in appends {
                let channel = dial.client_port(&node);
                let append = reckon_testkit::append("last-phase", &id.to_string(), "{}");
                while let Err(refusal) =
                    StreamsClient::new(channel.clone()).append(append.clone()).await
                {
                    tracing::info!(node, %refusal, "an append has failed");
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
        })?;
        Ok(ids)
    }
}
