//! The admission of client requests: checks that the store is open and that the limit of concurrent requests permits
//! the request, and waits until this node has applied the state that a read requires.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reckon_api::attempt::Attempt;
use reckon_api::erased::Erased;
use reckon_api::{Reason, v1};
use reckon_base::budget::{Budget, Fitted, Holder, Part, Share};
use reckon_base::limits;
use reckon_base::metrics::{Metrics, ReadConsistency, ReadKind, ReadObserved};
use reckon_base::offload::Lane;
use reckon_engine::engine::{ReadError, Refusal, StateReader};
use reckon_engine::filter::Filter;
use reckon_engine::storage::without_waiting;
use reckon_member::node::Node;
use reckon_raft::Member;
use tokio::time::Instant;
use tonic::{Request, Status};

use crate::deadline::StepDeadline;
use crate::decide::{Arrival, attempt_of};
use crate::in_flight::InFlight;
use crate::pipeline::Options;
use crate::refusals::OrStatus as _;
use crate::retried::RetriedCalls;
use crate::{budgeted, consistency, deadline, wire};

/// Admits client requests. All services of a node share it, and so the limits of concurrent requests.
#[derive(Debug)]
pub struct Admission {
    node: Node,
    metrics: Metrics,
    request_timeout: Duration,
    appends: InFlight,
    retried: Mutex<RetriedCalls>,
}

impl Admission {
    pub fn new(node: Node, metrics: Metrics, options: &Options) -> Self {
        Self {
            node,
            metrics,
            request_timeout: options.request_timeout,
            appends: InFlight::new("limits.appends_in_flight_max", options.appends_in_flight_max),
            retried: Mutex::default(),
        }
    }

    pub const fn node(&self) -> &Node {
        &self.node
    }

    pub const fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// The timeout of a request that has no deadline.
    pub const fn request_timeout(&self) -> Duration {
        self.request_timeout
    }

    /// The slots of appends and other commands.
    pub const fn appends(&self) -> &InFlight {
        &self.appends
    }

    pub fn budget(&self) -> &Budget {
        &self.node.environment().budget
    }

    /// The share of a read, without its pages.
    pub fn enter_read(&self) -> Result<Share, Status> {
        budgeted::admit(self.budget(), Part::Reads, limits::READ_SHARE_BYTES, "reads")
    }

    /// The share of a follower stream or a consumer, without its pages.
    pub fn enter_stream(&self, holder: &Holder) -> Result<Share, Status> {
        let what = "follower streams and consumers";
        budgeted::admit(self.budget(), Part::Streams, limits::STREAM_SHARE_BYTES, what)
            .inspect(|share| holder.adopt(share))
    }

    /// Takes the shares of the pages of a call.
    pub fn holder<T>(&self, request: &Request<T>) -> Holder {
        request.extensions().get().cloned().unwrap_or_else(|| self.budget().holder(None))
    }

    /// Returns the member, or the reason why this node does not serve clients.
    pub fn open_store(&self) -> Result<Arc<Member>, Status> {
        let member = self.node.require_member().or_status()?;
        check_serving(&self.node)?;
        self.node.recovered().map_err(|why| Reason::NotReady.plain(why))?;
        Ok(member)
    }

    /// Admits a read and waits until this node has applied the state that it requires. The caller must keep the slot
    /// until the read ends.
    pub async fn admit_read(
        &self,
        wanted: Option<v1::Consistency>,
        deadline: Instant,
    ) -> Result<(Share, Arc<Member>), Status> {
        let slot = self.enter_read()?;
        let member = self.open_store()?;
        consistency::ensure(&member, wanted, deadline).await?;
        check_activated(&member)?;
        Ok((slot, member))
    }

    pub fn observe_read(&self, kind: ReadKind, wanted: Option<&v1::Consistency>) -> ReadObserved {
        self.metrics.observe_read(kind, ReadConsistency::of(wanted))
    }

    pub fn deadline<T>(&self, request: &Request<T>) -> Instant {
        deadline::of(request.metadata(), self.request_timeout)
    }

    pub fn step_deadline<T>(&self, request: &Request<T>) -> StepDeadline {
        StepDeadline::of(request.metadata(), self.request_timeout)
    }

    /// Ignores the attempt of the call.
    pub fn arrival<T>(&self, request: &Request<T>) -> Arrival {
        Arrival::of(request.metadata(), self.request_timeout)
    }

    /// Admits a call that may change the store, after [`Self::check_attempt`].
    pub fn admit_change<T>(&self, request: &Request<T>) -> Result<Arrival, Status> {
        let attempt = attempt_of(request.metadata())?;
        self.check_attempt(attempt)?;
        Ok(Arrival { attempt, ..self.arrival(request) })
    }

    /// Refuses an attempt if this node has seen a later one of the same call.
    pub fn check_attempt(&self, attempt: Option<Attempt>) -> Result<(), Status> {
        attempt.map_or(Ok(()), |attempt| self.retried.lock().admit(attempt))
    }

    /// Compiles a filter on another thread, because this can take long.
    pub async fn compile_filter(
        &self,
        filter: Option<v1::Filter>,
    ) -> Result<Option<Arc<Filter>>, Status> {
        if filter.as_ref().is_none_or(|filter| filter.terms.is_empty()) {
            return Ok(None);
        }
        let offload = &self.node.environment().offload;
        offload.run_in(Lane::Scans, move || wire::filter(filter.as_ref())).await
    }

    /// Counts a refusal in the metrics.
    pub fn count_refusal<T>(&self, answer: Result<T, Status>) -> Result<T, Status> {
        answer.inspect_err(|status| self.metrics.count_refusal(status))
    }
}

/// Reads from the store on another thread, because this can block on files. Waits for the result until the deadline.
pub async fn read_state<T, F>(member: &Member, deadline: Instant, read: F) -> Result<T, Status>
where
    F: FnOnce(&StateReader) -> Result<T, ReadError> + Send + 'static,
    T: Send + 'static,
{
    read_in(Lane::General, member, deadline, read).await
}

/// Like [`read_state`], on the threads of a lane. Reads of events must not use the general one.
pub async fn read_in<T, F>(
    lane: Lane,
    member: &Member,
    deadline: Instant,
    read: F,
) -> Result<T, Status>
where
    F: FnOnce(&StateReader) -> Result<T, ReadError> + Send + 'static,
    T: Send + 'static,
{
    let read = Box::new(move |reader: &StateReader| Ok(Erased::new(read(reader)?)));
    Ok(read_erased(lane, member, deadline, read).await?.restore())
}

/// Waits for a turn in the budget until the deadline.
pub async fn wait_for_turn<T>(
    deadline: Instant,
    turn: impl Future<Output = T>,
) -> Result<T, Status> {
    tokio::time::timeout_at(deadline, turn).await.map_err(|_elapsed| {
        Reason::DeadlineExceeded.plain(
            "the deadline passed while other readers used the memory of this node; retry, or set a longer deadline",
        )
    })
}

/// Reads one event or snapshot, with its size in bytes. Without room for it, waits for a turn and reads it again.
pub async fn read_in_turn<T, F>(
    member: &Member,
    holder: &Holder,
    deadline: Instant,
    read: F,
) -> Result<(T, Fitted), Status>
where
    F: Fn(&StateReader) -> Result<(T, usize), Status> + Clone + Send + 'static,
    T: Send + 'static,
{
    let mut room = holder.room();
    loop {
        let read = read.clone();
        let reading = read_in(Lane::Reads, member, deadline, move |reader| {
            Ok(read(reader).map(|(found, bytes)| {
                let (count, fitted) = room.fit(std::iter::once(bytes));
                ((count > 0).then_some(found), fitted)
            }))
        });
        match reading.await?? {
            (Some(found), fitted) => return Ok((found, fitted)),
            (None, fitted) => room = wait_for_turn(deadline, holder.room_after(fitted)).await?,
        }
    }
}

type ErasedRead = Box<dyn FnOnce(&StateReader) -> Result<Erased, ReadError> + Send>;

async fn read_erased(
    lane: Lane,
    member: &Member,
    deadline: Instant,
    read: ErasedRead,
) -> Result<Erased, Status> {
    let reader = member.reader();
    let reading = member.offload().run_in(lane, move || read(&reader));
    match tokio::time::timeout_at(deadline, reading).await {
        Ok(found) => found.map_err(wire::read_failed),
        Err(_elapsed) => Err(Reason::DeadlineExceeded.plain(
            "the deadline passed before the read was complete; request less data or set a longer deadline",
        )),
    }
}

/// Like [`read_state`], for a read of one page that evaluates no expression. It runs on this thread, unless it has to
/// wait for apply or for the disk. In that case it may run twice.
pub async fn read_page<T, F>(member: &Member, deadline: Instant, read: F) -> Result<T, Status>
where
    F: Fn(&StateReader) -> Result<T, ReadError> + Send + 'static,
    T: Send + 'static,
{
    if let Some(found) = without_waiting(|| read(&member.reader())) {
        return found.map_err(wire::read_failed);
    }
    Box::pin(read_in(Lane::Reads, member, deadline, read)).await
}

pub fn stopping_status() -> Status {
    Reason::NotReady.plain("the node is stopping; use another node")
}

/// The refusal of a store that a promotion has closed.
pub fn replaced_status(node: &Node) -> Status {
    let Some(successor) = node.successor() else { return wire::refusal_status(&Refusal::Replaced) };
    let message =
        format!("a standby has replaced this store, which is closed; use the store {successor}");
    Reason::StoreReplaced.status(message, [("successor", successor)])
}

/// Refuses requests and further pages if the node stops, its store is closed, or it is a read replica that lags.
pub fn check_serving(node: &Node) -> Result<(), Status> {
    if node.draining() {
        return Err(stopping_status());
    }
    if node.is_replaced() {
        return Err(replaced_status(node));
    }
    node.check_lag().map_err(|why| Reason::NotReady.plain(why))
}

/// Returns the refusal of [`check_serving`] once there is one.
pub async fn interruption(node: &Node) -> Status {
    tokio::select! {
        biased;
        () = node.wait_for_drain() => stopping_status(),
        () = node.wait_until_replaced() => replaced_status(node),
        why = node.wait_for_lag() => Reason::NotReady.plain(why),
    }
}

/// Refuses clients until the store is activated, and once it is closed.
pub fn check_activated(member: &Member) -> Result<(), Status> {
    if member.is_replaced() {
        return Err(wire::refusal_status(&Refusal::Replaced));
    }
    if member.activated() {
        return Ok(());
    }
    Err(Reason::NotActivated
        .plain("the store is initialised but not open to clients yet; retry later"))
}
