//! `reckon-connect postgres`. The writer and the eraser each have a connection, and take turns by a lock in the database.

mod activity;
mod budget;
mod checkpoint;
mod clearing;
mod database;
mod effects;
mod encoder;
mod eraser;
mod errors;
mod jsonb;
mod lock;
mod prefetch;
mod rebuild;
mod rows;
mod scripts;
mod setup;
mod state;
mod statistics;
mod supervisor;
mod tls;
mod url;
mod watchdog;
mod writer;

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::convert::Infallible;
use std::time::Duration;

use prometheus::Registry;
use reckon_api::Client;
use reckon_program::probe::Probe;
use reckon_program::process::termination_signal;
use tokio::sync::Notify;

pub use self::database::{Access, Database};
use self::eraser::Eraser;
use self::prefetch::Prefetcher;
use self::rebuild::Rebuilder;
use self::setup::SetupSource;
pub use self::url::Target;
use self::watchdog::Observations;
use self::writer::{Until, Writer};
use crate::limits::{REPORT_INTERVAL, UNSEEN_TIME_FIRST};
use crate::notices::Notices;
use crate::options::{PostgresOptions, ProcessOptions, StoreOptions};
use crate::problem::{Cause, Problem};
use crate::status::Status;

/// What the parts of a sink share.
#[derive(Debug)]
struct Sink<'a> {
    options: &'a PostgresOptions,
    store: Client,
    status: Status,
    notices: Notices,
    setup: SetupSource<'a>,
    /// `--rebuild` has yet to succeed.
    wants_rebuild: Cell<bool>,
    /// The transactions of all sinks of the schema at the last examination, by process id.
    holders: RefCell<HashMap<i32, Observations>>,
    prefetcher: Prefetcher,
    /// Time for statements whose session the watchdog cannot examine.
    unseen_max: Cell<Duration>,
    /// The eraser or a rebuild has ended the transaction of the writer.
    is_preempted: Cell<bool>,
    /// The checkpoint of the eraser up to which the rows show all erasures. The statistics may be older.
    cleared: RefCell<String>,
    failed_erasure: Notify,
    running_rebuild: Notify,
    outdated_statistics: Notify,
    /// Why the last retry of erasures has had no connection.
    retry_problem: RefCell<Option<Problem>>,
}

impl Sink<'_> {
    async fn connect(&self) -> Result<Database, Problem> {
        Database::connect(self.options).await.inspect_err(|_| self.prefetcher.give_way())
    }

    async fn keep_running(&self) -> Result<(), Problem> {
        tokio::select! {
            written = Writer::new(self, Until::Stopped).run() => written,
            never = self.assist_writer() => match never {},
            never = Rebuilder::new(self).run() => match never {},
        }
    }

    async fn catch_up(&self) -> Result<(), Problem> {
        let writing = async {
            // The rebuild comes first, because the old triggers may refuse the next event.
            let mut rebuilder = Rebuilder::new(self);
            tokio::select! {
                biased;
                rebuilt = rebuilder.run_requested() => rebuilt?,
                written = Writer::new(self, Until::Stopped).run() => written?,
            }
            Writer::new(self, Until::CaughtUp).run().await
        };
        let written = tokio::select! {
            written = Box::pin(writing) => written,
            never = self.assist_writer() => match never {},
        };
        written.and(Box::pin(eraser::finish(self)).await)
    }

    async fn assist_writer(&self) -> Infallible {
        tokio::select! {
            never = Box::pin(Eraser::new(self).run()) => never,
            never = Box::pin(self.prefetcher.run(self.options)) => never,
            never = Box::pin(eraser::keep_retrying(self)) => never,
            never = Box::pin(statistics::keep_refreshing(self)) => never,
        }
    }
}

pub(crate) async fn run(
    options: &PostgresOptions,
    store: &StoreOptions,
    process: &ProcessOptions,
) -> Result<(), Problem> {
    let terminated = termination_signal().expect("the runtime handles signals");
    if options.url_file.is_none() {
        // A variable cannot change, so a retry would not help.
        Target::load(options)?;
    }
    let registry = Registry::new();
    let notices = Notices::new(&registry).expect("the name of the metric is valid and unique");
    let status = Status::new(&registry, notices.clone())
        .expect("the names of the metrics are valid and unique");
    let probe = process.probe_listen.map(|address| {
        Probe::start(address, registry).map_err(|error| {
            Cause::InvalidSetting.with(format!("--probe-listen {address}: {error}"))
        })
    });
    let _probe = probe.transpose()?;
    let sink = Sink {
        options,
        store: store.client()?,
        status,
        notices,
        setup: SetupSource::new(options.setup.as_deref())?,
        wants_rebuild: Cell::new(options.rebuild),
        holders: RefCell::default(),
        prefetcher: Prefetcher::default(),
        unseen_max: Cell::new(UNSEEN_TIME_FIRST),
        is_preempted: Cell::new(false),
        cleared: RefCell::default(),
        failed_erasure: Notify::new(),
        running_rebuild: Notify::new(),
        outdated_statistics: Notify::new(),
        retry_problem: RefCell::default(),
    };
    tracing::info!(subscription = options.subscription, schema = options.schema, "starting");
    let working = async {
        if options.until_caught_up {
            Box::pin(sink.catch_up()).await
        } else {
            Box::pin(sink.keep_running()).await
        }
    };
    let ended = tokio::select! {
        () = terminated => if options.until_caught_up {
            Err(Cause::Interrupted.with("a signal has ended the sink before it caught up; the same command continues"))
        } else {
            Ok(())
        },
        ended = working => ended,
        refusal = sink.status.keep_reporting(&sink.store, &options.subscription) => Err(refusal),
    };
    // The next start acknowledges the same.
    let _ = tokio::time::timeout(
        REPORT_INTERVAL,
        sink.status.report(&sink.store, &options.subscription),
    )
    .await;
    ended
}
