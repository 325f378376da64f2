//! Chooses which events of one stream are removed: always the oldest ones, up to a version. Does not read the store.

use std::sync::Arc;

/// The events that are to be removed from each stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Removal {
    /// The events below all given bounds, except the newest ones.
    Below {
        /// In microseconds since 1970 UTC.
        time_us: Option<u64>,
        version: Option<u64>,
        /// Number of newest events that remain in any case.
        keep: u64,
    },
    /// The events that are too old, and those that are too many.
    Expired {
        /// Events stored before this time are too old. In microseconds since 1970 UTC.
        time_us: Option<u64>,
        /// Only this number of the newest events remains.
        events_max: Option<u64>,
    },
}

/// The readable versions of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Versions {
    pub first: u64,
    /// The version of the next event.
    pub next: u64,
}

/// Why events remain although they are to be removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kept {
    /// No usable snapshot includes them.
    NoSnapshot,
    /// Clients may still retry their appends.
    Recent,
    /// This subscription has still to deliver one of them.
    Subscription(Arc<str>),
    /// The stream has changed since its cut was chosen.
    Changed,
}

/// The events to remove from a stream: all below a version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cut {
    /// The first version that remains.
    pub before: u64,
    /// Why not more events are removed; `None`: all requested ones are.
    pub kept: Option<Kept>,
}

impl Removal {
    /// The time that must be converted to a version of the stream.
    pub const fn time_us(&self) -> Option<u64> {
        match self {
            Self::Below { time_us, .. } | Self::Expired { time_us, .. } => *time_us,
        }
    }

    /// The cut without regard to snapshots and subscriptions. `at_time`: the first version that is not older than
    /// [`Self::time_us`].
    pub fn cut(&self, stream: Versions, at_time: Option<u64>) -> Cut {
        let newest = |events: u64| stream.next.saturating_sub(events);
        let before = match self {
            Self::Below { version, keep, .. } => {
                let bounds = [at_time, *version].into_iter().flatten();
                bounds.chain([newest(*keep)]).min().unwrap_or_default()
            }
            Self::Expired { events_max, .. } => {
                at_time.max(events_max.map(newest)).unwrap_or_default()
            }
        };
        Cut { before: before.clamp(stream.first, stream.next), kept: None }
    }
}

impl Cut {
    /// Number of events that are removed.
    pub const fn events(&self, stream: Versions) -> u64 {
        self.before - stream.first
    }

    /// Keeps the events that no snapshot includes. `latest`: the version of the latest snapshot.
    pub fn keep_without_snapshot(&mut self, stream: Versions, latest: Option<u64>) {
        self.keep_from(stream, latest.map_or(0, |version| version + 1), Kept::NoSnapshot);
    }

    /// Keeps the events from a version on.
    pub fn keep_from(&mut self, stream: Versions, version: u64, why: Kept) {
        let before = version.max(stream.first);
        if before < self.before {
            *self = Self { before, kept: Some(why) };
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// An event of the model, with everything that decides about it.
    #[derive(Debug, Clone, Copy)]
    struct Event {
        time_us: u64,
        is_needed: bool,
    }

    fn event() -> impl Strategy<Value = Event> {
        // The times are differences at first.
        (0_u64..3, prop::bool::weighted(0.05))
            .prop_map(|(time_us, is_needed)| Event { time_us, is_needed })
    }

    fn removal() -> impl Strategy<Value = Removal> {
        let bound = || prop::option::of(0_u64..60);
        prop_oneof![
            (bound(), bound(), 0_u64..8).prop_map(|(time_us, version, keep)| Removal::Below {
                time_us,
                version,
                keep
            }),
            (bound(), bound())
                .prop_map(|(time_us, events_max)| Removal::Expired { time_us, events_max }),
        ]
    }

    /// Whether the event with this version is to be removed, judged on its own.
    fn is_requested(removal: &Removal, stream: Versions, version: u64, event: Event) -> bool {
        let newer = stream.next - 1 - version;
        match removal {
            Removal::Below { time_us, version: before, keep } => {
                time_us.is_none_or(|time_us| event.time_us < time_us)
                    && before.is_none_or(|before| version < before)
                    && newer >= *keep
            }
            Removal::Expired { time_us, events_max } => {
                time_us.is_some_and(|time_us| event.time_us < time_us)
                    || events_max.is_some_and(|events_max| newer >= events_max)
            }
        }
    }

    proptest! {
        #[test]
        fn cut_removes_the_longest_allowed_beginning(
            first in 0_u64..20,
            mut events in prop::collection::vec(event(), 0..30),
            removal in removal(),
            latest in prop::option::of(0_u64..50),
            needs_snapshot in any::<bool>(),
        ) {
            let mut time_us = 0;
            for event in &mut events {
                time_us += event.time_us;
                event.time_us = time_us;
            }
            let stream = Versions { first, next: first + events.len() as u64 };
            let versions = || (first..).zip(&events);
            let first_where = |is_found: &dyn Fn(&Event) -> bool| {
                let found = versions().find(|&(_, event)| is_found(event));
                found.map_or(stream.next, |(version, _)| version)
            };
            let at_time = removal.time_us().map(|time_us| first_where(&|it| it.time_us >= time_us));
            let mut cut = removal.cut(stream, at_time);
            prop_assert!(cut.kept.is_none());
            let requested = cut.before;
            if needs_snapshot {
                cut.keep_without_snapshot(stream, latest);
            }
            let mail = Kept::Subscription("mail".into());
            cut.keep_from(stream, first_where(&|it| it.is_needed), mail);

            let is_included = |version| !needs_snapshot || latest.is_some_and(|at| version <= at);
            let removed = versions().take_while(|(version, event)| {
                is_requested(&removal, stream, *version, **event)
                    && is_included(*version)
                    && !event.is_needed
            });
            prop_assert_eq!(cut.events(stream), removed.count() as u64);
            prop_assert_eq!(cut.kept.is_some(), cut.before < requested);
        }
    }

    #[test]
    fn lower_bound_wins_and_newest_events_remain() {
        let stream = Versions { first: 10, next: 100 };
        let below = |version, keep| Removal::Below { time_us: Some(1), version, keep };
        for (removal, at_time, before) in [
            (below(Some(30), 0), 50, 30),
            (below(Some(70), 0), 50, 50),
            (below(None, 0), 100, 100),
            (below(None, 20), 100, 80),
            (below(Some(5), 0), 50, 10),
            (below(None, 1_000), 100, 10),
            (Removal::Expired { time_us: Some(1), events_max: Some(20) }, 50, 80),
            (Removal::Expired { time_us: Some(1), events_max: Some(70) }, 50, 50),
            (Removal::Expired { time_us: Some(1), events_max: None }, 50, 50),
        ] {
            assert_eq!(
                removal.cut(stream, Some(at_time)),
                Cut { before, kept: None },
                "{removal:?}"
            );
        }
    }

    #[test]
    fn reason_is_that_of_the_lowest_limit() {
        let stream = Versions { first: 10, next: 100 };
        let mut cut = Cut { before: 90, kept: None };
        cut.keep_without_snapshot(stream, Some(89));
        assert_eq!(cut.kept, None);
        cut.keep_without_snapshot(stream, Some(49));
        assert_eq!(cut, Cut { before: 50, kept: Some(Kept::NoSnapshot) });
        let mail = || Kept::Subscription("mail".into());
        cut.keep_from(stream, 60, mail());
        assert_eq!(cut.kept, Some(Kept::NoSnapshot));
        cut.keep_from(stream, 3, mail());
        assert_eq!(cut, Cut { before: 10, kept: Some(mail()) });
    }
}
