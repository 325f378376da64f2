//! Compares the traces of reclaimed events with the selection of a read.

use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use super::LossWatch;
use super::outline::Ranges;
use crate::engine::candidates::Wanted;
use crate::engine::error::ReadError;
use crate::engine::layer::Posting;
use crate::engine::layers::sealed_end;
use crate::engine::reader::{AllRead, StateReader};
use crate::engine::removals::invalid_entry;
use crate::engine::select::{HasKey, Select};
use crate::event::is_system_stream;
use crate::limits::{TRACE_HEAD_WORK, TRACE_LOOK_UP_WORK, TRACE_SEARCH_WORK_MAX};
use crate::storage::traces::{self, RemovalKind, Trace};
use crate::storage::{RunReader, Sealed, keys};

/// The search of one read in the traces of one kind in one run.
struct TraceSearch<'a> {
    reader: &'a StateReader,
    watch: &'a LossWatch,
    read: &'a AllRead<'a>,
    only_stream: Option<&'a str>,
    run: &'a RunReader,
    kind: RemovalKind,
    since: u64,
    work: usize,
    work_max: usize,
}

impl StateReader {
    /// Searches the range of a read for a selected event that is reclaimed. Must follow the read, during which hidden
    /// events may be reclaimed. `covers_rest`: later searches of the watch are within this range, and can skip its files.
    pub fn find_reclaimed(&self, read: &AllRead<'_>, covers_rest: bool) -> Result<(), ReadError> {
        self.find_traces(read, read.wanted(), None, covers_rest)
    }

    pub(in crate::engine::reader) fn find_traces(
        &self,
        read: &AllRead<'_>,
        wanted: Wanted<'_>,
        only_stream: Option<&str>,
        covers_rest: bool,
    ) -> Result<(), ReadError> {
        let Some(watch) = self.watch.as_deref() else { return Ok(()) };
        let (sealed, positions) = (Arc::clone(self.lock()?.layers.files()), read.positions());
        let end = sealed_end(&sealed);
        if positions.is_empty() || *positions.start() >= end {
            return Ok(());
        }
        let prefix = only_stream.or(read.select.map(Select::stream_prefix)).unwrap_or_default();
        let searched = watch.state.lock().searched.clone();
        let is_new = |run: &&Arc<_>| searched.iter().all(|it| it.as_ptr() != Arc::as_ptr(run));
        // A decision must not fail because a search is long. It passes only traces with the keys of its query.
        let is_query = !matches!(wanted, Wanted::Every)
            && read.selects_by_keys(None, &|_| Some(true)) == Some(true);
        let work_max = if is_query { usize::MAX } else { TRACE_SEARCH_WORK_MAX };
        // Only sealed removals are reclaimed.
        for kind in RemovalKind::ALL.into_iter().filter(|kind| watch.since(*kind) < end) {
            let since = watch.since(kind);
            for run in sealed.trace_runs.iter().filter(is_new) {
                let mut search = TraceSearch {
                    reader: self,
                    watch,
                    read,
                    only_stream,
                    run,
                    kind,
                    since,
                    work: 0,
                    work_max,
                };
                let is_complete = match search.search(wanted, prefix) {
                    // The events of the read are intact.
                    Err(error) if error.damaged_file().is_some() => false,
                    searched => searched.map(|()| search.pass())?,
                };
                if !is_complete {
                    watch.note(*positions.start(), false);
                }
            }
        }
        if covers_rest {
            watch.state.lock().searched = sealed.trace_runs.iter().map(Arc::downgrade).collect();
        }
        self.find_untraced(watch, read, &sealed, prefix)
    }

    /// Notes a doubt if the range lacks events without a trace, and a stream of the read has removed events.
    fn find_untraced(
        &self,
        watch: &LossWatch,
        read: &AllRead<'_>,
        sealed: &Sealed,
        prefix: &str,
    ) -> Result<(), ReadError> {
        let (untraced, (first, last)) = (sealed.untraced(), read.positions().into_inner());
        let first = first.max(untraced.start);
        if first >= untraced.end || first > last || watch.has_loss() {
            return Ok(());
        }
        let since_us = *watch.times.start();
        if since_us > 0 && self.first_position_at(since_us)? > untraced.end {
            return Ok(());
        }
        let has_removal = self.survey_until(sealed_end(sealed)).is_none_or(|survey| {
            RemovalKind::ALL.into_iter().any(|kind| {
                survey.has_removal(kind, prefix, read.include_system, first.max(watch.since(kind)))
            })
        });
        if has_removal {
            watch.note(first, false);
        }
        Ok(())
    }
}

impl Ranges {
    /// Contains all reclaimed events with one of these types.
    pub fn of_reclaimed(sealed: &Sealed, types: &[String]) -> Result<Self, ReadError> {
        let mut ranges = Self::of(sealed.untraced());
        for (kind, name) in types.iter().flat_map(|name| RemovalKind::ALL.map(|kind| (kind, name)))
        {
            let prefix = traces::key_prefix(kind, keys::Posting::Type, name);
            for run in &sealed.trace_runs {
                visit_traces(run, &prefix, |key, Trace { positions: [first, last], .. }| {
                    if !key[prefix.len()..].starts_with(&traces::deleted_life(true)) {
                        ranges.add(first..last + 1);
                    }
                    Ok(true)
                })?;
            }
        }
        Ok(ranges)
    }
}

impl TraceSearch<'_> {
    fn search(&mut self, wanted: Wanted<'_>, prefix: &str) -> Result<(), ReadError> {
        if self.watch.has_loss()
            || !self.get(&traces::all_key(self.kind))?.is_some_and(|all| self.overlaps(all))
        {
            return Ok(());
        }
        let mut streams = traces::stream_prefix(self.kind, prefix);
        streams.extend(self.only_stream.map(|_| 0));
        if !prefix.is_empty()
            && self.run.seek(&streams)?.is_none_or(|it| !it.0.starts_with(&streams))
        {
            return Ok(());
        }
        match wanted {
            Wanted::Every => self.search_streams(&streams),
            Wanted::Postings(keys) => {
                keys.iter().try_for_each(|key| self.search_keys(&[*key], &[]))
            }
            Wanted::Items(items) => items.iter().try_for_each(|item| {
                let tags: Vec<_> = item.tags.iter().map(|tag| Posting::Tag(tag)).collect();
                let mut types = item.types.iter().map(|name| Posting::Type(name));
                match (tags.len(), types.len()) {
                    (0, 0) => self.search_streams(&streams),
                    (0, _) => types.try_for_each(|key| self.search_keys(&[key], &[])),
                    _ => self.search_keys(&tags, &item.types),
                }
            }),
        }
    }

    fn search_streams(&mut self, prefix: &[u8]) -> Result<(), ReadError> {
        let name_start = traces::stream_prefix(self.kind, "").len();
        visit_traces(self.run, prefix, |key, trace| {
            if !self.overlaps(trace) {
                return Ok(self.pass());
            }
            let life = traces::decode_life(&key[name_start..]).ok_or_else(|| invalid(self.run))?;
            self.judge(Some(life), trace, &[], &|_| None)?;
            Ok(self.pass() && !self.watch.has_loss())
        })
    }

    /// Searches the events that have all keys, and one of the types if there are any.
    fn search_keys(&mut self, keys: &[Posting<'_>], types: &[String]) -> Result<(), ReadError> {
        let mut prefixes = Vec::with_capacity(keys.len());
        for (posting, text) in keys.iter().filter_map(|key| key.in_run()) {
            let prefix = traces::key_prefix(self.kind, posting, text);
            if !self.run.may_contain(&prefix)? {
                return Ok(());
            }
            let end = [prefix.as_slice(), &[u8::MAX; 2]].concat();
            prefixes.push((self.run.bytes_between(&prefix, &end)?, prefix));
        }
        prefixes.sort_unstable();
        let Some(((_, rarest), rest)) = prefixes.split_first() else { return Ok(()) };
        visit_traces(self.run, rarest, |key, trace| {
            let suffix = &key[rarest.len()..];
            let (life, hashes) = suffix.split_first_chunk().ok_or_else(|| invalid(self.run))?;
            let has_type = |name: &str| hashes.starts_with(&traces::type_hash(name));
            if !self.overlaps(trace) || !(types.is_empty() || types.iter().any(|it| has_type(it))) {
                return Ok(self.pass());
            }
            self.work += TRACE_LOOK_UP_WORK * prefixes.len();
            let mut others = Vec::with_capacity(rest.len());
            for (_, prefix) in rest {
                let [first, last] = trace.positions;
                match self.get(&[prefix, suffix].concat())? {
                    Some(other) if overlaps(other.positions, &(first..=last)) => others.push(other),
                    _ => return Ok(self.pass()),
                }
            }
            let has_key = |key: Posting<'_>| match key {
                Posting::Type(name) => Some(has_type(name)),
                _ => keys.contains(&key).then_some(true),
            };
            if self.kind == RemovalKind::Truncated {
                let name = self.run.get(&traces::life_key(*life))?.unwrap_or_default();
                let life = traces::decode_life(&name).ok_or_else(|| invalid(self.run))?;
                self.judge(Some(life), trace, &others, &has_key)?;
            } else if self.read.include_system || *life == traces::deleted_life(false) {
                self.judge(None, trace, &others, &has_key)?;
            }
            Ok(self.pass() && !self.watch.has_loss())
        })
    }

    /// Notes a trace that overlaps the range. `life`: the stream and the first version, if they are known. `others`:
    /// the traces of the further keys that a selected event has.
    fn judge(
        &mut self,
        life: Option<(&str, u64)>,
        trace: Trace,
        others: &[Trace],
        has_key: &HasKey<'_>,
    ) -> Result<(), ReadError> {
        let selects = self.read.selects_by_keys(life.map(|(stream_id, _)| stream_id), has_key);
        if selects == Some(false) {
            return Ok(());
        }
        if let Some((stream_id, life_start)) = life {
            if is_system_stream(stream_id) && !self.read.include_system {
                return Ok(());
            }
            self.work += TRACE_HEAD_WORK;
            let Some(head) = self.reader.stored_head(stream_id)? else { return Ok(()) };
            if life_start < self.reader.first_missing_version(self.watch, stream_id, &head)? {
                return Ok(());
            }
        }
        // Only the first and the last event are known to exist.
        let in_range = [0, 1].map(|end| {
            self.read.positions().contains(&trace.positions[end])
                && others.iter().all(|other| other.positions.contains(&trace.positions[end]))
                && trace.epochs_us.map_or(self.watch.times == (0..=u64::MAX), |epochs_us| {
                    self.watch.times.contains(&epochs_us[end])
                })
        });
        // The events of several streams were deleted at different times, each after its own position.
        let is_recent =
            |position| life.is_some() || in_range == [true; 2] || self.since <= position + 1;
        let ends = trace.positions.into_iter().zip(in_range);
        let certain =
            ends.filter(|_| selects.is_some()).find(|(at, is_in)| *is_in && is_recent(*at));
        let nearest = trace.positions[0].max(*self.read.positions().start());
        self.watch.note(certain.map_or(nearest, |(position, _)| position), certain.is_some());
        Ok(())
    }

    fn overlaps(&self, trace: Trace) -> bool {
        trace.removed_at >= self.since
            && overlaps(trace.positions, &self.read.positions())
            && trace.epochs_us.is_none_or(|epochs_us| overlaps(epochs_us, &self.watch.times))
    }

    /// Counts a trace, and returns whether the search may continue.
    const fn pass(&mut self) -> bool {
        self.work += 1;
        self.work < self.work_max
    }

    fn get(&self, key: &[u8]) -> Result<Option<Trace>, ReadError> {
        let value = self.run.get(key)?;
        value.map(|value| Trace::decode(&value).ok_or_else(|| invalid(self.run))).transpose()
    }
}

const fn overlaps([first, last]: [u64; 2], range: &RangeInclusive<u64>) -> bool {
    first <= *range.end() && last >= *range.start()
}

/// Visits the traces whose keys have a prefix, while `visit` returns true.
fn visit_traces(
    run: &RunReader,
    prefix: &[u8],
    mut visit: impl FnMut(&[u8], Trace) -> Result<bool, ReadError>,
) -> Result<(), ReadError> {
    let mut visited = Ok(true);
    run.visit_from(prefix, &mut |key, value| {
        if !key.starts_with(prefix) {
            return ControlFlow::Break(());
        }
        visited = Trace::decode(value).ok_or_else(|| invalid(run)).and_then(|it| visit(key, it));
        if matches!(visited, Ok(true)) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    visited.map(drop)
}

fn invalid(run: &RunReader) -> ReadError {
    invalid_entry(run, "trace").into()
}
