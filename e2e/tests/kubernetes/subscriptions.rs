//! Tests the resource `Subscription`: deliveries to a sink during failures and upgrades, changes and deletion of a
//! subscription, and a subscription without a store.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use futures::TryStreamExt;
use http::Request;
use kube::ResourceExt;
use reckon_api::{
    Client,
    client::Expect,
    v1::{
        ExistsSubscriptionRequest, GetSubscriptionRequest, ListParkedRequest, NewEvent,
        SubscriptionDefinition, SubscriptionHealth, SubscriptionHealthRequest, SubscriptionRef,
        UpdateSubscriptionRequest,
    },
};
use reckon_e2e::{
    images::next_version,
    kubernetes::condition,
    wait::wait_until,
    workload::{Arrivals, Ledger, append, check, is_user_event, read_everything, start_writers},
};
use serde::Deserialize;
use serde_json::Value;

use crate::{
    failures::{leader, report_append_gap, wait_for_appends, wait_for_new_leader},
    maintenance::pod_uids,
    operations::{patch_store, ready_reason},
    suite::{Fixture, READY_LIMIT, SOON, manifest},
};

/// The number of streams with concurrent writers.
const STREAMS: usize = 16;

/// The number of acknowledged appends to wait for between two steps.
const APPENDS: u64 = 300;

/// The type of events that the receiver always refuses.
const REFUSED_TYPE: &str = "Refused";

/// The number of events of this type. All of them must be parked.
const REFUSED: u64 = 5;

/// The number of pods that deliver events to the sink.
const SINK_PODS: u64 = 2;

/// Timeout for the deletion of a subscription, which needs a request to the store.
const DELETION_LIMIT: &str = "--timeout=60s";

/// Limit for a delayed sink to process all events.
const DELIVERY_LIMIT: Duration = Duration::from_mins(3);

pub async fn sink_receives_all_events_despite_failures(fixture: Arc<Fixture>) -> Result<()> {
    let receiver = Receiver::start(&fixture).await?;
    fixture.apply_store("orders", 3)?;
    // Accepted events follow refused ones in one stream. The outages of the receiver must use up no retries.
    let sink = format!(
        "  poolSize: {SINK_PODS}
  holdKey: false
  sink:
    replicas: {SINK_PODS}
    service:
      name: receiver
      path: /events
"
    );
    fixture.kubernetes.apply(&fixture.namespace, &subscription("billing", "orders", &sink))?;
    fixture.wait_ready("orders").await?;
    fixture.kubernetes.wait_subscribed(&fixture.namespace, "billing", READY_LIMIT).await?;
    let (client, _endpoint) = fixture.client("orders").await?;

    let ledger = Arc::new(Ledger::default());
    let mut writers = start_writers(&client, &ledger, "writer", STREAMS);
    let failures = cause_failures(&fixture, &receiver, &client, &ledger);
    tokio::select! {
        outcome = writers.during(failures) => outcome?,
        error = watch_status(&fixture) => return Err(error),
    }
    writers.finish().await?;
    let settled = wait_until(
        "the status reports that the sink has processed all events",
        DELIVERY_LIMIT,
        || async {
            let shown = fixture.kubernetes.subscription(&fixture.namespace, "billing").await?;
            let status = &shown["status"];
            ensure!(
                ["lagEvents", "inFlight", "dropped"].iter().all(|field| status[field] == 0)
                    && status["parked"] == REFUSED
                    && status["consumers"] == SINK_PODS
                    && status["mode"] == "Live"
                    && ["Ready", "Registered", "SinkReady", "Delivering"]
                        .iter()
                        .all(|type_| condition(&shown, type_) == Some("True")),
                "its status is {status}"
            );
            Ok(Some(()))
        },
    );
    tokio::select! {
        settled = settled => settled?,
        error = watch_status(&fixture) => return Err(error),
    }

    // Compare the status with the answers of the store.
    let health = health(&client).await?;
    ensure!(health.lag_events == 0 && health.parked == REFUSED, "{health:?}");
    let request =
        ListParkedRequest { subscription: Some("billing".into()), ..ListParkedRequest::default() };
    let parked: Vec<_> = client.list_parked(request).try_collect().await?;
    ensure!(
        parked.len() as u64 == REFUSED
            && parked.iter().all(|event| {
                event.event_type == REFUSED_TYPE && event.reason.contains("refused on purpose")
            }),
        "{parked:?}"
    );
    let table = fixture.kubectl(&["get", "rsub"]).await?;
    fixture.progress.print(format_args!("kubectl get rsub\n{table}"));
    let mut rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let (header, row) = (rows.next().unwrap_or_default(), rows.next().unwrap_or_default());
    ensure!(header == ["NAME", "STORE", "TYPE", "READY", "LAG", "PARKED", "AGE"], "{table}");
    ensure!(row[..6] == ["billing", "orders", "all", "True", "0", "5"], "{table}");

    let late = check_deliveries(&receiver, &client, &ledger).await?;
    ensure!(late > 0, "the receiver did not fail, so no delivery was retried");
    Ok(())
}

pub async fn rolling_upgrade_loses_no_append_or_delivery(fixture: Arc<Fixture>) -> Result<()> {
    upgrade_under_load(fixture, "").await
}

/// Creates a store with `more` lines in its `spec`, and upgrades it to the programs of this tree.
pub async fn upgrade_under_load(fixture: Arc<Fixture>, more: &str) -> Result<()> {
    let receiver = Receiver::start(&fixture).await?;
    let (_, programs) = fixture.local_programs()?;
    let next = fixture.load_image(|folder| programs.node_image(folder, &next_version())).await?;
    fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 3, more))?;
    let sink =
        "  maxRetries: 100\n  sink:\n    service:\n      name: receiver\n      path: /events\n";
    fixture.kubernetes.apply(&fixture.namespace, &subscription("billing", "orders", sink))?;
    fixture.wait_ready("orders").await?;
    fixture.kubernetes.wait_subscribed(&fixture.namespace, "billing", READY_LIMIT).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let mut writers = start_writers(&client, &ledger, "writer", 4);
    wait_for_appends(&ledger, APPENDS).await?;
    let before = pod_uids(&fixture).await?;
    let from = Instant::now();
    patch_store(&fixture, &format!(r#"{{"spec":{{"image":"{next}"}}}}"#)).await?;
    writers
        .during(wait_until("all pods run the next version", READY_LIMIT, || async {
            let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
            let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
            let replaced = pods.len() == 3
                && pods.iter().all(|pod| {
                    let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
                    pod.uid().is_some_and(|uid| !before.contains(&uid))
                        && containers.any(|one| one.image.as_ref() == Some(&next))
                });
            Ok((replaced && ready_reason(&store) == Some("AllMembersReady")).then_some(()))
        }))
        .await?;
    writers.during(wait_for_appends(&ledger, APPENDS)).await?;
    let what = format!("three pods upgraded in {:.0} s", from.elapsed().as_secs_f64());
    report_append_gap(&fixture, &what, &ledger, from);
    // This fails if an append failed with an error that a retry cannot solve.
    writers.finish().await?;
    wait_until("all deliveries are finished", DELIVERY_LIMIT, || async {
        let health = health(&client).await?;
        Ok((health.lag_events == 0 && health.in_flight == 0).then_some(()))
    })
    .await?;
    check_deliveries(&receiver, &client, &ledger).await.map(drop)
}

/// Checks that the store has all sent events and that the receiver got all events of the store. Returns the number of
/// events whose first delivery failed.
async fn check_deliveries(
    receiver: &Receiver<'_>,
    client: &Client,
    ledger: &Ledger,
) -> Result<usize> {
    let events = read_everything(client).await?;
    check(&events, ledger)?;
    let expected =
        events.iter().filter(|event| is_user_event(event) && event.event_type != REFUSED_TYPE);
    let deliveries = receiver.received().await?;
    let late = deliveries.iter().filter(|event| event.attempt > 1).count();
    let arrivals: Arrivals = deliveries.into_iter().map(|event| event.id).collect();
    let found = arrivals.check(expected)?;
    receiver.fixture.progress.print(format_args!(
        "the receiver got {} events; {} were redelivered, {} are missing; the first delivery of {late} failed",
        found.delivered, found.redelivered, found.missing
    ));
    ensure!(found.missing == 0, "{found:?}");
    Ok(late)
}

/// Causes failures while events are appended: kills the leader, appends events that the receiver refuses, and stops the
/// receiver until the status shows a lag.
async fn cause_failures(
    fixture: &Fixture,
    receiver: &Receiver<'_>,
    client: &Client,
    ledger: &Ledger,
) -> Result<()> {
    wait_for_appends(ledger, APPENDS).await?;
    let before = client.members().await?;
    fixture.kubernetes.kill_pod(&fixture.namespace, &leader(&before)?.name).await?;
    wait_for_new_leader(client, before.term).await?;
    wait_for_appends(ledger, APPENDS).await?;
    for number in 0..2 * REFUSED {
        let event_type = if number % 2 == 0 { "Accepted" } else { REFUSED_TYPE };
        let event = NewEvent { event_type: event_type.into(), ..NewEvent::default() };
        append(client, ledger, "mixed", Expect::Any, event).await?;
    }

    receiver.scale(0).await?;
    wait_until("the status shows a lag", SOON, || async {
        let shown = fixture.kubernetes.subscription(&fixture.namespace, "billing").await?;
        let lag = shown["status"]["lagEvents"].as_u64().unwrap_or_default();
        Ok((lag >= APPENDS).then_some(()))
    })
    .await?;
    receiver.scale(1).await?;
    wait_for_appends(ledger, APPENDS).await
}

/// Reads the status repeatedly. Returns only if the status contradicts itself or cannot be read.
async fn watch_status(fixture: &Fixture) -> anyhow::Error {
    let mut position = 0;
    loop {
        let read = fixture.kubernetes.subscription(&fixture.namespace, "billing").await;
        let contradiction = match &read {
            Ok(shown) => contradiction(shown, &mut position),
            Err(error) => Some(format!("the status cannot be read: {error:#}")),
        };
        if let Some(contradiction) = contradiction {
            return anyhow::anyhow!("{contradiction}: {read:?}");
        }
        tokio::time::sleep(READ_INTERVAL).await;
    }
}

/// The time between two reads of a status. The operator updates the status less often.
const READ_INTERVAL: Duration = Duration::from_millis(200);

/// Returns a contradiction in the status that no failure can explain. `position` is the position of the last checkpoint
/// that was read; it is updated.
fn contradiction(shown: &Value, position: &mut u64) -> Option<String> {
    let status = &shown["status"];
    let is = |type_: &str| condition(shown, type_) == Some("True");
    if is("Ready") && !(is("Registered") && is("SinkReady")) {
        return Some("`Ready` is true, but `Registered` or `SinkReady` is not".into());
    }
    if [is("Ready"), is("Reconciling"), is("Stalled")].into_iter().filter(|it| *it).count() != 1 {
        return Some("not exactly one of `Ready`, `Reconciling` and `Stalled` is true".into());
    }
    if is("Stalled") {
        return Some("`Stalled` is true, but no manual action is needed".into());
    }
    let number = |field: &str| status[field].as_u64().unwrap_or_default();
    if number("parked") > REFUSED || number("dropped") > 0 {
        return Some("`parked` or `dropped` is too high".into());
    }
    let checkpoint = status["checkpoint"]["position"].as_u64().unwrap_or_default();
    if checkpoint < std::mem::replace(position, checkpoint) {
        return Some("the checkpoint moved backward".into());
    }
    None
}

pub async fn subscription_in_store_follows_its_resource(fixture: Arc<Fixture>) -> Result<()> {
    fixture.apply_store("orders", 1)?;
    // The sink has an unreachable address, because this test needs no deliveries.
    let sink = "  poolSize: 3\n  sink:\n    url: http://unreachable.invalid/\n";
    fixture.kubernetes.apply(&fixture.namespace, &subscription("billing", "orders", sink))?;
    fixture.wait_ready("orders").await?;
    fixture.kubernetes.wait_subscribed(&fixture.namespace, "billing", READY_LIMIT).await?;
    let (client, _endpoint) = fixture.client("orders").await?;

    let specified = definition(&client).await?;
    ensure!(specified.pool_size == 3, "{specified:?}");
    let changed = SubscriptionDefinition { pool_size: 7, max_in_flight: 7, ..specified.clone() };
    client
        .update_subscription(UpdateSubscriptionRequest {
            definition: Some(changed.clone()),
            expected_revision: 0,
        })
        .await?;
    ensure!(definition(&client).await? == changed, "the store did not apply the update");
    wait_until("the operator has restored the specified definition", SOON, || async {
        Ok((definition(&client).await? == specified).then_some(()))
    })
    .await?;
    wait_until("a Kubernetes event names the restored fields", SOON, || async {
        let events = fixture.kubectl(&["get", "events", "--output=jsonpath={.items[*].message}"]);
        let expected = "maxInFlight, poolSize";
        Ok(events.await?.contains(expected).then_some(()))
    })
    .await?;

    fixture.kubectl(&["delete", "rsub", "billing", DELETION_LIMIT]).await?;
    ensure!(!exists(&client).await?, "the store still has the subscription");
    wait_until("the pods of the sink are deleted", SOON, || async {
        let left =
            ["get", "deployments,pods", "--selector=reckon.dev/subscription", "--output=name"];
        let left = fixture.kubectl(&left).await?;
        ensure!(left.trim().is_empty(), "left: {left}");
        Ok(Some(()))
    })
    .await
}

pub async fn subscription_without_store_reports_it_and_is_deletable(
    fixture: Arc<Fixture>,
) -> Result<()> {
    fixture.kubernetes.apply(&fixture.namespace, &subscription("billing", "nowhere", ""))?;
    wait_until("the status has the condition `Ready`", SOON, || async {
        let shown = fixture.kubernetes.subscription(&fixture.namespace, "billing").await?;
        let conditions = shown["status"]["conditions"].as_array().cloned().unwrap_or_default();
        let ready = conditions.iter().find(|condition| condition["type"] == "Ready");
        let ready = ready.context("the subscription has no condition `Ready`")?;
        ensure!(ready["status"] == "False" && ready["reason"] == "StoreNotFound", "{ready}");
        let message = ready["message"].as_str().unwrap_or_default();
        ensure!(message.contains("nowhere"), "the message does not name the store: {message}");
        Ok(Some(()))
    })
    .await?;
    fixture.kubectl(&["delete", "rsub", "billing", "--timeout=10s"]).await.map(drop)
}

/// The manifest of a subscription to all events. `more` contains further lines of its `spec`.
pub fn subscription(name: &str, store: &str, more: &str) -> String {
    format!(
        "apiVersion: reckon.dev/v1alpha1
kind: Subscription
metadata:
  name: {name}
spec:
  storeRef:
    name: {store}
  selector:
    all: true
{more}"
    )
}

async fn definition(client: &Client) -> Result<SubscriptionDefinition> {
    let request = GetSubscriptionRequest { subscription: Some("billing".into()) };
    let stored = client.get_subscription(request).await?;
    stored.definition.context("the subscription has no definition")
}

async fn exists(client: &Client) -> Result<bool> {
    let request = ExistsSubscriptionRequest { subscription: Some("billing".into()) };
    Ok(client.subscription_exists(request).await?.exists)
}

async fn health(client: &Client) -> Result<SubscriptionHealth> {
    let request =
        SubscriptionHealthRequest { subscription: Some(SubscriptionRef::named("billing")) };
    let mut answer = client.subscription_health(request).await?.subscriptions;
    match answer.pop() {
        Some(health) if answer.is_empty() => Ok(health),
        other => bail!(
            "the store must return the health of one subscription, but returned {other:?}, {answer:?}"
        ),
    }
}

/// The service that receives the events of a sink, `e2e/receiver`. Its record of received events survives a restart of
/// its pod.
struct Receiver<'a> {
    fixture: &'a Fixture,
}

/// An event that the receiver has recorded.
#[derive(Debug, Deserialize)]
struct Received {
    id: String,
    attempt: u32,
}

impl<'a> Receiver<'a> {
    async fn start(fixture: &'a Fixture) -> Result<Self> {
        let (_, programs) = fixture.local_programs()?;
        let image = fixture.load_image(|folder| programs.receiver_image(folder)).await?;
        let manifest = include_str!("receiver.yaml").replace("IMAGE", &image);
        fixture.kubernetes.apply(&fixture.namespace, &manifest)?;
        Ok(Self { fixture })
    }

    /// Stops or starts the receiver. Does not wait until this is done.
    async fn scale(&self, replicas: u32) -> Result<()> {
        let replicas = format!("--replicas={replicas}");
        self.fixture.kubectl(&["scale", "deployment/receiver", &replicas]).await.map(drop)
    }

    /// All events that the receiver answered with 2xx, in this order.
    async fn received(&self) -> Result<Vec<Received>> {
        let namespace = &self.fixture.namespace;
        let path = format!("/api/v1/namespaces/{namespace}/services/receiver:80/proxy/received");
        let request = Request::get(path).body(Vec::new())?;
        Ok(serde_json::from_str(&self.fixture.kubernetes.client().request_text(request).await?)?)
    }
}
