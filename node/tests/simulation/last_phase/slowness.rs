//! All connections between members, all their logs, or both are evenly slow. The store must serve
//! without elections, and again after its leader has crashed.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use reckon_engine::testing::Survival;

use crate::checks::Violation;
use crate::run::Run;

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
        for (place, node) in nodes.iter().enumerate() {
            for other in nodes[..place].iter().filter(|_| !slowness.round_trip.is_zero()) {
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
        self.machines.crash(&mut self.sim, &leader, Survival::Nothing);
        nodes.retain(|node| *node != leader);
        self.use_each("slow-client-after-crash", &nodes, rng).map(drop)
    }
}
