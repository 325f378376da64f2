//! Warns of events that the table lacks or has in another form. The sink continues after each.

use std::collections::HashMap;
use std::fmt::Display;
use std::sync::{Arc, Mutex};

use prometheus::{IntCounterVec, Opts, Registry};
use reckon_api::v1::{ChangeBatch, change_item::Kind};
use tokio::time::Instant;

use crate::limits::NOTICE_INTERVAL;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Notice {
    Incomplete,
    Doubt,
    SelectorFailed,
    UpcastFailed,
    JsonRepaired,
    JsonRefused,
    SharedSubscription,
}

#[derive(Debug, Clone)]
pub struct Notices {
    logged: Arc<Mutex<HashMap<Notice, Instant>>>,
    counters: IntCounterVec,
}

impl Notices {
    pub fn new(registry: &Registry) -> prometheus::Result<Self> {
        let options = Opts::new(
            "reckon_sink_notices_total",
            "Notices of missing or altered events, by kind.",
        );
        let counters = IntCounterVec::new(options, &["kind"])?;
        registry.register(Box::new(counters.clone()))?;
        Ok(Self { logged: Arc::default(), counters })
    }

    pub fn examine(&self, batch: &ChangeBatch) {
        if batch.incomplete {
            self.give(
                Notice::Incomplete,
                "the table is incomplete: selected events were removed before the sink got them",
            );
        } else if batch.doubt {
            self.give(Notice::Doubt, "the store cannot tell whether selected events were removed before the sink got them");
        }
        if let Some(failures) = &batch.filter_failures {
            self.give(Notice::SelectorFailed, format_args!(
                "the expression of the selector fails for {} events from position {}, which are not selected",
                failures.events, failures.first_position
            ));
        }
        for change in &batch.changes {
            if let Some(Kind::Event(event)) = &change.kind
                && !event.upcast_error.is_empty()
            {
                // The error can quote data.
                self.give(Notice::UpcastFailed, format_args!(
                    "cannot upcast the event of the type {} at position {}, so it has an earlier schema version; see its \
                     column upcast_error",
                    event.event_type, event.position
                ));
            }
        }
    }

    /// Counts each notice, and logs one of a kind in [`NOTICE_INTERVAL`].
    pub fn give(&self, kind: Notice, message: impl Display) {
        self.counters.with_label_values(&[format!("{kind:?}")]).inc();
        let mut logged = self.logged.lock().expect("no holder panics");
        if logged.get(&kind).is_none_or(|it| it.elapsed() >= NOTICE_INTERVAL) {
            logged.insert(kind, Instant::now());
            tracing::warn!(?kind, "{message}");
        }
    }
}
