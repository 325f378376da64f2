//! The faults of the simulation, and how often each is drawn.

use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::bugs::Bug;

/// A fault that is injected into a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    Crash,
    PowerLoss,
    Restart,
    OtherVersion,
    Isolation,
    OneWayPartition,
    Pause,
    MessageLoss,
    MessageDelay,
    SlowDisk,
    FullDisk,
    Transfer,
    Checkpoint,
    NewMember,
    VolumeLoss,
    Damage,
    DiskError,
    FailedSync,
    ForgottenVote,
    WrongFolder,
}

impl Fault {
    /// Every fault and its weight.
    const ALL: [(Self, u32); 20] = [
        (Self::Crash, 18),
        (Self::PowerLoss, 6),
        (Self::Restart, 7),
        (Self::OtherVersion, 8),
        (Self::Isolation, 14),
        (Self::OneWayPartition, 14),
        (Self::Pause, 8),
        (Self::MessageLoss, 8),
        (Self::MessageDelay, 6),
        (Self::SlowDisk, 8),
        (Self::FullDisk, 4),
        (Self::Transfer, 3),
        (Self::Checkpoint, 4),
        (Self::NewMember, 3),
        (Self::VolumeLoss, 3),
        (Self::Damage, 5),
        (Self::DiskError, 4),
        (Self::FailedSync, 6),
        (Self::ForgottenVote, 4),
        (Self::WrongFolder, 12),
    ];

    /// Draws the next fault. With a planted bug, half of the faults are its revealing fault.
    pub fn draw(rng: &mut StdRng, bug: Option<Bug>) -> Self {
        if let Some(fault) = bug.and_then(Bug::revealing_fault)
            && rng.random()
        {
            return fault;
        }
        let weights: u32 = Self::ALL.iter().map(|(_, weight)| weight).sum();
        let mut drawn = rng.random_range(0..weights);
        for (fault, weight) in Self::ALL {
            if drawn < weight {
                return fault;
            }
            drawn -= weight;
        }
        unreachable!("a number below the sum of the weights falls into one of them")
    }

    /// The name in reports and logs.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Crash => "crash with loss of unsynced writes",
            Self::PowerLoss => "loss of power on all machines",
            Self::Restart => "stop and restart",
            Self::OtherVersion => "stop, and restart with another version",
            Self::Isolation => "isolation from all other nodes",
            Self::OneWayPartition => "one-way partition",
            Self::Pause => "pause",
            Self::MessageLoss => "loss of messages",
            Self::MessageDelay => "delay of messages",
            Self::SlowDisk => "slow disk",
            Self::FullDisk => "full disk",
            Self::Transfer => "transfer of leadership",
            Self::Checkpoint => "checkpoint",
            Self::NewMember => "new member on an empty volume",
            Self::VolumeLoss => "loss of a volume",
            Self::Damage => "damage to a sealed file",
            Self::DiskError => "disk error",
            Self::FailedSync => "failed sync, then loss of power",
            Self::WrongFolder => "damaged log, or restored copy of a folder",
            Self::ForgottenVote => "loss of power on voters after an election",
        }
    }
}
