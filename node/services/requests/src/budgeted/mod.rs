//! Applies the [budget](reckon_base::budget) of the node to each call of both protocols: to its requests before they are
//! decoded, and to its answers until the client has received them.

mod decoded;
mod inlet;
mod kept;
mod method;
mod outlet;
mod relayed;
mod requests;
mod streamed;
mod transit;

use std::convert::Infallible;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use futures::TryFutureExt as _;
use http::{Request, Response};
use inlet::Inlet;
pub use kept::{KeptState, UnansweredAppends};
use method::Method;
pub use method::Protocol;
use outlet::Outlet;
use reckon_api::Reason;
use reckon_api::calls::server::HttpAnswer;
use reckon_base::budget::{Budget, Call, Part, Share};
pub use relayed::{receive_in_turns, withhold_body};
pub use requests::Requests;
use requests::SharedInlet;
pub use streamed::{hand_over, hand_over_pages};
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;

/// A gRPC server whose calls take from the budget. Each request has its [`reckon_base::budget::Holder`] as an extension.
#[derive(Debug, Clone)]
pub(crate) struct Budgeted<S> {
    pub server: S,
    pub budget: Budget,
    pub protocol: &'static Protocol,
}

impl<S: NamedService> NamedService for Budgeted<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<Request<Body>> for Budgeted<S>
where
    S: Service<
            Request<Body>,
            Response = Response<Body>,
            Error = Infallible,
            Future: Send + 'static,
        >,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = HttpAnswer;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.server.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> HttpAnswer {
        let method = Method::new(self.protocol, request.uri().clone());
        let outlet = Arc::new(Outlet::new(method.clone()));
        let holder = self.budget.holder(Some(Arc::downgrade(&outlet) as Weak<dyn Call>));
        let (mut head, body) = request.into_parts();
        let inlet = SharedInlet::new(Inlet::new(body, self.budget.clone(), method));
        head.extensions.insert(inlet.clone());
        head.extensions.insert(holder.clone());
        let answering = self.server.call(Request::from_parts(head, Body::new(inlet.clone())));
        Box::pin(answering.map_ok(move |mut response| {
            inlet.0.lock().note_answer();
            let handed_over = streamed::take_body(response.extensions_mut());
            response.map(|body| outlet.open(handed_over.unwrap_or(body), holder))
        }))
    }
}

/// Takes the share of one call, or refuses it. `what` names such calls in the plural.
pub fn admit(budget: &Budget, part: Part, bytes: usize, what: &str) -> Result<Share, Status> {
    budget.try_take(part, bytes).ok_or_else(|| refusal(budget, part, bytes, what))
}

/// The share of a request: the decoder copies it, and the handler encodes it again.
pub const fn request_share_bytes(request_bytes: usize) -> usize {
    2 * request_bytes
}

fn refusal(budget: &Budget, part: Part, bytes: usize, what: &str) -> Status {
    budget.end_stalled_calls();
    let maximum = (budget.capacity(part) / bytes).max(1);
    Reason::TooManyRequests.status(
        format!("the memory of this node has room for {maximum} {what} at once; retry later"),
        [("limit", "limits.budget_bytes".to_owned()), ("maximum", maximum.to_string())],
    )
}
