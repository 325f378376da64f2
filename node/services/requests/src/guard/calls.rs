//! Executes a call of each kind: admits it, runs its handler, and audits it or ends it as the kind requires.
//!
//! `method` is the path of the call. On a node without a security folder there is no permit, and only the handler runs.

use std::sync::Arc;

use tonic::{Request, Response, Status};

use super::audited::Audited;
use super::job::limit_job;
use super::permit::{finish_act, limit_answer};
use super::{Demand, Guard, Permit};
use crate::answer::Pages;
use crate::forward::was_forwarded;

/// The methods that change the store and are not audited.
const WRITES: [&str; 3] = ["Streams/Append", "Snapshots/Save", "Subscriptions/Ack"];

impl Guard {
    /// One request and one answer.
    pub async fn unary<M: Demand, T: Send + 'static, F: Future<Output = Result<T, Status>>>(
        self: &Arc<Self>,
        method: &'static str,
        mut request: Request<M>,
        handler: impl FnOnce(Request<M>) -> F,
    ) -> Result<Response<T>, Status> {
        let permit = self.admit(method, &mut request).await?;
        let mut answer = handler(request).await;
        if let (Some(permit), Ok(answer)) = (&permit, &mut answer) {
            permit.hide_secrets(answer).await;
        }
        check_after_read(permit, method).await?;
        answer.map(Response::new)
    }

    /// Like [`Self::unary`], with lines in the audit log before and after.
    pub async fn audited<M: Audited, T, F: Future<Output = Result<T, Status>>>(
        self: &Arc<Self>,
        method: &'static str,
        mut request: Request<M>,
        handler: impl FnOnce(Request<M>) -> F,
    ) -> Result<Response<T>, Status> {
        let permit = self.admit(method, &mut request).await?;
        let act = permit.and_then(|permit| permit.begin_act(request.get_ref()));
        let is_forwarded = was_forwarded(request.metadata());
        let answer = handler(request).await;
        finish_act(act, answer.as_ref().err());
        if answer.is_ok() && !is_forwarded {
            self.metrics.changes().count_call(method);
        }
        answer.map(Response::new)
    }

    /// A streamed answer, which ends when the permit lapses.
    pub async fn streamed<M, T, F>(
        self: &Arc<Self>,
        method: &'static str,
        mut request: Request<M>,
        handler: impl FnOnce(Request<M>) -> F,
    ) -> Result<Response<Pages<T>>, Status>
    where
        M: Demand + Clone + 'static,
        T: Send + 'static,
        F: Future<Output = Result<Pages<T>, Status>>,
    {
        let permit = self.admit(method, &mut request).await?;
        let Some(permit) = permit else { return handler(request).await.map(Response::new) };
        let lapse = permit.clone().lapse(request.get_ref().clone());
        Ok(Response::new(limit_answer(handler(request).await?, lapse, permit)))
    }

    /// The progress of audited work, which continues after its token has expired.
    pub async fn job<M, T, F>(
        self: &Arc<Self>,
        method: &'static str,
        mut request: Request<M>,
        handler: impl FnOnce(Request<M>) -> F,
    ) -> Result<Response<Pages<T>>, Status>
    where
        M: Audited + Clone + 'static,
        T: Send + 'static,
        F: Future<Output = Result<Pages<T>, Status>>,
    {
        let permitted = self.admit(method, &mut request).await?.map(|permit| {
            let act = permit.begin_act(request.get_ref());
            (permit.lapse_of_job(request.get_ref().clone()), act)
        });
        let answer = handler(request).await.map(Response::new);
        match permitted {
            Some((lapse, act)) => limit_job(answer, lapse, act),
            None => answer,
        }
    }

    /// A stream of requests. The handler checks them with the permit, and ends the call when it lapses.
    pub async fn duplex<M: Demand, T, F: Future<Output = Result<T, Status>>>(
        self: &Arc<Self>,
        method: &'static str,
        mut request: Request<M>,
        handler: impl FnOnce(Request<M>) -> F,
    ) -> Result<Response<T>, Status> {
        if let Some(permit) = self.admit(method, &mut request).await? {
            request.extensions_mut().insert(permit);
        }
        handler(request).await.map(Response::new)
    }
}

/// A read can wait for a state that has the revocation. A write has taken effect, and needs its answer.
async fn check_after_read(permit: Option<Permit>, method: &str) -> Result<(), Status> {
    match permit {
        Some(permit) if !WRITES.iter().any(|name| method.ends_with(name)) => {
            permit.check_revocations().await
        }
        _ => Ok(()),
    }
}
