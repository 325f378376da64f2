//! `reckon-connect postgres`. The writer and the eraser each have a connection, and take turns by a lock in the database.

mod activity;
mod budget;
mod checkpoint;
mod clearing;
mod database;
mod encoder;
mod eraser;
mod errors;
mod jsonb;
mod lock;
mod prefetch;
mod rows;
mod setup;
mod tls;
mod url;
mod watchdog;
mod writer;

use std::cell::{Cell, RefCell};
use std::time::Duration;

use prometheus::Registry;
use reckon_api::Client;
use reckon_program::probe::Probe;
use reckon_program::process::termination_signal;
use tokio::sync::Notify;

use self::database::Database;
use self::eraser::Eraser;
use self::prefetch::Prefetcher;
use self::url::Target;
use self::writer::Writer;
use crate::limits::{ERASURE_RETRY_TIMEOUT, REPORT_INTERVAL, UNSEEN_TIME_FIRST};
use crate::options::{PostgresOptions, ProcessOptions, StoreOptions};
use crate::problem::{Cause, Problem};
use crate::status::Status;

/// What the writer and the eraser share.
#[derive(Debug)]
struct Sink<'a> {
    options: &'a PostgresOptions,
    store: Client,
    status: Status,
    prefetcher: Prefetcher,
    /// Time for statements whose session the watchdog cannot examine.
    unseen_max: Cell<Duration>,
    /// The eraser has ended the transaction of the writer.
    is_preempted: Cell<bool>,
    failed_erasure: Notify,
    /// Why the last retry of erasures has had no connection.
    retry_problem: RefCell<Option<Problem>>,
}

impl Sink<'_> {
    async fn connect(&self) -> Result<Database, Problem> {
        Database::connect(self.options).await.inspect_err(|_| self.prefetcher.give_way())
    }
}

pub async fn run(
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
    let status = Status::new(&registry).expect("the names of the metrics are valid and unique");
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
        prefetcher: Prefetcher::default(),
        unseen_max: Cell::new(UNSEEN_TIME_FIRST),
        is_preempted: Cell::new(false),
        failed_erasure: Notify::new(),
        retry_problem: RefCell::default(),
    };
    tracing::info!(subscription = options.subscription, schema = options.schema, "starting");
    let working = async {
        let written = tokio::select! {
            written = Writer::new(&sink).run() => written,
            never = Eraser::new(&sink).run() => match never {},
            never = sink.prefetcher.run(options) => match never {},
            never = eraser::keep_retrying(&sink) => match never {},
        };
        let mut erased = Eraser::new(&sink).catch_up().await;
        while erased.as_ref().is_err_and(|it| it.cause == Cause::ErasureIncomplete)
            && eraser::retry_failures(&sink, *ERASURE_RETRY_TIMEOUT.end()).await?
        {
            erased = Eraser::new(&sink).catch_up().await;
        }
        written.and(erased)
    };
    let ended = tokio::select! {
        () = terminated => Ok(()),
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
