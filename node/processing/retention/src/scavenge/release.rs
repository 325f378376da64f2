//! Releases [held events](reckon_engine::engine::holds) when no subscription or link needs them any more, when they are
//! older than the longest hold, or on request. In the last two cases it counts the events that each holder loses.

use std::ops::Range;
use std::sync::Arc;

use reckon_base::limits;
use reckon_engine::engine::holds::{Claim, HeldStream, Release, Skipped, StreamRelease};
use reckon_engine::engine::{
    Command, Dropped, Outcome, PageWork, ReadError, RecordedEvent, Refusal, StateReader, StreamRead,
};
use reckon_raft::Member;
use tokio::time::{Instant, sleep};

use super::ScavengeError;
use super::job::Holding;
use super::needs::Needs;

/// Releases events on the leader.
#[derive(Debug)]
pub struct Releaser {
    member: Arc<Member>,
    needs: Option<Arc<Needs>>,
}

/// The result of releases.
#[derive(Debug, Default)]
pub struct Released {
    pub skipped: Vec<Skipped>,
    /// Number of streams that still have held events.
    pub held_streams: u64,
    /// The time of the oldest of these events, in microseconds since 1970 UTC, and a holder of it.
    pub oldest: Option<(u64, Arc<str>)>,
}

impl Releaser {
    /// `needs`: those of an earlier call, whose compiled selectors are reused.
    pub fn new(member: Arc<Member>, needs: Option<Arc<Needs>>) -> Self {
        Self { member, needs: needs.map(|it| Arc::new(it.renewed())) }
    }

    pub fn into_needs(self) -> Option<Arc<Needs>> {
        self.needs
    }

    /// Releases delivered events whenever this member leads. Never returns.
    pub async fn run(mut self) {
        let (mut oldest, mut all_at) = (0, Instant::now());
        // The ends of the store at the last rounds. New holds must not wait for a long search through the old ones.
        let mut ends = [u64::MAX; limits::RELEASE_RECENT_ROUNDS];
        loop {
            sleep(limits::RELEASE_INTERVAL).await;
            if !self.member.leads_open_store() || self.member.intake().memory().pauses_background()
            {
                continue;
            }
            self = Self::new(self.member, self.needs);
            let mut recent = std::mem::replace(&mut ends[0], self.member.reader().next_position());
            ends.rotate_left(1);
            let began = Instant::now();
            let from = if began >= all_at { &mut oldest } else { &mut recent };
            if let Err(error) = self.release_all(from, Holding::Since(0)).await {
                // The keeper reports an error that lasts.
                tracing::debug!(%error, "held events are not released");
            }
            if began >= all_at {
                all_at = Instant::now()
                    + (began.elapsed() * limits::RELEASE_PAUSE_PARTS)
                        .min(limits::RELEASE_INTERVAL_MAX);
            }
        }
    }

    /// Examines the holds that began at or after a position, and moves this to the oldest hold that it has found.
    pub(super) async fn release_all(
        &mut self,
        from: &mut u64,
        holding: Holding,
    ) -> Result<Released, ScavengeError> {
        let (reader, mut all) = (self.member.reader(), Released::default());
        let (mut oldest, held_streams) = (reader.next_position(), reader.held_streams());
        let mut next = (held_streams > 0).then(|| (*from, String::new()));
        while let Some(first) = next {
            let reader = self.member.reader();
            let page = self
                .member
                .offload()
                .run(move || reader.holds(&first, limits::RELEASE_STREAMS_MAX))
                .await?;
            oldest = page.streams.first().map_or(oldest, |it| it.began_at.min(oldest));
            let released = self
                .release(page.streams.into_iter().map(|it| it.stream_id).collect(), holding)
                .await?;
            all.add_held(released.held_streams, released.oldest);
            next = page.next;
        }
        *from = oldest;
        Ok(all)
    }

    /// Releases the held events of these streams, except those that remain by `holding`.
    pub async fn release(
        &mut self,
        streams: Arc<[String]>,
        holding: Holding,
    ) -> Result<Released, ScavengeError> {
        let mut skipped = Vec::new();
        'attempts: for _ in 0..limits::SCAVENGE_ATTEMPTS_MAX {
            let (releases, rest) = self.choose(Arc::clone(&streams), holding).await?;
            for release in releases {
                let command = Command::Release(release.clone()).encode();
                match self.member.proposer().propose_removal(command).await? {
                    Outcome::Released { streams } if streams == release.streams.len() as u64 => {
                        skipped.extend(release.streams.into_iter().flat_map(|it| it.skipped));
                    }
                    // Another release, or a change of a subscription, came first.
                    Outcome::Released { .. } | Outcome::Refused(Refusal::SubscriptionsChanged) => {
                        continue 'attempts;
                    }
                    _ => return Err(ScavengeError::Outcome),
                }
            }
            return Ok(Released { skipped, ..rest });
        }
        Err(ScavengeError::SubscriptionsChanged)
    }

    /// What the holders of a stream would lose by a release of all its events.
    pub async fn holders(&mut self, stream_id: String) -> Result<Vec<Skipped>, ScavengeError> {
        let (releases, _) = self.choose([stream_id].into(), Holding::Ignored).await?;
        Ok(releases.into_iter().flat_map(|it| it.streams).flat_map(|it| it.skipped).collect())
    }

    async fn choose(
        &mut self,
        streams: Arc<[String]>,
        holding: Holding,
    ) -> Result<(Vec<Release>, Released), ScavengeError> {
        let needs = Needs::current(&mut self.needs, &self.member).await?;
        let mut choice = ReleaseChoice::default();
        while choice.examined < streams.len() {
            let reader = self.member.reader().with_claim(Claim::ALL);
            let needs = Arc::clone(&needs);
            let streams = Arc::clone(&streams);
            let choosing = move || choice.advance(&reader, &needs, &streams, holding);
            choice = self.member.offload().run(choosing).await?;
        }
        let ReleaseChoice { chosen, rest, .. } = choice;
        let skips_max = chosen.iter().map(|it| it.skipped.len()).max().unwrap_or(0).max(1);
        let commands = chosen.chunks(limits::RELEASE_SKIPS_MAX.div_ceil(skips_max));
        let commands = commands
            .map(|it| Release { subscription_changes: needs.changes(), streams: it.to_vec() });
        Ok((commands.collect(), rest))
    }
}

/// The releases that are chosen for the first streams of a list.
#[derive(Debug, Default)]
struct ReleaseChoice {
    /// Number of these streams.
    examined: usize,
    chosen: Vec<StreamRelease>,
    rest: Released,
}

impl ReleaseChoice {
    /// Adds the next streams, until the work of a page is spent.
    fn advance(
        mut self,
        reader: &StateReader,
        needs: &Needs,
        streams: &[String],
        holding: Holding,
    ) -> Result<Self, ReadError> {
        let mut work = PageWork::default();
        while let Some(stream_id) = streams.get(self.examined).filter(|_| !work.is_spent()) {
            if let Some(held) = reader.held_stream(stream_id)? {
                let rest = &mut self.rest;
                self.chosen
                    .extend(choose_in_stream(reader, needs, held, holding, rest, &mut work)?);
            }
            self.examined += 1;
        }
        Ok(self)
    }
}

impl Released {
    fn add_held(&mut self, streams: u64, oldest: Option<(u64, Arc<str>)>) {
        self.held_streams += streams;
        self.oldest = self.oldest.take().into_iter().chain(oldest).min();
    }
}

/// The events to release from a stream; `None`: all remain. Adds those that remain to `rest`.
fn choose_in_stream(
    reader: &StateReader,
    needs: &Needs,
    HeldStream { stream_id, versions, .. }: HeldStream,
    holding: Holding,
    rest: &mut Released,
    work: &mut PageWork,
) -> Result<Option<StreamRelease>, ReadError> {
    let Range { start, mut end } = versions;
    let forced = match holding {
        Holding::Ignored => end,
        Holding::Since(0) => start,
        Holding::Since(time_us) => reader.first_version_at(&stream_id, time_us)?.clamp(start, end),
    };
    let needed = needs.first_in(reader, &stream_id, forced..end, work)?;
    #[cfg(feature = "planted-bugs")]
    let needed =
        needed.filter(|_| !reckon_base::planted::has(reckon_base::planted::Planted::ReleasedEarly));
    if let Some(needed) = needed {
        end = needed.version;
        rest.add_held(
            1,
            event_from(reader, &stream_id, end)?.map(|it| (it.epoch_us, needed.subscription)),
        );
    }
    let position_of =
        |version| event_from(reader, &stream_id, version).map(|it| it.map_or(0, |it| it.position));
    let mut skipped = Vec::new();
    for (holder, needed) in needs.count_in(reader, &stream_id, start..forced, work)? {
        let events = Dropped {
            first_position: position_of(needed.versions.start)?,
            last_position: position_of(needed.versions.end - 1)?,
            events: needed.count,
        };
        skipped.push(Skipped { holder: holder.to_string(), events });
    }
    Ok((start < end).then_some(StreamRelease { stream_id, versions: start..end, skipped }))
}

fn event_from(
    reader: &StateReader,
    stream_id: &str,
    from: u64,
) -> Result<Option<RecordedEvent>, ReadError> {
    let read = StreamRead { from, events_max: 1, ..StreamRead::of(stream_id) };
    Ok(reader.without_decryption().read_stream(&read)?.events.pop())
}
