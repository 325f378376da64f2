//! Works through the streams of a job in pages: chooses the cuts of the next streams, and proposes one command for
//! them. Between two pages only the name of the last stream is kept, so a scavenge of any size takes little memory, and
//! an interrupted one continues or is repeated.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::future::OptionFuture;
use reckon_base::limits;
use reckon_base::metrics::Tally;
use reckon_engine::engine::archives::{Archive, ArchiveCommand, ArchiveOutcome};
use reckon_engine::engine::links::link_stream;
use reckon_engine::engine::{
    Command, CutOutcome, Listing, Outcome, PageWork, ReadError, Refusal, Scavenge, StateReader,
    StreamPage, StreamState, StreamSummary,
};
use reckon_engine::event::METADATA_PREFIX;
use reckon_raft::Member;
use reckon_raft::proposer::ProposeError;
use tokio::time::Instant;

use super::cut::{Cut, Kept, Versions};
use super::job::{Choice, Holding, Job, Streams, have_snapshots};
use super::needs::{Needs, NeedsError};
use super::packing::Chosen;
use super::release::Releaser;
use crate::archive::{ArchiveError, Archiver};
use crate::stream_metadata::metadata_stream;

/// The streams of one page.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Page {
    /// Streams without an event to remove are left out, unless the job names the stream.
    pub streams: Vec<Scavenged>,
    /// The next page begins after this name; `None`: this is the last page.
    pub next_after: Option<String>,
    /// Whether the next page begins with the rest of the last stream, because its archive was full.
    pub is_partial: bool,
    /// Whether the job applies to none of the streams that the page has covered.
    pub matches_nothing: bool,
}

/// A stream of a page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scavenged {
    pub stream_id: String,
    /// The versions before the removal.
    pub versions: Versions,
    /// The removed events, and why not more are removed.
    pub cut: Cut,
    /// Time of the first event that remains, in microseconds since 1970 UTC; `None`: none remains.
    pub remains_since_us: Option<u64>,
    /// The archive of the removed events.
    pub archive: Option<Archive>,
}

impl Page {
    /// Adds the streams of this page to a tally.
    pub fn add_to(&self, tally: &mut Tally) {
        for (number, stream) in (1..).zip(&self.streams) {
            let events = stream.cut.events(stream.versions);
            tally.events += events;
            let continues = self.is_partial && number == self.streams.len();
            tally.streams += u64::from(events > 0 && !continues);
            match stream.cut.kept {
                Some(Kept::NoSnapshot) => tally.streams_without_snapshot += 1,
                Some(Kept::Subscription(_)) => tally.streams_held += 1,
                Some(Kept::Changed | Kept::Recent) | None => {}
            }
        }
    }
}

/// Why a page failed. Nothing was removed, unless the outcome is unknown.
#[derive(Debug, thiserror::Error)]
pub enum ScavengeError {
    #[error(transparent)]
    Needs(#[from] NeedsError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// Subscriptions were created, changed, reset or replayed, or snapshots became unusable, during each attempt.
    #[error("subscriptions or snapshots changed during every scavenge attempt; retry")]
    SubscriptionsChanged,
    /// The job applies retention rules that were replaced.
    #[error("the retention rules have changed")]
    RulesChanged,
    /// Apply returned the outcome of another command.
    #[error("the scavenge has an unexpected outcome")]
    Outcome,
}

/// Scavenges page by page. Keeps what subscriptions need until they change.
#[derive(Debug)]
pub struct Scavenger {
    member: Arc<Member>,
    archiver: Archiver,
    skips_archives: bool,
    extends_uploads: bool,
    needs: Option<Arc<Needs>>,
}

impl Scavenger {
    /// `needs`: what subscriptions needed when an earlier page was chosen.
    pub const fn new(member: Arc<Member>, archiver: Archiver, needs: Option<Arc<Needs>>) -> Self {
        Self { member, archiver, skips_archives: false, extends_uploads: false, needs }
    }

    /// Adds the time for writing an object and reading it back to each deadline. For work without a waiting caller.
    #[must_use]
    pub const fn extending_uploads(mut self) -> Self {
        self.extends_uploads = true;
        self
    }

    /// Leaves out the streams whose events are to be archived, in all further pages.
    pub const fn skip_archives(&mut self) {
        self.skips_archives = true;
    }

    /// What subscriptions needed when the last page was chosen.
    pub fn into_needs(self) -> Option<Arc<Needs>> {
        self.needs
    }

    /// Removes the events of the next streams, after a name. A page may end early to meet the deadline, but covers at
    /// least some streams. It writes at most one archive object.
    pub async fn next_page(
        &mut self,
        job: &Arc<Job>,
        after: Option<&str>,
        deadline: Instant,
    ) -> Result<Page, ScavengeError> {
        let now = Instant::now();
        let time = deadline.saturating_duration_since(now);
        // An upload ends before the deadline, so that the error names the object store.
        let (give_up, upload_end) = (now + time / 2, now + time * 9 / 10);
        for _ in 0..limits::SCAVENGE_ATTEMPTS_MAX {
            let needs = self.current_needs(job).await?;
            // Must follow the needs: apply refuses the removal if the rules change after the needs were read.
            if job.is_outdated(&self.member.reader()) {
                return Err(ScavengeError::RulesChanged);
            }
            let (reader, listed, from) =
                (self.member.reader(), Arc::clone(job), after.map(str::to_owned));
            let listed =
                self.member.offload().run(move || list(&reader, &listed, from.as_deref())).await?;
            let matches_nothing = listed.streams.is_empty();
            let (choices, next_after) = self.choose(job, needs.as_ref(), listed, give_up).await?;
            let overrides = job.holding == Holding::Ignored || choices.iter().any(|it| it.holds);
            let chosen = Chosen { choices, next_after, is_partial: false };
            let archives = chosen.choices.iter().any(|choice| choice.events_to_archive() > 0);
            let page = if job.dry_run {
                if archives {
                    self.archiver.check_mounted(&self.member).await?;
                }
                Some(page_of(chosen, Vec::new()))
            } else if archives {
                Box::pin(self.archive(chosen, needs, after, upload_end)).await?
            } else {
                self.remove(chosen, needs, Command::Scavenge).await?
            };
            if let Some(page) = page {
                if overrides && !job.dry_run && self.member.reader().held_streams() > 0 {
                    let mut releaser = Releaser::new(Arc::clone(&self.member), self.needs.take());
                    // The held events of the other streams may be outside of the job's bounds.
                    let cut = page.streams.iter().filter(|it| it.cut.events(it.versions) > 0);
                    let names = cut.map(|it| it.stream_id.clone()).collect();
                    releaser.release(names, job.holding).await?;
                    self.needs = releaser.into_needs();
                }
                return Ok(Page { matches_nothing, ..page });
            }
        }
        Err(ScavengeError::SubscriptionsChanged)
    }

    /// What subscriptions need at the moment. `None`: the job ignores them.
    async fn current_needs(&mut self, job: &Job) -> Result<Option<Arc<Needs>>, ScavengeError> {
        if job.holding == Holding::Ignored {
            return Ok(None);
        }
        Ok(Some(Needs::current(&mut self.needs, &self.member).await?))
    }

    /// Chooses the cuts of listed streams. Also returns the name after which the next page begins.
    async fn choose(
        &self,
        job: &Arc<Job>,
        needs: Option<&Arc<Needs>>,
        StreamPage { streams, next_after }: StreamPage,
        give_up: Instant,
    ) -> Result<(Vec<Choice>, Option<String>), ScavengeError> {
        let mut choices: Vec<Choice> = Vec::new();
        let mut names_bytes = 0;
        let mut streams = VecDeque::from(streams);
        while !streams.is_empty() {
            let (reader, job, needs) = (self.member.reader(), Arc::clone(job), needs.cloned());
            let choosing = move || ChoiceStep::run(&reader, &job, needs.as_deref(), streams);
            let ChoiceStep { choices: chosen, last, rest } =
                self.member.offload().run(choosing).await?;
            streams = rest;
            names_bytes += chosen.iter().map(|choice| choice.stream_id.len()).sum::<usize>();
            choices.extend(
                chosen.into_iter().filter(|it| !self.skips_archives || it.events_to_archive() == 0),
            );
            let archived: u64 = choices.iter().map(Choice::events_to_archive).sum();
            let is_full = names_bytes + NAMES_BYTES_OF_STEP > limits::SCAVENGE_NAMES_BYTES_MAX
                || archived >= limits::ARCHIVE_BATCH_EVENTS;
            if !streams.is_empty() && (is_full || Instant::now() >= give_up) {
                return Ok((choices, last));
            }
        }
        Ok((choices, next_after))
    }

    /// Writes as many events as fit into one object, and then removes them like [`Self::remove`].
    async fn archive(
        &self,
        mut chosen: Chosen,
        needs: Option<Arc<Needs>>,
        after: Option<&str>,
        mut deadline: Instant,
    ) -> Result<Option<Page>, ScavengeError> {
        let _lock = self.archiver.lock(deadline).await?;
        let (reader, identity) = (self.member.reader(), self.member.identity().clone());
        let (after, id) = (after.unwrap_or_default().to_owned(), self.archiver.new_object_id());
        let packing = move || {
            let batch = chosen.pack(&reader, after)?;
            batch.finish(identity.cluster_id, identity.epoch, id).map(|packed| (chosen, packed))
        };
        let (chosen, packed) = self.member.offload().run(packing).await?;
        let Some(packed) = packed else {
            return self.remove(chosen, needs, Command::Scavenge).await;
        };
        if self.extends_uploads {
            deadline += limits::object_transfer_time(2 * packed.bytes.len() as u64);
        }
        let (upload, archives) = self.archiver.upload(&self.member, packed, deadline).await?;
        let commit = |scavenge| {
            Command::Archive(ArchiveCommand::Commit {
                upload,
                scavenge,
                archives: archives.clone(),
            })
        };
        let Some(mut page) = self.remove(chosen, needs, commit).await? else { return Ok(None) };
        // Both lists have the order of the choices.
        let mut streams = page.streams.iter_mut();
        for archive in archives {
            if let Some(stream) = streams.find(|stream| stream.stream_id == archive.stream_id)
                && stream.cut.events(stream.versions) > 0
            {
                self.archiver.metrics().count_archive(&archive);
                stream.archive = Some(archive);
            }
        }
        Ok(Some(page))
    }

    /// Proposes the removal. `None`: subscriptions or snapshots have changed, so the cuts must be chosen again.
    async fn remove(
        &self,
        chosen: Chosen,
        needs: Option<Arc<Needs>>,
        command: impl FnOnce(Scavenge) -> Command,
    ) -> Result<Option<Page>, ScavengeError> {
        let cuts: Vec<_> = chosen.choices.iter().filter_map(Choice::to_cut).collect();
        if cuts.is_empty() {
            return Ok(Some(page_of(chosen, Vec::new())));
        }
        let needs_snapshots = cuts.iter().any(|cut| cut.needs_snapshot);
        let turn = needs_snapshots.then(|| self.member.snapshot_checks().write());
        let _turn = OptionFuture::from(turn).await;
        let proposer = self.member.proposer();
        let mut checked_term = None;
        if needs_snapshots {
            // The lock keeps out only the later changes of this leader.
            checked_term = Some(proposer.wait_for_earlier_commands().await?);
            let (reader, cuts) = (self.member.reader(), cuts.clone());
            if !self.member.offload().run(move || have_snapshots(&reader, &cuts)).await? {
                return Ok(None);
            }
        }
        let subscription_changes = needs.map(|needs| needs.changes());
        let command = command(Scavenge { subscription_changes, cuts }).encode();
        let outcome = match checked_term {
            Some(term) => proposer.propose_in_term(command, term).await?,
            None => proposer.propose_removal(command).await?,
        };
        match outcome {
            Outcome::Scavenged(outcomes) => Ok(Some(page_of(chosen, outcomes))),
            Outcome::Archive(ArchiveOutcome::Superseded) => Err(ArchiveError::Superseded.into()),
            Outcome::Refused(Refusal::SubscriptionsChanged) => Ok(None),
            other => {
                tracing::error!(?other, "a scavenge has an unexpected outcome");
                Err(ScavengeError::Outcome)
            }
        }
    }
}

/// The most bytes that the names of one step can have.
const NAMES_BYTES_OF_STEP: usize = limits::SCAVENGE_STEP_STREAMS * limits::STREAM_ID_BYTES_MAX;

/// The cuts that were chosen without a pause.
#[derive(Debug, Default)]
pub(super) struct ChoiceStep {
    pub choices: Vec<Choice>,
    /// The name of the last stream of the step.
    pub last: Option<String>,
    /// The streams for later steps.
    pub rest: VecDeque<StreamSummary>,
}

impl ChoiceStep {
    /// Chooses the cuts of the first streams, until the work of a page is spent.
    pub fn run(
        reader: &StateReader,
        job: &Job,
        needs: Option<&Needs>,
        streams: VecDeque<StreamSummary>,
    ) -> Result<Self, ReadError> {
        let mut step = Self { rest: streams, ..Self::default() };
        let mut work = PageWork::default();
        for _ in 0..limits::SCAVENGE_STEP_STREAMS {
            let Some(stream) = step.rest.pop_front_if(|_| !work.is_spent()) else { break };
            step.last = Some(stream.stream_id.clone());
            step.choices.extend(job.choose(reader, needs, stream, &mut work)?);
        }
        Ok(step)
    }
}

/// Lists the next streams of a job.
fn list(reader: &StateReader, job: &Job, after: Option<&str>) -> Result<StreamPage, ReadError> {
    let only = |stream_id: &str| {
        reader.stream(stream_id).map(|state| match state {
            StreamState::Live(stream) => StreamPage { streams: vec![stream], next_after: None },
            _ => StreamPage::default(),
        })
    };
    match &job.streams {
        Streams::One(stream_id) => only(stream_id),
        Streams::Link { name, .. } => only(&link_stream(name)),
        Streams::Matching => reader.list_streams(&Listing {
            after,
            prefix: job.literal_prefix(),
            accepts: Some(&|name| job.rule_of(name).is_some()),
            streams_max: limits::SCAVENGE_STREAMS_MAX,
            ..Listing::default()
        }),
        Streams::WithMetadata { .. } => list_with_metadata(reader, after),
    }
}

/// Lists the next existing streams that have a metadata stream.
fn list_with_metadata(reader: &StateReader, after: Option<&str>) -> Result<StreamPage, ReadError> {
    let described = |name: &str| name[METADATA_PREFIX.len()..].to_owned();
    let listed = reader.list_streams(&Listing {
        after: after.map(metadata_stream).as_deref(),
        prefix: METADATA_PREFIX,
        include_system: true,
        streams_max: limits::SCAVENGE_STREAMS_MAX,
        ..Listing::default()
    })?;
    let mut streams = Vec::new();
    for metadata in &listed.streams {
        if let StreamState::Live(stream) = reader.stream(&described(&metadata.stream_id))? {
            streams.push(stream);
        }
    }
    Ok(StreamPage { streams, next_after: listed.next_after.as_deref().map(described) })
}

/// Combines the choices with the outcomes of their cuts. Without outcomes, the choices are reported as they are.
fn page_of(chosen: Chosen, outcomes: Vec<CutOutcome>) -> Page {
    let Chosen { choices, next_after, is_partial } = chosen;
    let mut outcomes = outcomes.into_iter();
    let streams = choices.into_iter().map(|choice| {
        let outcome = choice.to_cut().and_then(|_removed| outcomes.next());
        let Choice { stream_id, versions, mut cut, first_epoch_us: remains_since_us, .. } = choice;
        match outcome {
            None | Some(CutOutcome::Removed) => {}
            Some(CutOutcome::Changed) => cut.keep_from(versions, 0, Kept::Changed),
            Some(CutOutcome::NoSnapshot) => cut.keep_without_snapshot(versions, None),
        }
        Scavenged { stream_id, versions, cut, remains_since_us, archive: None }
    });
    Page { streams: streams.collect(), next_after, is_partial, matches_nothing: false }
}
