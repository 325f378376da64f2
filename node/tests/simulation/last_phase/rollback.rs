//! One voter is rolled back without a trace, and elects a leader with a voter that was away. The third one returns with
//! another history. A member must fence itself, and no acknowledged event may vanish.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use reckon_base::limits;
use reckon_engine::testing::Survival;
use reckon_member::node::Node;
use uuid::Uuid;

use crate::checks::Violation;
use crate::run::Run;

/// Time for a seal and a purge of the log, after which the returning member needs a checkpoint.
const PURGE: Duration = Duration::from_secs(4);
/// Seconds within which a member has fenced itself and restarted.
const FENCE_SECONDS: usize = 8;

impl Run<'_> {
    pub(super) fn run_rollback(&mut self, rng: &mut StdRng) -> Result<(), Violation> {
        let voters = self.shuffle_three_voters(rng);
        let [intact, wrong, away] = &voters;
        // If this is the leader, the rollback undoes an election, and both histories usually have the same terms.
        self.machines.crash(&mut self.sim, away, Survival::Everything);
        let older = self.machines.with(wrong, |it| it.volume.crash(Survival::Everything));
        let mut acknowledged = self.grow_history("first-history", intact, rng)?;
        for voter in [intact, wrong] {
            self.machines.crash(&mut self.sim, voter, Survival::Everything);
        }
        self.machines.with(wrong, |it| it.volume = older);
        self.sim.bounce(wrong.as_str());
        self.sim.bounce(away.as_str());
        acknowledged.extend(self.grow_history("second-history", away, rng)?);

        for _ in 0..FENCE_SECONDS {
            for voter in &voters {
                self.machines.with(voter, |it| it.may_exit = true);
                if !self.sim.is_host_running(voter.as_str()) {
                    self.machines.crash(&mut self.sim, voter, Survival::Everything);
                    self.sim.bounce(voter.as_str());
                }
            }
            self.step_for(Duration::from_secs(1))?;
        }
        let nodes: Vec<_> = voters
            .iter()
            .filter_map(|name| self.machines.with(name, |it| it.node.clone()))
            .collect();
        if nodes.iter().all(|node| node.fenced_member().is_none()) {
            return Err(Violation::new(
                "histories-are-reported",
                format!("{intact} is back, and no member is fenced"),
            ));
        }
        let lost = self.call("search", async move |_| find_lost(&nodes, acknowledged).await)?;
        lost.map_or(Ok(()), |id| {
            Err(Violation::new("no-acknowledged-loss", format!("no member has {id}")))
        })
    }

    fn grow_history(
        &mut self,
        host: &str,
        node: &str,
        rng: &mut StdRng,
    ) -> Result<Vec<Uuid>, Violation> {
        let calls = vec![node.to_owned(); rng.random_range(1..=5)];
        let acknowledged = self.use_each(host, &calls, rng)?;
        self.step_for(if rng.random() { PURGE } else { limits::RECEIPT_WRITE_INTERVAL * 8 })?;
        Ok(acknowledged)
    }
}

async fn find_lost(nodes: &[Node], mut events: Vec<Uuid>) -> Option<Uuid> {
    for node in nodes {
        let reader = match node.member() {
            Some(member) => member.reader(),
            None => node.fenced_reader(&node.volume_id()).await.expect("the member is fenced"),
        };
        events.retain(|id| !matches!(reader.event(*id), Ok(Some(_))));
    }
    events.pop()
}
