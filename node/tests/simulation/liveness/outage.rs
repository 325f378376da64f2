//! The permanent faults of the voters outside the healthy majority.

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use turmoil::Sim;

use super::probes;
use crate::losses::Loss;
use crate::machine::Machines;

/// A fault of one voter that lasts for the whole liveness phase. Clients reach the voter, except during a pause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PermanentFault {
    Partition,
    /// A partition from all voters but a healthy one. Partial partitions include it, so only a planted bug selects it.
    ReachesOne,
    /// The calls of this voter to its peers have this loss.
    Outgoing(Loss),
    /// The calls of its peers to this voter have this loss.
    Incoming(Loss),
    Pause,
    /// The log hangs, while sealed files can be read and written.
    HangingLog,
    HangingDisk,
    /// The voter is removed from the membership, and its process continues.
    Removal,
}

impl PermanentFault {
    /// Every fault and its weight.
    const ALL: [(Self, u32); 11] = [
        (Self::Partition, 5),
        (Self::Outgoing(Loss::Requests), 2),
        (Self::Outgoing(Loss::AnswersAndPings), 1),
        (Self::Outgoing(Loss::Answers), 2),
        (Self::Incoming(Loss::Requests), 2),
        (Self::Incoming(Loss::AnswersAndPings), 1),
        (Self::Incoming(Loss::Answers), 2),
        (Self::Pause, 1),
        (Self::HangingLog, 2),
        (Self::HangingDisk, 2),
        (Self::Removal, 2),
    ];

    pub fn draw(rng: &mut StdRng) -> Self {
        Self::ALL.choose_weighted(rng, |(_, weight)| *weight).expect("the weights are positive").0
    }

    pub const fn is_of_disk(self) -> bool {
        matches!(self, Self::HangingLog | Self::HangingDisk)
    }
}

/// A permanent fault with its voter.
#[derive(Debug, Clone)]
pub struct Outage {
    pub node: String,
    pub fault: PermanentFault,
    /// The hosts whose connections with the voter are affected.
    peers: Vec<String>,
}

impl Outage {
    /// Half of the partitions and losses are partial: they affect only some of the other voters.
    pub fn draw(rng: &mut StdRng, node: &str, fault: PermanentFault, voters: &[String]) -> Self {
        use PermanentFault as Fault;
        let mut peers: Vec<_> = voters.iter().filter(|other| *other != node).cloned().collect();
        match fault {
            Fault::Partition | Fault::Outgoing(_) | Fault::Incoming(_) => {
                if rng.random() {
                    peers.shuffle(rng);
                    peers.truncate(rng.random_range(1..peers.len()));
                }
            }
            Fault::ReachesOne => drop(peers.pop()),
            Fault::Pause => peers.push(probes::HOST.to_owned()),
            Fault::HangingLog | Fault::HangingDisk | Fault::Removal => peers.clear(),
        }
        Self { node: node.to_owned(), fault, peers }
    }

    /// Injects the fault, except a removal, which is a task of the operator. A disk continues at `end`.
    pub fn inject(&self, sim: &Sim<'_>, machines: &Machines, end: Duration) {
        let node = self.node.as_str();
        let set_loss = |from: &str, to: &str, loss| {
            machines.with(from, |machine| machine.losses.lock().insert(to.to_owned(), loss));
        };
        let peers = self.peers.iter().map(String::as_str);
        let disk = machines.with(node, |machine| Arc::clone(&machine.disk_delays));
        match self.fault {
            PermanentFault::Partition | PermanentFault::ReachesOne => peers.for_each(|peer| {
                sim.partition(node, peer);
                set_loss(node, peer, Loss::Requests);
                set_loss(peer, node, Loss::Requests);
            }),
            PermanentFault::Outgoing(loss) => peers.for_each(|peer| set_loss(node, peer, loss)),
            PermanentFault::Incoming(loss) => peers.for_each(|peer| set_loss(peer, node, loss)),
            PermanentFault::Pause => peers.for_each(|peer| sim.hold(node, peer)),
            PermanentFault::HangingLog => disk.lock().log_hangs_until = end,
            PermanentFault::HangingDisk => {
                disk.lock().log_hangs_until = end;
                disk.lock().files_hang_until = end;
            }
            PermanentFault::Removal => {}
        }
    }

    /// Ends a partition or a pause.
    pub fn repair_links(&self, sim: &Sim<'_>) {
        for peer in &self.peers {
            sim.release(self.node.as_str(), peer.as_str());
        }
    }
}
