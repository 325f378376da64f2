//! Makes the folder of a stopped member wrong: damages its log, or replaces the folder by an older copy.

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use reckon_engine::storage::volume::Volume as _;
use reckon_engine::testing::{FaultyVolume, Survival};

use crate::bugs::Bug;
use crate::log_disk::RECEIPT_PATH;
use crate::machine::Machine;

const BLOCK_BYTES: usize = 4_096;

#[derive(Debug, Clone, Copy)]
enum Harm {
    /// In the last frame of the file.
    Bit,
    /// The last block with frames.
    ZeroedBlock,
    Cut,
    Deletion,
    Copy,
}

/// `older` is an earlier state of the machine's volume.
pub fn harm(machine: &mut Machine, older: FaultyVolume, bug: Option<Bug>, rng: &mut StdRng) {
    let all = [Harm::Bit, Harm::ZeroedBlock, Harm::Cut, Harm::Deletion, Harm::Copy, Harm::Copy];
    let harm = match bug {
        Some(Bug::CopyVotes) => Harm::Copy,
        Some(Bug::DamageIsCut) => Harm::ZeroedBlock,
        _ => *all.choose(rng).expect("the list is not empty"),
    };
    let volume = machine.volume.clone();
    let mut files = volume.files();
    files.retain(|(path, _)| path.starts_with("log/0"));
    let chosen = if rng.random_ratio(3, 4) { files.last() } else { files.choose(rng) };
    let Some((path, _)) = chosen else { return };
    let bytes = volume.contents(path);
    let Some(last) = bytes.iter().rposition(|byte| *byte != 0) else { return };
    tracing::info!(machine.name, ?harm, path, "the folder is harmed");
    match harm {
        Harm::Bit => volume.overwrite(path, last, &[bytes[last] ^ 1]),
        Harm::ZeroedBlock => volume.overwrite(path, last - last % BLOCK_BYTES, &[0; BLOCK_BYTES]),
        Harm::Cut => {
            let rest = rng.random_range(0..=last as u64);
            volume.open(path).and_then(|file| file.set_bytes(rest)).expect("the file exists");
        }
        Harm::Deletion => volume.remove(path).expect("the file exists"),
        Harm::Copy => {
            machine.volume = older;
            machine.is_copy = bug != Some(Bug::CopyVotes);
        }
    }
    if bug == Some(Bug::DamageIsCut) {
        volume.remove(RECEIPT_PATH).expect("each start creates it");
    }
    machine.volume = machine.volume.crash(Survival::Everything);
    machine.has_wrong_folder = true;
}
