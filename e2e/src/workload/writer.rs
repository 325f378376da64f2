//! Writers that append events one after the other, each to its own stream. A writer retries an append until it is
//! acknowledged, and only then sends the next event.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::{Context, Result, anyhow, ensure};
use reckon_api::{
    Client,
    client::{Error, Expect},
    v1::NewEvent,
};
use ring::rand::{SecureRandom, SystemRandom};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use uuid::Uuid;

use super::ledger::Ledger;

/// The pause of a writer between two appends, which limits its rate.
const PAUSE: Duration = Duration::from_millis(5);

/// Writers slow down this long after a test has last waited for their appends. The failure that the test causes next
/// meets the full rate, but a wait of a minute for Kubernetes does not use the processors that other tests need.
const FULL_RATE_FOR: Duration = Duration::from_secs(3);

/// The average time between two appends of all writers together, after they have slowed down.
const SLOW_INTERVAL: Duration = Duration::from_millis(60);

/// The type of all events that writers append.
pub const EVENT_TYPE: &str = "Written";

/// The tag of every tenth event of a writer.
pub const TENTH: &str = "tenth";

/// The number of events in a chain of causes. Each event names the one before it in its stream as its cause, except the
/// first event of a chain.
pub const CHAIN_EVENTS: u64 = 3;

/// The number of concurrent writers of [`fill`].
const FILLERS: usize = 8;

/// The size of the events of [`fill`], in bytes.
const LARGE_BYTES: usize = 256 << 10;

/// The pause before an append is retried.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Running writers. Dropping it stops them immediately.
#[derive(Debug)]
pub struct Writers {
    stop: Arc<AtomicBool>,
    tasks: JoinSet<Result<()>>,
}

impl Writers {
    /// Awaits `work` while the writers run. Fails immediately if an append of a writer is refused.
    pub async fn during<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::pin!(work);
        loop {
            tokio::select! {
                done = &mut work => return done,
                Some(outcome) = self.tasks.join_next() => outcome.context("a writer panicked")??,
            }
        }
    }

    /// Stops the writers after their current events. Fails if an append was refused.
    pub async fn finish(mut self) -> Result<()> {
        self.stop.store(true, Ordering::Relaxed);
        while let Some(outcome) = self.tasks.join_next().await {
            outcome.context("a writer panicked")??;
        }
        Ok(())
    }
}

/// Starts `count` writers, on streams whose names start with `prefix`. Each append expects the version of the append
/// before it, so that the store refuses the next append after a lost or duplicate event.
#[must_use]
pub fn start_writers(client: &Client, ledger: &Arc<Ledger>, prefix: &str, count: usize) -> Writers {
    let stop = Arc::new(AtomicBool::new(false));
    let mut tasks = JoinSet::new();
    let slow_pause = SLOW_INTERVAL * count as u32;
    for number in 0..count {
        let (client, ledger, stop) = (client.clone(), ledger.clone(), stop.clone());
        let stream = format!("{prefix}-{number}");
        tasks.spawn(async move {
            let mut expected = Expect::NoStream;
            let mut sequence = 0_u64;
            let mut cause: Option<String> = None;
            while !stop.load(Ordering::Relaxed) {
                let id = Uuid::now_v7().to_string();
                let event = NewEvent {
                    event_id: Some(id.clone()),
                    causation_id: cause.filter(|_| !sequence.is_multiple_of(CHAIN_EVENTS)),
                    event_type: EVENT_TYPE.into(),
                    tags: sequence.is_multiple_of(10).then(|| TENTH.into()).into_iter().collect(),
                    data: serde_json::to_vec(&data(sequence))?.into(),
                    data_content_type: "application/json".into(),
                    ..NewEvent::default()
                };
                let version = append(&client, &ledger, &stream, expected, event).await?;
                ensure!(version == sequence, "{stream}: event {sequence} got version {version}");
                expected = Expect::Version(version);
                cause = Some(id);
                sequence += 1;
                let is_slow = ledger.since_awaited() > Some(FULL_RATE_FOR);
                tokio::time::sleep(if is_slow { slow_pause } else { PAUSE }).await;
            }
            Ok(())
        });
    }
    Writers { stop, tasks }
}

/// The data of a writer's event. An aggregate counts the events and has the last sequence number.
fn data(sequence: u64) -> Value {
    json!({ "events": { "$sum": 1 }, "sequence": sequence })
}

/// Appends `mib` MiB of data that cannot be compressed, in events of [`LARGE_BYTES`]. Each writer has its own stream.
pub async fn fill(client: &Client, ledger: &Arc<Ledger>, mib: usize) -> Result<()> {
    let mut tasks = JoinSet::new();
    for number in 0..FILLERS {
        let (client, ledger) = (client.clone(), ledger.clone());
        let events = (mib * (1 << 20) / LARGE_BYTES).div_ceil(FILLERS);
        tasks.spawn(async move {
            let random = SystemRandom::new();
            let stream = format!("fill-{number}");
            for _ in 0..events {
                let mut data = vec![0; LARGE_BYTES];
                random.fill(&mut data).map_err(|_| anyhow!("cannot create random bytes"))?;
                let event = NewEvent {
                    event_type: EVENT_TYPE.into(),
                    data: data.into(),
                    data_content_type: "application/octet-stream".into(),
                    ..NewEvent::default()
                };
                append(&client, &ledger, &stream, Expect::Any, event).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(outcome) = tasks.join_next().await {
        outcome.context("a writer panicked")??;
    }
    Ok(())
}

/// Appends one event until the store acknowledges it, and returns its version. Sets an event id if there is none, so
/// that retries create no duplicates. Fails only with errors that a retry cannot solve.
pub async fn append(
    client: &Client,
    ledger: &Ledger,
    stream: &str,
    expected: Expect,
    mut event: NewEvent,
) -> Result<u64> {
    let id = match &event.event_id {
        Some(id) => id.parse()?,
        None => Uuid::now_v7(),
    };
    event.event_id = Some(id.to_string());
    let entry = ledger.sent(stream, id);
    loop {
        match client.append_to(stream, expected, vec![event.clone()]).await {
            Ok(answer) => {
                let version = answer.streams.first().context("the answer contains no stream")?;
                ledger.acknowledged(entry, version.last_version, answer.last_position);
                return Ok(version.last_version);
            }
            Err(error) if error.retryable() => {
                tracing::debug!("{stream}: {error}");
                ledger.failed(format!("{stream}: {error}"));
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            Err(error) => return Err(refused(stream, error)),
        }
    }
}

fn refused(stream: &str, error: Error) -> anyhow::Error {
    anyhow::Error::new(error).context(format!("an append to {stream} was refused"))
}
