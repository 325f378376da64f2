//! Sends the requests of one client, and checks what holds for all answers.

use std::ops::RangeInclusive;
use std::time::Duration;

use rand::RngExt as _;
use reckon_api::Reason;
use reckon_node::engine::FeatureLevel;
use tonic::{Code, Request, Response, Status};

use super::{Data, Effect};
use crate::client::Client;
use crate::clock::now;
use crate::history::{Action, Outcome};

/// The shortest and the longest pause before a request is repeated, milliseconds.
pub(super) const RETRY_MS: RangeInclusive<u64> = 100..=500;

/// One client.
#[derive(Debug)]
pub(super) struct Caller {
    pub data: Data,
    pub client: Client,
    /// The number of the client in the history.
    pub number: usize,
    /// The timeout of one attempt.
    pub timeout: Duration,
}

impl Caller {
    /// Waits for a random time. Returns false when the client must end.
    pub async fn pause(&mut self, ms: RangeInclusive<u64>) -> bool {
        let pause = Duration::from_millis(self.client.rng.random_range(ms));
        if !self.data.ending.get() {
            tokio::time::sleep(pause).await;
        }
        !self.data.ending.get()
    }

    /// Sends a request with retries, and records it in the history.
    pub async fn perform(&mut self, action: Action) -> Outcome {
        let place = self.data.history.invoke(self.number, now(), action.clone());
        let (outcome, repeated) = Box::pin(self.client.perform(&action)).await;
        self.data.history.complete(place, now(), outcome.clone(), repeated);
        outcome
    }

    pub fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(self.timeout);
        request
    }

    /// Waits for one attempt. Reports refusals that no fault explains.
    pub async fn attempt<T>(
        &self,
        name: &str,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let answer = tokio::time::timeout(self.timeout, Box::pin(call)).await;
        let answer = answer
            .map_err(|_elapsed| Status::deadline_exceeded(format!("{name} has no answer")))?;
        if let Err(status) = &answer
            && is_unexplained(status)
        {
            self.data.add_violation("valid-is-accepted", format!("{name} was refused: {status}"));
        }
        answer
    }

    /// Waits for one attempt of a call that needs feature level 5.
    pub async fn call<T>(
        &self,
        name: &str,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Status> {
        let answer = self.attempt(name, call).await;
        // The level never falls, so it was too low during the whole call.
        if self.data.machines.has_founder_below(FeatureLevel::DATA) {
            match &answer {
                Ok(_) => {
                    let what = format!("{name} succeeded while a member had the previous version");
                    self.data.add_violation("features-need-their-level", what);
                }
                Err(status) if Reason::of(status) == Some(Reason::FeatureLevel) => {
                    self.data.count(Effect::BelowLevel, 1);
                }
                Err(_) => {}
            }
        }
        answer.map(Response::into_inner)
    }
}

fn is_unexplained(status: &Status) -> bool {
    matches!(status.code(), Code::InvalidArgument | Code::AlreadyExists | Code::Unimplemented)
        || matches!(
            Reason::of(status),
            Some(Reason::ArchiveDamaged | Reason::ArchiveNotConfigured | Reason::SchemaViolation)
        )
}
