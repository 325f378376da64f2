//! `reckon.v1.Scavenge`: removes the oldest events of streams, on request or by retention rules. The leader chooses the
//! events, because it has the current progress of subscriptions; other nodes forward the calls.

mod holds;
mod retention;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reckon_api::v1;
use reckon_base::metrics::{ScavengeCause, Tally};
use reckon_base::supervise::supervise;
use reckon_base::{limits, task};
use reckon_engine::engine::FeatureLevel;
use reckon_requests::admission::Admission;
use reckon_requests::forward::deadline_exceeded;
use reckon_requests::in_flight::InFlight;
use reckon_requests::leading::{Leading, Router};
use reckon_requests::pipeline::Pipeline;
use reckon_requests::refusals::OrStatus as _;
use reckon_requests::{admission, serve, wire};
use reckon_retention::archive::Archiver;
use reckon_retention::scavenge::job::{Job, Streams};
use reckon_retention::scavenge::keeper::{Keeper, Shared};
use reckon_retention::scavenge::needs::Needs;
use reckon_retention::scavenge::release::Releaser;
use reckon_retention::scavenge::{Page, Scavenger};
use tokio::time::Instant;
use tonic::{Request, Status};

use crate::archives;

/// The scavenging service of one node.
#[derive(Debug, Clone)]
pub struct ScavengeService {
    admission: Arc<Admission>,
    router: Arc<Router>,
    archiver: Archiver,
    running: InFlight,
    /// What subscriptions needed when the last page was chosen, so that not every page reads it again.
    needs: Arc<Mutex<Option<Arc<Needs>>>>,
    keeper: Arc<Shared>,
}

serve!(Scavenge for ScavengeService, data);

impl ScavengeService {
    /// Creates the service. On the current runtime it starts the task that applies the retention rules at this
    /// interval.
    pub fn new(pipeline: &Pipeline, archiver: Archiver, retention_interval: Duration) -> Self {
        let running = InFlight::new("scavenges_max", limits::SCAVENGES_MAX);
        let service = Self {
            admission: pipeline.admission.clone(),
            router: pipeline.router.clone(),
            archiver,
            running,
            needs: Arc::default(),
            keeper: Arc::default(),
        };
        task::spawn(service.clone().keep(retention_interval));
        service
    }

    /// Refuses a request with `archive` before it is forwarded or executed, unless the store can archive.
    async fn check_archiving(&self, deadline: Instant) -> Result<(), Status> {
        archives::admit_call(&self.admission, deadline).await?;
        self.archiver.check_configured().or_status()
    }

    /// Applies the retention rules and releases held events, from the moment at which this node is a member.
    async fn keep(self, interval: Duration) {
        let mut member = self.admission.node().watch_member();
        let Ok(member) = member.wait_for(Option::is_some).await.map(|member| member.clone()) else {
            return;
        };
        let Some(member) = member else { return };
        if member.store().digest_checks().salvages_runs() {
            // Wrong answers of an index must not remove events.
            return;
        }
        let metrics = self.admission.metrics().clone();
        let keeper = Keeper {
            member: Arc::clone(&member),
            archiver: self.archiver,
            clock: Arc::clone(&self.admission.node().environment().clock),
            metrics: metrics.scavenges().clone(),
            interval,
            shared: self.keeper,
        };
        let release = move || Releaser::new(Arc::clone(&member), None).run();
        futures::future::join(
            supervise("releases", metrics.clone(), release),
            supervise("retention", metrics, move || keeper.clone().run()),
        )
        .await;
    }

    async fn run_here(
        &self,
        leading: Leading,
        request: v1::ScavengeRequest,
    ) -> Result<v1::ScavengeResponse, Status> {
        leading.require_level(FeatureLevel::SCAVENGES)?;
        if !request.dry_run && leading.member.store().digest_checks().salvages_runs() {
            return Err(wire::scavenge_during_salvage());
        }
        let _running = self.running.enter()?;
        let after = wire::scavenge_page_token(&request)?;
        let token = request.page_token.clone();
        let may_keep = request.accept_kept || request.dry_run;
        let offload = leading.member.offload();
        let job = offload.run(move || wire::scavenge_job(&request)).await?;
        if let Streams::One(stream_id) = &job.streams {
            let (member, asked) = (&leading.member, stream_id.clone());
            let state = admission::read_state(member, leading.deadline, move |reader| {
                reader.stream(&asked)
            });
            wire::require_live_stream(stream_id, &state.await?)?;
        }
        let job = Arc::new(job);
        let page = self.next_page(&leading, &job, after.as_deref()).await?;
        if !job.dry_run {
            let mut tally = Tally::default();
            page.add_to(&mut tally);
            self.admission.metrics().scavenges().count(ScavengeCause::Request, &tally);
        }
        let answer = wire::scavenge_response(page, leading.member.reader().next_position());
        if may_keep { Ok(answer) } else { wire::require_whole_scavenge(&token, answer) }
    }

    async fn next_page(
        &self,
        leading: &Leading,
        job: &Arc<Job>,
        after: Option<&str>,
    ) -> Result<Page, Status> {
        // The first page reads the current progress of subscriptions. The next ones may use that of an earlier page,
        // because subscriptions need fewer events since.
        let needs = self.needs.lock().clone();
        let needs = needs.map(|it| if after.is_some() { it } else { Arc::new(it.renewed()) });
        let mut scavenger =
            Scavenger::new(Arc::clone(&leading.member), self.archiver.clone(), needs);
        let page = scavenger.next_page(job, after, leading.deadline);
        let page = tokio::time::timeout_at(leading.deadline, page).await;
        let page = page.map_err(|_elapsed| deadline_exceeded())?.or_status()?;
        *self.needs.lock() = scavenger.into_needs();
        Ok(page)
    }
}

impl ScavengeService {
    async fn run(
        &self,
        request: Request<v1::ScavengeRequest>,
    ) -> Result<v1::ScavengeResponse, Status> {
        let since = Instant::now();
        if request.get_ref().archive {
            self.check_archiving(self.admission.deadline(&request)).await?;
        }
        let answer =
            self.router.on_leader(request, |leading, request| self.run_here(leading, request));
        let answer = answer
            .await
            .map_err(|status| self.router.of_older_leader(status, FeatureLevel::SCAVENGES));
        self.admission.metrics().scavenges().record_answer(since, &answer);
        self.admission.count_refusal(answer)
    }

    async fn set_retention(
        &self,
        request: Request<v1::SetRetentionRequest>,
    ) -> Result<v1::SetRetentionResponse, Status> {
        let retention = request.get_ref().retention.as_ref();
        if retention.is_some_and(|it| it.rules.iter().any(|rule| rule.archive)) {
            self.check_archiving(self.admission.deadline(&request)).await?;
        }
        let answer = self
            .router
            .on_leader(request, |leading, request| self.set_retention_here(leading, request));
        answer.await.map_err(|status| self.router.of_older_leader(status, FeatureLevel::SCAVENGES))
    }

    async fn get_retention(
        &self,
        request: Request<v1::GetRetentionRequest>,
    ) -> Result<v1::GetRetentionResponse, Status> {
        let answer =
            self.router.on_leader(request, |leading, _request| self.get_retention_here(leading));
        answer.await.map_err(|status| self.router.of_older_leader(status, FeatureLevel::SCAVENGES))
    }
}
