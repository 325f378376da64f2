//! Runs the pages about a standby and a disaster, under a writer and a consumer. Both stores are in one namespace, but
//! share only the bucket. The times are printed, and not asserted.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use http::{Method, StatusCode};
use reckon_api::{
    Client,
    client::{Expect, Settlement},
    v1::{Delivery, NewEvent},
};
use reckon_e2e::{
    kubernetes::Endpoint,
    manual::{Page, STANDBY},
    wait::wait_until,
    workload::{Ledger, is_user_event, read_everything},
};
use reckon_testkit::{RequestFault, S3Server};
use tokio::{sync::watch, task::JoinSet};
use uuid::Uuid;

use crate::{
    backups::start_object_store,
    failures::wait_for_appends,
    manual::Reader,
    subscriptions::subscription,
    suite::{Fixture, READY_LIMIT, manifest},
};

/// The number of acknowledged appends in each store.
const APPENDS: u64 = 100;
const WRITER_PAUSE: Duration = Duration::from_millis(25);

/// The names of the two stores on the pages. They change places with each switch.
const NAMES: [&str; 2] = ["orders", "orders-standby"];

pub async fn standby_replaces_store_planned_and_in_disaster(fixture: Arc<Fixture>) -> Result<()> {
    run(&fixture, 1, 1).await
}

pub async fn three_voters_switch_return_and_survive_disaster(fixture: Arc<Fixture>) -> Result<()> {
    run(&fixture, 3, 2).await
}

/// A writer, and a consumer for each store that there has been.
struct Sites<'a> {
    fixture: &'a Fixture,
    reader: Reader<'a>,
    replicas: u32,
    /// The store that serves, and its standby.
    names: [&'static str; 2],
    /// The client of the writer. It changes as the address of a store in DNS would.
    client: watch::Sender<Client>,
    ledger: Arc<Ledger>,
    /// How often each event was delivered.
    deliveries: Arc<Mutex<HashMap<String, u64>>>,
    endpoints: Vec<Endpoint>,
    consumers: JoinSet<()>,
}

async fn run(fixture: &Fixture, replicas: u32, planned_switches: usize) -> Result<()> {
    let object_store = start_object_store(fixture).await?;
    let url = S3Server::url();
    let backup = format!(
        "  backup: {{url: '{url}', schedule: '@daily', credentials: backup-keys, continuous: {{}}}}\n"
    );
    fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", replicas, &backup))?;
    fixture.kubernetes.apply(
        &fixture.namespace,
        &subscription("billing", "orders", "  deletionPolicy: Retain\n"),
    )?;
    fixture.wait_ready("orders").await?;
    fixture.kubernetes.wait_subscribed(&fixture.namespace, "billing", READY_LIMIT).await?;
    fixture.kubectl(&["delete", "subscriptions.reckon.dev", "billing"]).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let mut sites = Sites {
        fixture,
        reader: Reader::in_folder(fixture, reckon_e2e::images::workspace()).await?,
        replicas,
        names: NAMES,
        client: watch::Sender::new(client),
        ledger: Arc::default(),
        deliveries: Arc::default(),
        endpoints: Vec::new(),
        consumers: JoinSet::new(),
    };
    let mut writer = JoinSet::new();
    writer.spawn(write(sites.client.subscribe(), Arc::clone(&sites.ledger)));
    sites.use_store("orders").await?;
    let [create, planned, disaster, drill] = &STANDBY;
    for _ in 0..planned_switches {
        sites.run_page(create).await?;
        let from = Instant::now();
        sites.run_page(planned).await?;
        sites.switch().await?;
        let waited = sites.ledger.longest_append_gap(from, Instant::now());
        fixture
            .progress
            .print(format_args!("planned switch: the writer waited at most {waited:.1?}"));
        ensure!(sites.find_loss().await?.is_none(), "a planned switch has lost events");
        let source = sites.names[1];
        wait_until("the source is reported as replaced", READY_LIMIT, || async {
            let closed = fixture.kubernetes.store(&fixture.namespace, source).await?;
            Ok(closed["status"].to_string().contains("Replaced").then_some(()))
        })
        .await?;
        sites.delete_store(sites.names[1]).await?;
    }
    sites.run_page(create).await?;
    sites.run_page(drill).await?;
    sites.destroy(&object_store).await?;
    let script = sites.script(disaster).await?;
    let (request, approval) =
        script.split_at(script.find("NONCE=").context("the page has no approval")?);
    sites.reader.run(request).await?;
    let approved = Instant::now();
    sites.reader.run(approval).await?;
    sites.switch().await?;
    writer.shutdown().await;
    let answers = sites.ledger.snapshot().into_iter().filter_map(|entry| entry.acknowledged);
    let served_after =
        answers.map(|it| it.at).find(|at| *at > approved).context("no append")? - approved;
    let lost =
        sites.find_loss().await?.context("no event is lost: the test has destroyed nothing")?;
    fixture.progress.print(format_args!(
        "disaster: {lost:.1?} are lost; the standby served {served_after:.1?} after the approval"
    ));
    sites.check_deliveries().await
}

/// Appends each event until a store acknowledges it.
async fn write(mut client: watch::Receiver<Client>, ledger: Arc<Ledger>) {
    loop {
        let id = Uuid::now_v7();
        let event = NewEvent {
            event_id: Some(id.to_string()),
            event_type: "Written".into(),
            ..NewEvent::default()
        };
        let entry = ledger.sent("writer", id);
        loop {
            tokio::time::sleep(WRITER_PAUSE).await;
            let current = client.borrow_and_update().clone();
            tokio::select! {
                answer = current.append_to("writer", Expect::Any, vec![event.clone()]) => if let Ok(answer) = answer {
                    break ledger.acknowledged(entry, answer.streams[0].last_version, answer.last_position);
                },
                _ = client.changed() => {}
            }
        }
    }
}

impl Sites<'_> {
    /// The commands of a section, for the present source and standby.
    async fn script(&self, page: &Page) -> Result<String> {
        let source = self.fixture.kubernetes.store(&self.fixture.namespace, self.names[0]).await;
        let cluster_id =
            source.ok().and_then(|it| Some(it["status"]["clusterID"].as_str()?.to_owned()));
        let replicas = if page.path.ends_with("Drill") { 1 } else { self.replicas };
        Ok((page.script()?.replace(NAMES[1], self.names[1]))
            .replace("s3://backups/orders", &S3Server::url())
            .replace("9f1c3a52", &cluster_id.unwrap_or_default())
            .replace(
                "  storage:\n    size: 10Gi",
                &format!("  replicas: {replicas}\n  storage:\n    size: 1Gi"),
            )
            .replace("--timeout=1h", "--timeout=4m"))
    }

    async fn run_page(&self, page: &Page) -> Result<()> {
        self.fixture.progress.print(format_args!("running the commands of {}", page.path));
        self.reader.run(&self.script(page).await?).await.context(page.path).map(drop)
    }

    /// Gives the address of a store to the writer and to a consumer.
    async fn use_store(&mut self, name: &str) -> Result<()> {
        let (client, endpoint) = self.fixture.client(name).await?;
        self.endpoints.push(endpoint);
        self.client.send_replace(client.clone());
        let deliveries = Arc::clone(&self.deliveries);
        self.consumers.spawn(async move {
            let record = |delivery: Delivery| {
                let id = delivery.event.unwrap_or_default().event_id;
                *deliveries.lock().expect("no handler panics").entry(id).or_default() += 1;
                std::future::ready(Settlement::Ack)
            };
            // A consumer that fails misses events, which the test reports.
            let _ = client.consumer("billing").run(record, std::future::pending()).await;
        });
        wait_for_appends(&self.ledger, APPENDS).await
    }

    async fn switch(&mut self) -> Result<()> {
        self.names.reverse();
        self.use_store(self.names[0]).await?;
        self.fixture.wait_ready(self.names[0]).await
    }

    async fn delete_store(&self, name: &str) -> Result<()> {
        self.fixture.kubectl(&["delete", "evs", name, "--timeout=120s"]).await?;
        let selector = format!("--selector=reckon.dev/store={name}");
        self.fixture.kubectl(&["delete", "pvc", &selector, "--timeout=120s"]).await.map(drop)
    }

    /// Destroys all pods and volumes of the store that serves. Its leader cannot upload while it ends.
    async fn destroy(&self, object_store: &S3Server) -> Result<()> {
        let (fixture, name) = (self.fixture, self.names[0]);
        let pause = |paused| format!(r#"--patch={{"spec": {{"paused": {paused}}}}}"#);
        fixture.kubectl(&["patch", "evs", name, "--type=merge", &pause(true)]).await?;
        fixture.kubectl(&["delete", "statefulset", name, "--cascade=orphan"]).await?;
        object_store.inject(|request| {
            (request.method == Method::PUT).then_some(RequestFault::Answer(StatusCode::FORBIDDEN))
        });
        wait_for_appends(&self.ledger, 1).await?;
        let selector = format!("--selector=reckon.dev/store={name}");
        fixture.kubectl(&["delete", "pods", &selector, "--grace-period=1"]).await?;
        self.delete_store(name).await?;
        object_store.release();
        Ok(())
    }

    /// The time span of the acknowledged events that the store lacks. Fails unless they are consecutive, and all others
    /// are stored once and in order.
    async fn find_loss(&self) -> Result<Option<Duration>> {
        let acknowledged: Vec<_> = self
            .ledger
            .snapshot()
            .into_iter()
            .filter_map(|it| Some((it.id.to_string(), it.acknowledged?)))
            .collect();
        let client = self.client.borrow().clone();
        let mut stored =
            read_everything(&client).await?.into_iter().filter(is_user_event).peekable();
        let mut lost = Vec::new();
        for (index, (id, answer)) in acknowledged.iter().enumerate() {
            if stored
                .next_if(|event| event.event_id == *id && event.position == answer.position)
                .is_none()
            {
                lost.push((index, answer.at));
            }
        }
        let Some((oldest, newest)) = lost.first().zip(lost.last()) else { return Ok(None) };
        ensure!(
            newest.0 - oldest.0 + 1 == lost.len() && newest.0 + 1 < acknowledged.len(),
            "the store has no exact prefix"
        );
        Ok(Some(newest.1 - oldest.1))
    }

    async fn check_deliveries(&self) -> Result<()> {
        let client = self.client.borrow().clone();
        let events: Vec<_> =
            read_everything(&client).await?.into_iter().filter(is_user_event).collect();
        let count =
            |id: &String| self.deliveries.lock().expect("no handler panics").get(id).copied();
        wait_until("all events are delivered", READY_LIMIT, || async {
            Ok(events.iter().all(|event| count(&event.event_id).is_some()).then_some(()))
        })
        .await?;
        ensure!(count(&events[0].event_id) == Some(1), "the subscription has begun again");
        Ok(())
    }
}
