//! One sealed file is damaged on all members, on each in another block. They must repair it, and lose no event.

use std::ops::Range;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use reckon_api::v1::streams_client::StreamsClient;
use reckon_base::limits;
use reckon_engine::testing::Survival;
use tokio::time::sleep;
use uuid::Uuid;

use super::RETRY_PAUSE;
use crate::checks::Violation;
use crate::machine::{Machine, random_id};
use crate::run::{RECOVERY_MAX, Run};

/// The header of a block has the size of its stored contents at the bytes 4 to 8.
const HEADER_BYTES: usize = 14;
const FOOTER_BYTES: usize = 160;
/// Two such events need two blocks and an index, and still fit a file of the log.
const EVENT_BYTES: usize = 4_500;
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// What the members do after the damage.
#[derive(Debug, Clone, Copy)]
enum Sequel {
    /// They keep running, and no client reads.
    Idle,
    /// All start again, and know nothing of the damage.
    Restart,
    /// All start again as after a failed apply: each start waits for the blocks of the others.
    WaitingStart,
}

/// A file that all members have.
#[derive(Debug)]
struct SharedFile {
    name: String,
    contents: Vec<u8>,
    /// Its blocks and its footer.
    pieces: Vec<Range<usize>>,
}

impl Run<'_> {
    pub(super) fn run_damage(&mut self, rng: &mut StdRng) -> Result<(), Violation> {
        let voters = self.shuffle_three_voters(rng);
        let (events, last_position) = self.append_large_events(&voters[0], rng)?;
        let has_sealed = |machine: &mut Machine| {
            let checkpoint = machine.node.as_ref().and_then(|node| node.store().checkpoint());
            checkpoint.is_some_and(|it| it.end_position > last_position)
        };
        self.step_until(RECOVERY_MAX, "all members have a sealed file", |run| {
            voters.iter().all(|voter| run.machines.with(voter, has_sealed))
                && !run.shared_files(&voters).is_empty()
        })?;
        let files = self.shared_files(&voters);
        let largest = files.iter().max_by_key(|file| file.pieces.len());
        let file = if rng.random() { largest } else { files.choose(rng) };
        let file = file.expect("the members share a file");
        let sequels = [Sequel::Idle, Sequel::Restart, Sequel::WaitingStart];
        let sequel = *sequels.choose(rng).expect("the list is not empty");

        self.damage(&voters, file, sequel, rng);
        self.wait_for_repair(&voters, file, sequel)?;
        self.step_until(RECOVERY_MAX, "the repaired store is healthy", Self::is_healthy)?;
        self.use_each("client-after-repair", &voters, rng)?;
        for voter in &voters {
            let member = self.machines.with(voter, |it| it.node.as_ref()?.member());
            let reader = member.expect("the member has served").reader();
            if let Some(id) = events.iter().find(|id| !matches!(reader.event(**id), Ok(Some(_)))) {
                let what = format!("{voter} lacks {id} after the repair of {}", file.name);
                return Err(Violation::new("no-acknowledged-loss", what));
            }
        }
        Ok(())
    }

    /// Returns their ids, and the position of the last one.
    fn append_large_events(
        &mut self,
        node: &str,
        rng: &mut StdRng,
    ) -> Result<([Uuid; 2], u64), Violation> {
        let ids = [random_id(rng), random_id(rng)];
        let data = format!("\"{}\"", "x".repeat(EVENT_BYTES));
        let mut request = reckon_testkit::append("last-phase", &ids[0].to_string(), &data);
        let second = reckon_testkit::append("last-phase-2", &ids[1].to_string(), &data);
        request.appends.extend(second.appends);
        let node = node.to_owned();
        let last_position = self.call("client-before-damage", async move |dial| {
            let mut client = StreamsClient::new(dial.client_port(&node));
            loop {
                match client.append(request.clone()).await {
                    Ok(answer) => return answer.into_inner().last_position,
                    Err(refusal) => tracing::info!(node, %refusal, "an append has failed"),
                }
                sleep(RETRY_PAUSE).await;
            }
        })?;
        Ok((ids, last_position))
    }

    /// The files of all these members that have a piece for each of them.
    fn shared_files(&self, voters: &[String]) -> Vec<SharedFile> {
        let names_of = |voter: &String| self.machines.with(voter, |it| sealed_names(it));
        let mut names = names_of(&voters[0]);
        for other in voters[1..].iter().map(names_of) {
            names.retain(|name| other.contains(name));
        }
        let files = names.into_iter().map(|name| {
            let contents = self.machines.with(&voters[0], |it| it.volume.contents(&name));
            SharedFile { pieces: split(&contents), name, contents }
        });
        files.filter(|file| file.pieces.len() >= voters.len()).collect()
    }

    fn damage(&mut self, voters: &[String], file: &SharedFile, sequel: Sequel, rng: &mut StdRng) {
        let mut pieces = file.pieces.clone();
        pieces.shuffle(rng);
        for (voter, piece) in voters.iter().zip(pieces) {
            let end = if rng.random_ratio(1, 3) { piece.start + HEADER_BYTES } else { piece.end };
            let offset = rng.random_range(piece.start..end);
            let changed = file.contents[offset] ^ rng.random_range(1..=u8::MAX);
            tracing::info!(voter, file = file.name, offset, ?sequel, "a file is damaged");
            self.machines.with(voter, |machine| {
                machine.may_exit = true;
                machine.volume.overwrite(&file.name, offset, &[changed]);
                if let (Sequel::WaitingStart, Some(node)) = (sequel, &machine.node) {
                    node.store().set_aside(&file.name).expect("the disk has no fault");
                }
            });
            if !matches!(sequel, Sequel::Idle) {
                self.machines.crash(&mut self.sim, voter, Survival::Everything);
            }
        }
    }

    /// Starts the members that are down, as Kubernetes would.
    fn wait_for_repair(
        &mut self,
        voters: &[String],
        file: &SharedFile,
        sequel: Sequel,
    ) -> Result<(), Violation> {
        let limit = match sequel {
            Sequel::Idle | Sequel::Restart => RECOVERY_MAX,
            // No member may have to give up its wait.
            Sequel::WaitingStart => limits::REPAIR_BEFORE_START_MAX * 3 / 4,
        };
        let end = self.sim.elapsed() + limit;
        loop {
            let is_damaged = |voter: &&String| !self.machines.with(voter, |it| is_intact(it, file));
            let Some(damaged) = voters.iter().find(is_damaged) else { return Ok(()) };
            if self.sim.elapsed() > end {
                let what =
                    format!("{sequel:?}: {damaged} has not repaired {} in {limit:?}", file.name);
                return Err(Violation::new("damage-is-repaired", what));
            }
            for voter in voters {
                if !self.sim.is_host_running(voter.as_str()) {
                    self.machines.crash(&mut self.sim, voter, Survival::Everything);
                    self.sim.bounce(voter.as_str());
                }
            }
            self.step_for(LOOK_INTERVAL)?;
        }
    }
}

fn sealed_names(machine: &Machine) -> Vec<String> {
    let checkpoint = machine.node.as_ref().and_then(|node| node.store().checkpoint());
    checkpoint.iter().flat_map(|it| it.files()).map(|file| file.name.clone()).collect()
}

/// Whether the node runs without damage. A merge may have replaced the file after its repair.
fn is_intact(machine: &Machine, file: &SharedFile) -> bool {
    let Some(node) = &machine.node else { return false };
    let has_contents = || {
        machine.volume.files().iter().any(|(path, _)| *path == file.name)
            && machine.volume.contents(&file.name) == file.contents
    };
    node.store().damaged_files().is_empty()
        && (!sealed_names(machine).contains(&file.name) || has_contents())
}

/// The blocks of a file, and its footer.
fn split(contents: &[u8]) -> Vec<Range<usize>> {
    let blocks_end = contents.len() - FOOTER_BYTES;
    let mut pieces = Vec::new();
    let mut start = 0;
    while start < blocks_end {
        let stored_bytes = contents[start + 4..].first_chunk().expect("a block has a header");
        let end = start + HEADER_BYTES + u32::from_le_bytes(*stored_bytes) as usize;
        pieces.push(start..end);
        start = end;
    }
    pieces.push(blocks_end..contents.len());
    pieces
}
