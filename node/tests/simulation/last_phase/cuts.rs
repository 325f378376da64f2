//! Cuts of the network that could give a store two leaders, or none that stays.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use reckon_engine::testing::Survival;

use crate::checks::Violation;
use crate::losses::Loss;
use crate::run::{Run, spare_names};

/// Enough for several elections or hand-overs.
const OBSERVATION: Duration = Duration::from_secs(10);

impl Run<'_> {
    /// A fourth node starts with the folder of a voter, and reaches only one other voter.
    pub(super) fn run_second_copy(&mut self, rng: &mut StdRng) -> Result<(), Violation> {
        let [original, with_original, with_copy] = self.shuffle_three_voters(rng);
        let copy = spare_names(&self.scenario).next().expect("the scenario has a spare");
        self.machines.crash(&mut self.sim, &copy, Survival::Nothing);
        let volume = self.machines.with(&original, |it| it.volume.crash(Survival::Everything));
        self.machines.with(&copy, |it| {
            it.volume = volume;
            // The clone of a whole disk does not show that it is a copy.
            it.is_copy = rng.random();
        });
        let majority = [original, with_original];
        for voter in &majority {
            self.sim.partition(voter.as_str(), copy.as_str());
            self.sim.partition(voter.as_str(), with_copy.as_str());
        }
        self.sim.bounce(copy.as_str());
        self.step_for(OBSERVATION)?;
        if self.leaders().iter().any(|leader| !majority.contains(leader)) {
            return Err(Violation::new(
                "no-split-brain",
                format!("{:?} lead, and {copy} is a copy", self.leaders()),
            ));
        }
        self.use_each("client-of-majority", &majority, rng).map(drop)
    }

    /// Each voter can call only the one before it.
    pub(super) fn run_cyclic_cuts(&mut self, rng: &mut StdRng) -> Result<(), Violation> {
        let voters = self.shuffle_three_voters(rng);
        // A follower that needs a checkpoint could not fetch it.
        self.use_each("client-before-ring", &voters, rng)?;
        let loss = *[Loss::Requests, Loss::AnswersAndPings, Loss::Answers]
            .choose(rng)
            .expect("the list is not empty");
        for (from, to) in voters.iter().zip(voters.iter().cycle().skip(1)) {
            self.machines.with(from, |it| it.losses.lock().insert(to.clone(), loss));
        }
        let term =
            |run: &Self| voters.iter().map(|name| run.machines.with(name, |it| it.term())).max();
        let settled = term(self);
        self.step_for(OBSERVATION)?;
        let leaders = self.leaders();
        if term(self) != settled || leaders.len() != 1 {
            let what = format!(
                "with {loss:?} in a ring, term {settled:?} became {:?}, and {leaders:?} lead",
                term(self)
            );
            return Err(Violation::new("elections-end", what));
        }
        self.use_each("client-of-ring", &leaders, rng).map(drop)
    }
}
