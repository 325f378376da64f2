//! The closed loop of all load tools: each client sends its next append when the last one is acknowledged.

use std::num::{NonZeroU64, NonZeroUsize};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Parser;
use hdrhistogram::Histogram;
use tokio::task::JoinSet;

/// The data of each event.
pub const DATA: &[u8] = &[b'x'; 256];

const WARM_UP: Duration = Duration::from_secs(1);
const SIGNIFICANT_DIGITS: u8 = 3;

/// Appends events, and prints their rate and latency as JSON, with the fields of `reckon bench`.
#[derive(Debug, Parser)]
pub struct Load {
    /// The addresses of the store's nodes
    #[arg(required = true)]
    endpoints: Vec<String>,
    /// The number of concurrent appends
    #[arg(long, default_value = "64")]
    clients: NonZeroUsize,
    /// The number of connections that the clients share
    #[arg(long, default_value = "8")]
    connections: NonZeroUsize,
    /// The number of events in each append
    #[arg(long, default_value = "1")]
    pub per_append: NonZeroU64,
    /// The duration of the measurement, after a warm-up of one second
    #[arg(long, default_value = "3")]
    seconds: NonZeroU64,
    /// Send this many appends instead, rounded up to a multiple of the clients, without a warm-up
    #[arg(long, conflicts_with = "seconds")]
    operations: Option<NonZeroUsize>,
}

/// One client of a store.
pub trait Writer: Send + 'static {
    /// Sends one append with this many events, and waits for its acknowledgement.
    fn append(&mut self, events: u64) -> impl Future<Output = Result<()>> + Send;
}

impl Load {
    /// Runs the load and prints its report. `new_writer` gets a connection and the number of a client.
    /// The first failed append ends the load with an error.
    pub async fn run<C: Clone, W: Writer>(
        &self,
        connect: impl AsyncFn(&str) -> Result<C>,
        new_writer: impl Fn(C, usize) -> W,
    ) -> Result<()> {
        let mut connections = Vec::new();
        for endpoint in self.endpoints.iter().cycle().take(self.connections.min(self.clients).get())
        {
            let connection = connect(endpoint).await;
            connections.push(connection.with_context(|| format!("cannot connect to {endpoint}"))?);
        }
        let window = self.open_window();
        let mut clients = JoinSet::new();
        for (client, connection) in (0..self.clients.get()).zip(connections.iter().cycle()) {
            let writer = new_writer(connection.clone(), client);
            clients.spawn(measure_appends(writer, self.per_append.get(), window));
        }
        let mut latencies_us = Histogram::new(SIGNIFICANT_DIGITS)?;
        while let Some(result) = clients.join_next().await {
            latencies_us.add(result??)?;
        }
        ensure!(!latencies_us.is_empty(), "no append was acknowledged in {} s", self.seconds);
        let duration = window.end.unwrap_or_else(Instant::now) - window.start;
        let events = u128::from(latencies_us.len() * self.per_append.get());
        println!(
            r#"{{"events_per_second": {}, "latency_us": {{"p50": {}, "p99": {}}}}}"#,
            (events * 1_000_000).div_ceil(duration.as_micros()),
            latencies_us.value_at_quantile(0.5),
            latencies_us.value_at_quantile(0.99),
        );
        Ok(())
    }

    fn open_window(&self) -> Window {
        if let Some(operations) = self.operations {
            let appends_max = operations.get().div_ceil(self.clients.get());
            return Window { start: Instant::now(), end: None, appends_max };
        }
        let start = Instant::now() + WARM_UP;
        let end = start + Duration::from_secs(self.seconds.get());
        Window { start, end: Some(end), appends_max: usize::MAX }
    }
}

/// The part of a client's appends that is measured.
#[derive(Clone, Copy)]
struct Window {
    start: Instant,
    end: Option<Instant>,
    appends_max: usize,
}

/// Returns the latencies, in microseconds, of the appends that are acknowledged within the window.
async fn measure_appends(
    mut writer: impl Writer,
    events: u64,
    window: Window,
) -> Result<Histogram<u64>> {
    let mut latencies_us = Histogram::new(SIGNIFICANT_DIGITS)?;
    for _ in 0..window.appends_max {
        let sent = Instant::now();
        writer.append(events).await.context("an append failed")?;
        let acknowledged = Instant::now();
        if window.end.is_some_and(|end| acknowledged >= end) {
            break;
        }
        if acknowledged >= window.start {
            latencies_us.record((acknowledged - sent).as_micros().try_into()?)?;
        }
    }
    Ok(latencies_us)
}
