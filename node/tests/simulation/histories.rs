//! The continuous backup and a standby. During the faults, slow uploads let two leaders write at once, and the standby
//! crashes. Then all volumes are rolled back, so that the store has two histories with the same ids and seals. Each
//! restored point, and the promoted standby, must have the events of only one of them.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use object_store::throttle::ThrottleConfig;
use object_store::{ObjectStore as _, ObjectStoreExt as _};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use reckon_api::v1::backups_client::BackupsClient;
use reckon_api::v1::promote_standby_response::State;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::{Reason, v1};
use reckon_engine::testing::Survival;
use reckon_node::backup::Repository;
use tokio::time::{sleep, timeout};
use tonic::Status;
use turmoil::Sim;

use crate::checks::Violation;
use crate::checks::replicas::Replica;
use crate::machine::{LOCATION, Machines, random_id};
use crate::network::SimulatedDial;
use crate::operator::status;
use crate::run::{RECOVERY_MAX, Report, Run, read_replica};

const STANDBY: &str = "standby";
const RESTORED: &str = "restored";
/// The stream to which both histories append after they have separated.
const STREAM: &str = "separated";
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const CALL_TIMEOUT: Duration = Duration::from_secs(20);

/// The parts of a run that has backups.
pub struct Backups {
    /// The standby, and the node that restores points.
    others: Machines,
    rng: StdRng,
    next_fault_at: Duration,
    calls: usize,
}

impl Backups {
    pub fn start(run: &mut Run<'_>) -> Self {
        let (others, mut rng) = (run.machines.apart(), run.scenario.generator_for(55));
        for name in [STANDBY, RESTORED] {
            others.add(name, rng.random(), 0);
            let machines = others.clone();
            run.sim.host(name, move || machines.clone().run(name.to_owned()));
        }
        run.sim.client("follower-of-backups", async {
            let dial = SimulatedDial::new("follower-of-backups");
            retry(async || {
                let request = v1::FollowBackupsRequest {
                    url: LOCATION.to_owned(),
                    cluster_id: STANDBY.to_owned(),
                    volume_id: status(&dial, STANDBY).await?.volume_id,
                    ..Default::default()
                };
                BackupsClient::new(dial.client_port(STANDBY)).follow_backups(request).await
            })
            .await;
            Ok(())
        });
        Self { others, rng, next_fault_at: run.sim.elapsed(), calls: 0 }
    }

    pub fn inject_due_faults(&mut self, sim: &mut Sim<'_>) {
        if sim.elapsed() < self.next_fault_at {
            return;
        }
        self.next_fault_at =
            sim.elapsed() + Duration::from_millis(self.rng.random_range(500..3_000));
        let delay_ms =
            if self.rng.random_ratio(1, 3) { self.rng.random_range(500..3_000) } else { 10 };
        self.delay_uploads(Duration::from_millis(delay_ms));
        if self.rng.random_ratio(1, 3) {
            self.others.crash(sim, STANDBY, Survival::Torn(self.rng.random()));
            sim.bounce(STANDBY);
        }
    }

    /// Runs after the audit, because it loses acknowledged events.
    pub fn check_two_histories(
        mut self,
        run: &mut Run<'_>,
        report: &mut Report,
    ) -> Result<(), Violation> {
        self.delay_uploads(Duration::ZERO);
        self.remove_lock(run)?;
        run.step_until(RECOVERY_MAX, "the location has all changes", |run| {
            uploads(run).is_some_and(|it| is_current(&it))
        })?;
        let nodes = run.operator.nodes.borrow().clone();
        let image_of =
            |name: &String| run.machines.with(name, |it| it.volume.crash(Survival::Everything));
        let images: Vec<_> = nodes.iter().map(image_of).collect();
        let first = self.append_and_read(run, 5..25)?;

        for (name, image) in nodes.iter().zip(images) {
            run.machines.crash(&mut run.sim, name, Survival::Everything);
            run.machines.with(name, |machine| machine.volume = image);
        }
        // The second history overtakes the newest point before it sees it, so that only the digests differ.
        let hiding =
            if self.rng.random_ratio(3, 4) { Duration::from_secs(3) } else { Duration::ZERO };
        self.others.objects.config_mut(|config| config.wait_list_with_delimiter_per_call = hiding);
        for name in &nodes {
            run.sim.bounce(name.as_str());
        }
        run.step_until(RECOVERY_MAX, "the second history serves", Run::is_healthy)?;
        let second = self.append_and_read(run, 20..50)?;
        self.delay_uploads(Duration::ZERO);
        let is_settled =
            |it: v1::ContinuousBackupStatus| is_current(&it) || it.error.contains("take-over");
        run.step_until(RECOVERY_MAX, "the second history uploads or is refused", |run| {
            uploads(run).is_some_and(is_settled)
        })?;
        let is_refused = uploads(run).is_some_and(|it| !it.error.is_empty());
        let takes_over = is_refused && self.rng.random_ratio(2, 3);
        if takes_over {
            self.remove_lock(run)?;
            let (leader, request) =
                (run.leaders().remove(0), v1::TakeOverRequest { url: LOCATION.to_owned() });
            self.call(run, async move |dial| {
                retry(async || {
                    BackupsClient::new(dial.client_port(&leader)).take_over(request.clone()).await
                })
                .await;
            })?;
            run.step_until(RECOVERY_MAX, "the second history is uploaded", |run| {
                uploads(run).is_some_and(|it| is_current(&it))
            })?;
        }
        let kind = ["continued", "refused", "took over"]
            [usize::from(is_refused) + usize::from(takes_over)];
        *report.faults.entry(format!("second history {kind}")).or_default() += 1;

        let ids = self.list_points(run)?;
        let recent = ids[ids.len().saturating_sub(8)..].choose(&mut self.rng).cloned();
        for id in [ids.choose(&mut self.rng).cloned(), recent, None] {
            let point = self.restore(run, id.clone())?;
            check_one_history(&format!("the point {id:?}"), &point, [&first, &second])?;
        }
        let (is_lossless, promoted) = self.promote(run)?;
        check_one_history("the standby", &promoted, [&first, &second])?;
        let should_be_whole = takes_over || !is_refused;
        if is_lossless != should_be_whole
            || (is_lossless && separated(&promoted) != separated(&second))
        {
            let what = format!(
                "the second history {kind}, but the promotion has is_lossless={is_lossless} and {} of its {} events",
                separated(&promoted).len(),
                separated(&second).len()
            );
            return Err(Violation::new("promotion-is-whole", what));
        }
        self.others
            .exits()
            .pop()
            .map_or(Ok(()), |exit| Err(Violation::new("nodes-live", format!("{exit:?}"))))
    }

    fn delay_uploads(&self, wait_put_per_call: Duration) {
        self.others.objects.config_mut(|config| {
            *config = ThrottleConfig { wait_put_per_call, ..Default::default() }
        });
    }

    /// The lock of a crashed node would expire only after minutes.
    fn remove_lock(&mut self, run: &mut Run<'_>) -> Result<(), Violation> {
        let objects = self.others.objects.clone();
        self.call(run, async move |_| {
            let all: Vec<_> = objects.list(None).try_collect().await.expect("a list in memory");
            for object in all.iter().filter(|it| it.location.filename() == Some("lock.json")) {
                objects.delete(&object.location).await.expect("a deletion in memory");
            }
        })
    }

    fn append_and_read(
        &mut self,
        run: &mut Run<'_>,
        count: std::ops::Range<u32>,
    ) -> Result<Replica, Violation> {
        let ids: Vec<_> =
            (0..self.rng.random_range(count)).map(|_| random_id(&mut self.rng)).collect();
        let node = run.operator.nodes.borrow()[0].clone();
        self.call(run, async move |dial| {
            let channel = dial.client_port(&node);
            for id in ids {
                let request = reckon_testkit::append(STREAM, &id.to_string(), "{}");
                retry(async || StreamsClient::new(channel.clone()).append(request.clone()).await)
                    .await;
                sleep(RETRY_PAUSE).await;
            }
            read(&dial, &node).await
        })
    }

    /// The ids of all backups and increments, oldest first.
    fn list_points(&mut self, run: &mut Run<'_>) -> Result<Vec<String>, Violation> {
        let repository = Repository::of(self.others.objects.clone());
        self.call(run, async move |_| {
            let folder = repository.folder_of("").await.expect("one store has backups");
            let backups = folder.ids().await.expect("a list in memory");
            let chains = folder.chains_after(&backups).await.expect("a list in memory");
            let with_chain = backups.into_iter().zip(chains);
            with_chain
                .flat_map(|(id, chain)| {
                    std::iter::once(id).chain(chain.increments.into_iter().map(|it| it.id))
                })
                .collect()
        })
    }

    fn restore(&mut self, run: &mut Run<'_>, id: Option<String>) -> Result<Replica, Violation> {
        self.others.crash(&mut run.sim, RESTORED, Survival::Nothing);
        self.others.replace_volume(RESTORED, None);
        run.sim.bounce(RESTORED);
        let restoring = self.call(run, async move |dial| {
            let request = v1::RestoreRequest {
                url: LOCATION.to_owned(),
                point: id.map(v1::restore_request::Point::BackupId),
                cluster_id: RESTORED.to_owned(),
                volume_id: retry(async || status(&dial, RESTORED).await).await.volume_id,
                activate: true,
                ..Default::default()
            };
            let refusal = retry(async || {
                let steps =
                    BackupsClient::new(dial.client_port(RESTORED)).restore(request.clone()).await?;
                let refusal =
                    steps.into_inner().filter_map(|it| async { it.err() }).boxed().next().await;
                match refusal {
                    Some(status) if Reason::of(&status).is_none_or(Reason::retryable) => {
                        Err(status)
                    }
                    refusal => Ok(refusal),
                }
            });
            match refusal.await {
                Some(refusal) => Err(format!("{:?}: {}", request.point, refusal.message())),
                None => Ok(read(&dial, RESTORED).await),
            }
        });
        restoring?.map_err(|what| Violation::new("points-restore", what))
    }

    /// Approves each loss. Returns whether there was none, and the events.
    fn promote(&mut self, run: &mut Run<'_>) -> Result<(bool, Replica), Violation> {
        self.call(run, async |dial| {
            let volume_id = retry(async || status(&dial, STANDBY).await).await.volume_id;
            let mut request =
                v1::PromoteStandbyRequest { volume_id, activate: true, ..Default::default() };
            let channel = dial.client_port(STANDBY);
            loop {
                let answer = retry(async || {
                    BackupsClient::new(channel.clone()).promote_standby(request.clone()).await
                });
                match answer.await.into_inner().state.expect("a state") {
                    State::Promoted(promoted) => {
                        return (promoted.is_lossless, read(&dial, STANDBY).await);
                    }
                    State::Standby(standby) => {
                        request.approve_loss = standby.promotion.unwrap_or_default().loss_nonce;
                    }
                }
                sleep(5 * RETRY_PAUSE).await;
            }
        })
    }

    /// Runs the work of a client to its end.
    fn call<T: 'static>(
        &mut self,
        run: &mut Run<'_>,
        work: impl AsyncFnOnce(SimulatedDial) -> T + 'static,
    ) -> Result<T, Violation> {
        self.calls += 1;
        run.call(&format!("backup-client-{}", self.calls), work)
    }
}

/// The status of the leader's continuous backup, with the lag of a seal that it has not measured yet.
fn uploads(run: &Run<'_>) -> Option<v1::ContinuousBackupStatus> {
    let node = run.machines.with(run.leaders().first()?, |machine| machine.node.clone())?;
    let status = node.continuous_backup().borrow().clone()?;
    let lag_ms = u64::from(status.seal < node.member()?.engine_summary().covering_seal);
    Some(v1::ContinuousBackupStatus { lag_ms, ..status })
}

fn is_current(status: &v1::ContinuousBackupStatus) -> bool {
    status.lag_ms == 0 && status.error.is_empty()
}

async fn retry<T>(attempt: impl AsyncFn() -> Result<T, Status>) -> T {
    loop {
        if let Ok(Ok(answer)) = timeout(CALL_TIMEOUT, attempt()).await {
            return answer;
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn read(dial: &SimulatedDial, node: &str) -> Replica {
    retry(async || read_replica(dial, node, 0).await.ok_or_else(|| Status::unavailable(node))).await
}

fn separated(replica: &Replica) -> BTreeSet<(u64, uuid::Uuid)> {
    replica.events.iter().filter(|it| it.stream == STREAM).map(|it| (it.position, it.id)).collect()
}

/// A point has each event of its history below its end, and may have events that this history has removed since.
fn check_one_history(
    what: &str,
    point: &Replica,
    histories: [&Replica; 2],
) -> Result<(), Violation> {
    let own: BTreeSet<_> = point.events.iter().map(|it| (it.position, it.id)).collect();
    let is_prefix = |history: &Replica| {
        let mut earlier = history.events.iter().filter(|it| it.position < point.next_position);
        earlier.all(|it| own.contains(&(it.position, it.id)))
            && separated(point).is_subset(&separated(history))
    };
    if histories.into_iter().any(is_prefix) {
        return Ok(());
    }
    let [first, second] =
        histories.map(|history| separated(history).intersection(&separated(point)).count());
    let end = point.next_position;
    let what = format!(
        "{what} ends at {end}, and is a prefix of neither history: it has {first} and {second} of their own events"
    );
    Err(Violation::new("histories-do-not-mix", what))
}
