//! The load of the soak: commands, deletions and erasures, and the consumer of the example's subscription.
//!
//! A writer repeats each call until it succeeds, so its record has no uncertain outcome. Any error that an application
//! may not retry ends the soak.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, bail, ensure};
use reckon_api::{
    Client,
    client::{Error, Expect, Fold, FoldError, Settlement},
    v1::{DeleteRequest, Delivery, NewEvent},
};
use reckon_e2e::{kubernetes::Endpoint, progress::Progress, wait::wait_until, workload::Arrivals};
use serde_json::json;
use tokio::{sync::watch, task::JoinSet, time::sleep};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::{
    manifests::SUBSCRIPTIONS,
    record::{Fate, Record, RecordedStream, is_recorded},
};
use crate::suite::READY_LIMIT;

/// Those with an odd number send their commands through the sidecar.
const WRITERS: usize = 4;

/// The pause after each call. It leaves a small machine enough time for two stores and their cluster.
const PAUSE: Duration = Duration::from_millis(100);

/// The events of an order. The setup of the read model knows the first and the last type.
const ORDER: [&str; 5] = ["OrderPlaced", "ItemAdded", "ItemAdded", "ItemAdded", "OrderPaid"];

/// The fates of consecutive orders.
const FATES: [Fate; 5] = [Fate::Kept, Fate::Deleted, Fate::Kept, Fate::Erased, Fate::Kept];

const CLICKS_PER_ORDER: usize = 2;

/// The clients of the store that serves.
pub struct Clients {
    /// With all rights.
    pub direct: Client,
    /// With the rights of the application.
    pub through_sidecar: Client,
    pub _endpoints: [Endpoint; 2],
}

/// The running writers and the consumer.
pub struct Writers {
    clients: watch::Sender<Arc<Clients>>,
    activity: Activity,
    arrivals: Arc<Arrivals>,
    stop: CancellationToken,
    writing: JoinSet<Result<Record>>,
    consuming: JoinSet<Result<()>>,
}

/// What the writers have done so far. Cheap to clone.
#[derive(Clone, Default)]
pub struct Activity {
    orders: Arc<[AtomicU64; WRITERS]>,
    /// Of each kind of call, since it was last displayed.
    longest_calls: Arc<Mutex<BTreeMap<&'static str, Duration>>>,
}

struct Writer {
    number: usize,
    clients: watch::Receiver<Arc<Clients>>,
    activity: Activity,
}

impl Writers {
    pub fn start(clients: Clients) -> Self {
        let mut writers = Self {
            clients: watch::Sender::new(Arc::new(clients)),
            activity: Activity::default(),
            arrivals: Arc::default(),
            stop: CancellationToken::new(),
            writing: JoinSet::new(),
            consuming: JoinSet::new(),
        };
        for number in 0..WRITERS {
            let clients = writers.clients.subscribe();
            let writer = Writer { number, clients, activity: writers.activity() };
            writers.writing.spawn(writer.run(writers.stop.clone()));
        }
        writers.consuming.spawn(consume(writers.clients.subscribe(), writers.arrivals.clone()));
        writers
    }

    pub fn activity(&self) -> Activity {
        self.activity.clone()
    }

    /// Gives the address of another store to the writers and the consumer.
    pub fn switch_to(&self, clients: Clients) {
        self.clients.send_replace(Arc::new(clients));
    }

    /// Runs `work`, but fails as soon as a writer or the consumer does.
    pub async fn during<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            outcome = work => return outcome,
            Some(ended) = self.writing.join_next() => drop(ended?.context("a writer has failed")?),
            Some(ended) = self.consuming.join_next() => ended?.context("the consumer has failed")?,
        }
        bail!("the load has ended early")
    }

    /// Stops the writers, and checks that the consumer gets each of their events.
    pub async fn finish(mut self, progress: Progress) -> Result<Record> {
        self.stop.cancel();
        let mut record = Record::default();
        while let Some(ended) = self.writing.join_next().await {
            record.merge(ended??);
        }
        let appended = record.appended();
        let arrivals = self.arrivals.clone();
        let delivering = wait_until("the consumer has all events", READY_LIMIT, || async {
            let delivered = arrivals.check(&appended)?;
            ensure!(delivered.missing == 0, "{delivered:?}");
            Ok(Some(delivered))
        });
        let delivered = self.during(delivering).await?;
        progress.print(format_args!(
            "{} appends, {} deletions, {} erasures; {delivered:?}",
            appended.len(),
            record.count(Fate::Deleted),
            record.count(Fate::Erased)
        ));
        Ok(record)
    }
}

impl Activity {
    /// Waits until each writer has completed its current order.
    pub async fn wait_for_all(&self) -> Result<()> {
        let before = self.orders();
        wait_until("each writer has completed an order", READY_LIMIT, || async {
            Ok(self.orders().iter().zip(before).all(|(now, before)| *now > before).then_some(()))
        })
        .await
    }

    fn record_call(&self, kind: &'static str, took: Duration) {
        let mut calls = self.longest_calls.lock().expect("no holder panics");
        calls.entry(kind).and_modify(|longest| *longest = took.max(*longest)).or_insert(took);
    }

    fn orders(&self) -> [u64; WRITERS] {
        self.orders.each_ref().map(|orders| orders.load(Ordering::Relaxed))
    }
}

impl fmt::Display for Activity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let orders: u64 = self.orders().iter().sum();
        let longest = std::mem::take(&mut *self.longest_calls.lock().expect("no holder panics"));
        write!(formatter, "{orders} orders; longest calls: {longest:.1?}")
    }
}

impl Writer {
    async fn run(self, stop: CancellationToken) -> Result<Record> {
        let mut record = Record::default();
        let clicks_name = format!("clicks-{}", self.number);
        let mut clicks = RecordedStream { events: Vec::new(), fate: Fate::Limited };
        for fate in FATES.into_iter().cycle().take_while(|_| !stop.is_cancelled()) {
            let name = format!("orders-{}", Uuid::new_v4());
            let order = self.write_order(&name, fate).await.with_context(|| name.clone())?;
            record.insert(name, order);
            for _ in 0..CLICKS_PER_ORDER {
                self.append(&clicks_name, &mut clicks, "Clicked").await?;
            }
            self.activity.orders[self.number].fetch_add(1, Ordering::Relaxed);
        }
        record.insert(clicks_name, clicks);
        Ok(record)
    }

    async fn write_order(&self, name: &str, fate: Fate) -> Result<RecordedStream> {
        let mut order = RecordedStream { events: Vec::new(), fate };
        for event_type in ORDER {
            self.check_state(name, &order).await?;
            self.append(name, &mut order, event_type).await?;
        }
        if fate == Fate::Deleted {
            let expectation = Some(Expect::Version(ORDER.len() as u64 - 1).to_message());
            let request = &DeleteRequest { stream_id: name.to_owned(), expectation };
            self.retry(
                "deletion",
                |it| async move { Ok(it.direct.delete(request.clone()).await?) },
            )
            .await?;
        } else if fate == Fate::Erased {
            self.retry("erasure", |it| async move { Ok(it.direct.erase_stream(name).await?) })
                .await?;
        }
        Ok(order)
    }

    /// The first half of a command. The state must have each acknowledged event.
    async fn check_state(&self, name: &str, stream: &RecordedStream) -> Result<()> {
        let ids = &Fold::new(Vec::<String>::new, |ids, event| {
            ids.push(event.event_id.clone());
            Ok(())
        });
        let folded = self.retry("read", |clients| async move {
            self.client(&clients).fold(name, ids).await.map_err(|error| match error {
                FoldError::Call(error) => error.into(),
                other => anyhow!(other),
            })
        });
        let found = folded.await?.state;
        let expected: Vec<_> = stream.events.iter().map(NewEvent::event_id).collect();
        ensure!(found == expected, "a command has read {found:?}, expected {expected:?}");
        Ok(())
    }

    async fn append(
        &self,
        name: &str,
        stream: &mut RecordedStream,
        event_type: &str,
    ) -> Result<()> {
        let version = stream.events.len() as u64;
        let data = json!({ "customer": Uuid::new_v4().to_string(), "total": version });
        let mut event = NewEvent::json(event_type, &data)?;
        event.event_id = Some(Uuid::new_v4().to_string());
        let expect = version.checked_sub(1).map_or(Expect::NoStream, Expect::Version);
        let sent = &event;
        let answer = self.retry("append", |clients| async move {
            Ok(self.client(&clients).append_to(name, expect, vec![sent.clone()]).await?)
        });
        let stored = answer.await?.streams[0].last_version;
        ensure!(stored == version, "{name}: got version {stored}, expected {version}");
        stream.events.push(event);
        Ok(())
    }

    fn client<'a>(&self, clients: &'a Clients) -> &'a Client {
        if self.number.is_multiple_of(2) { &clients.direct } else { &clients.through_sidecar }
    }

    async fn retry<T, F>(&self, kind: &'static str, call: impl Fn(Arc<Clients>) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let begun = Instant::now();
        loop {
            let clients = self.clients.borrow().clone();
            let outcome = call(clients).await;
            let took = begun.elapsed();
            sleep(PAUSE).await;
            let error = outcome.as_ref().err().and_then(anyhow::Error::downcast_ref);
            if !error.is_some_and(Error::retryable) || took > READY_LIMIT {
                self.activity.record_call(kind, took);
                return outcome;
            }
        }
    }
}

/// Returns only if the consumer fails.
async fn consume(
    mut clients: watch::Receiver<Arc<Clients>>,
    arrivals: Arc<Arrivals>,
) -> Result<()> {
    let acknowledge = move |delivery: Delivery| {
        let event = delivery.event.unwrap_or_default();
        if is_recorded(&event.stream_id) {
            arrivals.record(event.event_id);
        }
        std::future::ready(Settlement::Ack)
    };
    loop {
        let consumer = clients.borrow_and_update().direct.consumer(SUBSCRIPTIONS[0]);
        tokio::select! {
            ended = consumer.run(acknowledge.clone(), std::future::pending()) => return Ok(ended?),
            changed = clients.changed() => changed?,
        }
    }
}
