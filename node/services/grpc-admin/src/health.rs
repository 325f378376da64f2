//! `reckon.v1.Health`: the health of the members and their consistency, as this node observes them.

use std::sync::Arc;

use reckon_api::{Reason, v1};
use reckon_base::{limits, task};
use reckon_health::checker::Report;
use reckon_health::judgement::CHECKS;
use reckon_health::settings::{SettingsError, probe_type};
use reckon_health::{Health, judgement};
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_requests::answer::{Answer, Pages, Unread};
use reckon_requests::decide::Arrival;
use reckon_requests::forward::{Forwarder, MEMBERSHIP_TIMEOUT, Route, deadline_exceeded};
use reckon_requests::in_flight::InFlight;
use reckon_requests::refusals::OrStatus as _;
use reckon_requests::{admission, deadline, serve};
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::Instant;
use tonic::{Request, Status};
use v1::CheckKind;
use v1::watch_health_response::Message;

/// The health service of one node.
#[derive(Debug, Clone)]
pub struct HealthService {
    health: Health,
    node: Node,
    forwarder: Forwarder,
    requests: InFlight,
    watches: InFlight,
    clients: InFlight,
}

serve!(Health for HealthService, control);

impl HealthService {
    pub fn new(health: Health, node: Node, forwarder: Forwarder) -> Self {
        let requests = InFlight::new("health_requests_max", limits::HEALTH_REQUESTS_MAX);
        let watches = InFlight::new("health_watches_max", limits::HEALTH_WATCHES_MAX);
        let clients = InFlight::new("health_clients_max", limits::HEALTH_CLIENTS_MAX);
        Self { health, node, forwarder, requests, watches, clients }
    }

    fn member(&self) -> Result<Arc<Member>, Status> {
        self.node.require_member().or_status()
    }

    /// Runs checks with a current status of all members, within the caller's deadline.
    async fn run_checks(
        &self,
        member: &Member,
        wanted: &[CheckKind],
        deadline: Instant,
    ) -> Result<Report, Status> {
        let _slot = self.requests.enter()?;
        let checking = self.health.checker.check(member, wanted);
        tokio::time::timeout_at(deadline, checking).await.map_err(|_elapsed| deadline_exceeded())
    }
}

#[expect(clippy::unused_async, reason = "`serve!` awaits every handler")]
impl HealthService {
    async fn health(
        &self,
        _request: Request<v1::HealthRequest>,
    ) -> Result<v1::HealthResponse, Status> {
        let member = self.member()?;
        Ok(self.health.prober.view(&member))
    }

    async fn overview(
        &self,
        request: Request<v1::OverviewRequest>,
    ) -> Result<v1::OverviewResponse, Status> {
        let (member, _slot) = (self.member()?, self.requests.enter()?);
        let deadline = Instant::now() + limits::OVERVIEW_FORWARD_TIMEOUT;
        let arrival = Arrival { deadline, ..Arrival::of(request.metadata(), MEMBERSHIP_TIMEOUT) };
        let route = Route::without_retries(&self.forwarder, &member, arrival);
        if let Ok(Some(answer)) = route.forward(request.get_ref(), Reason::NotReady).await {
            return Ok(answer);
        }
        let activity = self.health.activity.samples();
        Ok(v1::OverviewResponse { activity, ..self.health.checker.survey(&member).await })
    }

    async fn probe_now(
        &self,
        request: Request<v1::ProbeNowRequest>,
    ) -> Result<v1::ProbeNowResponse, Status> {
        let deadline = deadline::of(request.metadata(), MEMBERSHIP_TIMEOUT);
        let v1::ProbeNowRequest { r#type, node_id } = request.into_inner();
        let kind = probe_type(r#type).map_err(|error| settings_refused(&error))?;
        let member = self.member()?;
        let _slot = self.requests.enter()?;
        let node_id = (node_id != 0).then_some(node_id);
        let probing = self.health.prober.probe_now(&member, kind, node_id);
        let probed = tokio::time::timeout_at(deadline, probing).await;
        let results = probed.map_err(|_elapsed| deadline_exceeded())?.map_err(|unknown| {
            let values = [("node_id", unknown.0.to_string())];
            Reason::UnknownMember.status(unknown.to_string(), values)
        })?;
        Ok(v1::ProbeNowResponse { results })
    }

    async fn watch_health(
        &self,
        request: Request<v1::WatchHealthRequest>,
    ) -> Result<Pages<v1::WatchHealthResponse>, Status> {
        let v1::WatchHealthRequest { client } = request.into_inner();
        // Client libraries only use the notices about failed members.
        let memory = (!client).then(|| self.health.memory.notices());
        let slot = if client { &self.clients } else { &self.watches }.enter()?;
        let member = self.member()?;
        let (answer, pages) = Answer::new(limits::HEALTH_NOTICES_MAX);
        let watch = Watch { _slot: slot, node: self.node.clone(), member };
        let health = self.health.clone();
        task::spawn(async move {
            let end = watch.send_notices(&health, memory, &answer).await;
            end_answer(answer, end);
        });
        Ok(pages)
    }

    async fn configure_health(
        &self,
        request: Request<v1::ConfigureHealthRequest>,
    ) -> Result<v1::ConfigureHealthResponse, Status> {
        let configured = self.health.configure(&request.into_inner());
        let settings = configured.map_err(|error| settings_refused(&error))?.to_message();
        Ok(v1::ConfigureHealthResponse { settings: Some(settings) })
    }

    async fn check_now(
        &self,
        request: Request<v1::CheckNowRequest>,
    ) -> Result<v1::CheckNowResponse, Status> {
        let deadline = deadline::of(request.metadata(), MEMBERSHIP_TIMEOUT);
        let wanted = wanted(&request.into_inner().checks)?;
        let member = self.member()?;
        let report = self.run_checks(&member, &wanted, deadline).await?;
        let report = Some(Arc::unwrap_or_clone(report));
        Ok(v1::CheckNowResponse { report })
    }

    async fn consistency(
        &self,
        request: Request<v1::ConsistencyRequest>,
    ) -> Result<v1::ConsistencyResponse, Status> {
        let deadline = deadline::of(request.metadata(), MEMBERSHIP_TIMEOUT);
        let member = self.member()?;
        let last = self.health.checker.reports().borrow().clone();
        // The report can be older than the current stall of this node, or its refusal of appends.
        let is_outdated = |last: &Report| {
            last.result() == v1::ConsistencyResult::Healthy
                && (member.full().is_some() || member.advance().stall().is_some())
        };
        let report = match last.filter(|last| !is_outdated(last)) {
            Some(report) => report,
            None => self.run_checks(&member, &CHECKS, deadline).await?,
        };
        let report = Some(Arc::unwrap_or_clone(report));
        Ok(v1::ConsistencyResponse { report })
    }

    async fn watch_status(
        &self,
        _request: Request<v1::WatchStatusRequest>,
    ) -> Result<Pages<v1::WatchStatusResponse>, Status> {
        let slot = self.watches.enter()?;
        let member = self.member()?;
        let (answer, pages) = Answer::new(1);
        let watch = Watch { _slot: slot, node: self.node.clone(), member };
        let health = self.health.clone();
        task::spawn(async move {
            let end = watch.send_reports(&health, &answer).await;
            end_answer(answer, end);
        });
        Ok(pages)
    }
}

/// An open watch.
struct Watch {
    _slot: OwnedSemaphorePermit,
    node: Node,
    member: Arc<Member>,
}

/// Why a watch ends.
enum End {
    Unread(Unread),
    Stopping,
}

fn end_answer<T: Send + 'static>(answer: Answer<T>, end: End) {
    match end {
        End::Unread(unread) => answer.fail_unread(unread),
        End::Stopping => answer.fail(admission::stopping_status()),
    }
}

impl Watch {
    async fn send_notices(
        self,
        health: &Health,
        mut memory: Option<MemoryNotices>,
        answer: &Answer<v1::WatchHealthResponse>,
    ) -> End {
        let mut wake = health.prober.noticed();
        let (mut last_sent, mut current) = (0, true);
        let mut last_level = v1::MemoryLevel::Normal;
        let is_client = memory.is_none();
        let mut addresses = Vec::new();
        loop {
            wake.borrow_and_update();
            // A client library moves to these addresses if its endpoints fail.
            current |= is_client && addresses != health.prober.addresses();
            let mut messages = Vec::new();
            match health.prober.notices_after(last_sent) {
                Some(notices) if !current => {
                    last_sent = notices.last().map_or(last_sent, |last| last.number);
                    messages.extend(notices.into_iter().map(Message::Notice));
                }
                _ => {
                    let (view, number) = health.prober.view_and_number(&self.member);
                    last_sent = number;
                    current = false;
                    addresses = view
                        .members
                        .iter()
                        .map(|it| (it.node_id, it.client_address.clone()))
                        .collect();
                    messages.push(Message::Current(view));
                }
            }
            let notice = memory.as_mut().and_then(|memory| memory.borrow_and_update().clone());
            if let Some(notice) = notice.filter(|notice| notice.level() != last_level) {
                last_level = notice.level();
                messages.push(Message::Memory(notice));
            }
            for message in messages {
                let message = v1::WatchHealthResponse { message: Some(message) };
                if let Err(unread) = answer.send(message).await {
                    return End::Unread(unread);
                }
            }
            let waited = tokio::select! {
                biased;
                waited = self.wait_for_change(answer, &mut wake) => waited,
                () = wait_for_notice(&mut memory) => Ok(()),
            };
            if let Err(end) = waited {
                return end;
            }
        }
    }

    async fn send_reports(self, health: &Health, answer: &Answer<v1::WatchStatusResponse>) -> End {
        let mut reports = health.checker.reports();
        let mut last_sent: Option<Report> = None;
        loop {
            let last = reports.borrow_and_update().clone();
            let news = |last: &Report| {
                last_sent.as_ref().is_none_or(|last_sent| judgement::differs(last_sent, last))
            };
            if let Some(last) = last.filter(news) {
                let report = Some(last.as_ref().clone());
                if let Err(unread) = answer.send(v1::WatchStatusResponse { report }).await {
                    return End::Unread(unread);
                }
                last_sent = Some(last);
            }
            if let Err(end) = self.wait_for_change(answer, &mut reports).await {
                return end;
            }
        }
    }

    async fn wait_for_change<T: Send + 'static, V>(
        &self,
        answer: &Answer<T>,
        what: &mut tokio::sync::watch::Receiver<V>,
    ) -> Result<(), End> {
        tokio::select! {
            biased;
            () = answer.closed() => Err(End::Unread(Unread)),
            () = self.node.wait_for_drain() => Err(End::Stopping),
            changed = what.changed() => changed.map_err(|_closed| End::Stopping),
        }
    }
}

/// Notifies of the last change of the node's memory level.
type MemoryNotices = watch::Receiver<Option<v1::MemoryNotice>>;

/// Waits for the next change of the memory level. Never returns without a receiver.
async fn wait_for_notice(memory: &mut Option<MemoryNotices>) {
    let Some(memory) = memory else { return std::future::pending().await };
    // The sender lives as long as the node, so waiting cannot fail.
    let _ = memory.changed().await;
}

/// Returns the requested checks, each once and in the order of the reports. An empty list requests all checks.
fn wanted(named: &[i32]) -> Result<Vec<CheckKind>, Status> {
    for number in named {
        if !CHECKS.iter().any(|kind| i32::from(*kind) == *number) {
            let message = format!("checks contains {number}, which is not a known check");
            let values = [("field", "checks".to_owned()), ("value", number.to_string())];
            return Err(Reason::InvalidArgument.status(message, values));
        }
    }
    let is_named = |kind: &CheckKind| named.is_empty() || named.contains(&i32::from(*kind));
    Ok(CHECKS.into_iter().filter(is_named).collect())
}

fn settings_refused(error: &SettingsError) -> Status {
    let message = error.to_string();
    match error {
        SettingsError::OutOfRange { field, value, minimum, maximum } => Reason::LimitExceeded
            .status(
                message,
                [
                    ("limit", (*field).to_owned()),
                    ("value", value.to_string()),
                    ("minimum", minimum.to_string()),
                    ("maximum", maximum.to_string()),
                ],
            ),
        SettingsError::UnknownType(number) => Reason::InvalidArgument
            .status(message, [("field", "type".to_owned()), ("value", number.to_string())]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requested_checks_are_ordered_and_unique() {
        assert_eq!(wanted(&[]).unwrap(), CHECKS);
        let (quorum, leader) = (CheckKind::Quorum, CheckKind::LeaderConsensus);
        let named = [quorum.into(), leader.into(), quorum.into()];
        assert_eq!(wanted(&named).unwrap(), [leader, quorum]);
        assert_eq!(wanted(&[leader.into()]).unwrap(), [leader]);
        for unknown in [0, 9] {
            let refused = wanted(&[quorum.into(), unknown]).unwrap_err();
            assert_eq!(Reason::of(&refused), Some(Reason::InvalidArgument));
        }
    }

    #[test]
    fn setting_out_of_range_is_refused_with_limits() {
        use tonic_types::StatusExt as _;
        let error = SettingsError::OutOfRange {
            field: "probe_interval_ms",
            value: 1,
            minimum: 200,
            maximum: 3_600_000,
        };
        let refused = settings_refused(&error);
        assert_eq!(Reason::of(&refused), Some(Reason::LimitExceeded));
        let details = refused.get_error_details();
        let values = &details.error_info().unwrap().metadata;
        for (name, value) in [("limit", "probe_interval_ms"), ("value", "1"), ("minimum", "200")] {
            assert_eq!(values[name], value);
        }
    }
}
