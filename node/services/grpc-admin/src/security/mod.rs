//! `reckon.v1.Security`: checks tokens for other programs, and changes and reads the revocations.

mod author;
mod matching;
mod messages;

use std::sync::Arc;

use author::Author;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::FeatureLevel;
use reckon_raft::Member;
use reckon_requests::admission::Admission;
use reckon_requests::callers::{Caller, Callers};
use reckon_requests::forward::deadline_exceeded;
use reckon_requests::leading::{Leading, Router};
use reckon_requests::pipeline::Pipeline;
use reckon_requests::revocations::{Known, LoadError, MICROS_PER_SECOND, Revocations};
use reckon_requests::{consistency, outcome_or_status, revocations, serve, wire};
use reckon_security::revocation::{Change, Revocation, Target};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::Instant;
use tonic::{Request, Status};

/// The security service of one node.
#[derive(Debug, Clone)]
pub struct SecurityService {
    admission: Arc<Admission>,
    router: Arc<Router>,
    callers: Callers,
    revocations: Revocations,
    /// Locked from the check of an author until its change is applied.
    changing: Arc<Mutex<()>>,
}

serve!(Security for SecurityService, control);

impl SecurityService {
    pub fn new(pipeline: &Pipeline, callers: Callers, revocations: Revocations) -> Self {
        Self {
            admission: pipeline.admission.clone(),
            router: pipeline.router.clone(),
            callers,
            revocations,
            changing: Arc::default(),
        }
    }

    async fn verify_token(&self, token: &[u8]) -> Result<Arc<Caller>, Status> {
        // A node without a member lacks the revocations.
        self.admission.open_store()?;
        self.callers.verify(token).await.map_err(|refusal| refusal.reason.plain(refusal.message))
    }

    async fn authorize_token(
        &self,
        request: v1::AuthorizeRequest,
    ) -> Result<v1::AuthorizeResponse, Status> {
        let caller = self.verify_token(&request.token).await?;
        let loaded = self.admission.node().security().current();
        let store = loaded.as_ref().map_or("", |loaded| loaded.policy.store.as_str());
        messages::check_right(&request, store, caller.rights())?;
        let token = messages::verified_token(&caller, self.now_us());
        Ok(v1::AuthorizeResponse { token, action: request.action, resource: request.resource })
    }

    async fn revoke_here(
        &self,
        leading: Leading,
        request: v1::RevokeRequest,
        author: &Author,
    ) -> Result<v1::RevokeResponse, Status> {
        let now = self.now();
        let accept_unmatched = request.accept_unmatched;
        let mut wanted = messages::requested_revocation(request, &author.name, now)?;
        wanted.target = self.respell(wanted.target);
        let loaded = self.admission.node().security().current();
        let policy = loaded.as_ref().map(|loaded| &loaded.policy);
        if !accept_unmatched {
            matching::require_known_issuer(&wanted.target, policy)?;
        }
        author.check_can_undo(&wanted.target)?;
        let (_turn, known) = self.begin_change(&leading, author).await?;
        // A revocation by time stays possible, because it can replace any number of others.
        if !matches!(wanted.target, Target::IssuedBefore(_))
            && in_force(&known, &wanted.target, now).is_none()
        {
            let count = known.set.list(None).filter(|entry| !entry.is_expired(now)).count();
            messages::check_limit(
                "revocations",
                count + 1,
                "revocations_max",
                limits::REVOCATIONS_MAX,
            )?;
        }
        let known = self.propose(&leading, &Change::Revoke(wanted.clone())).await?;
        let stored = known.set.get(&wanted.target).unwrap_or(&wanted);
        let notice = matching::notice(stored, policy, now);
        Ok(v1::RevokeResponse { revocation: Some(messages::revocation(stored)), notice })
    }

    async fn undo_here(
        &self,
        leading: Leading,
        request: v1::UndoRevocationRequest,
        author: &Author,
    ) -> Result<v1::UndoRevocationResponse, Status> {
        let target = messages::target(request.target)?;
        let (_turn, known) = self.begin_change(&leading, author).await?;
        let target = self.find_stored(&known, target);
        let undone = in_force(&known, &target, self.now()).is_some();
        if undone {
            self.propose(&leading, &Change::Undo(target)).await?;
        }
        Ok(v1::UndoRevocationResponse { undone })
    }

    fn respell(&self, target: Target) -> Target {
        let loaded = self.admission.node().security().current();
        matching::respell(target, loaded.as_ref().map(|loaded| &loaded.policy))
    }

    /// An entry keeps its spelling when the policy changes.
    fn find_stored(&self, known: &Known, target: Target) -> Target {
        if known.set.get(&target).is_some() { target } else { self.respell(target) }
    }

    /// Waits for earlier changes, and checks that they have not revoked the author.
    async fn begin_change(
        &self,
        leading: &Leading,
        author: &Author,
    ) -> Result<(MutexGuard<'_, ()>, Arc<Known>), Status> {
        let turn = tokio::time::timeout_at(leading.deadline, self.changing.lock()).await;
        let turn = turn.map_err(|_elapsed| deadline_exceeded())?;
        let known = self.refresh(&leading.member).await?;
        author.check_not_revoked(&known)?;
        Ok((turn, known))
    }

    async fn propose(&self, leading: &Leading, change: &Change) -> Result<Arc<Known>, Status> {
        let command = revocations::command(change, (self.admission.node().environment().new_id)());
        // Accepted while appends are refused: the revoked token may have filled the disk.
        let proposing = leading.member.proposer().propose_removal(command);
        let decided = tokio::time::timeout_at(leading.deadline, proposing).await;
        outcome_or_status(decided.map_err(|_elapsed| deadline_exceeded())?)?;
        self.refresh(&leading.member).await
    }

    /// Puts a forwarded change in force on this node before the caller has the answer. The change is committed, so a
    /// failure to do so is not an error of the call.
    async fn finish_change<T>(
        &self,
        answer: Result<T, Status>,
        deadline: Instant,
    ) -> Result<T, Status> {
        let member = self.admission.node().member();
        if let Some(member) = &member
            && answer.is_ok()
            && !member.leads()
            && consistency::ensure(member, None, deadline).await.is_ok()
        {
            let _ = self.refresh(member).await;
        }
        self.router.finish(Some(FeatureLevel::SCAVENGES), answer)
    }

    /// A linearizable read of the revocations.
    async fn read(&self, deadline: Instant) -> Result<Arc<Known>, Status> {
        let (_slot, member) = self.admission.admit_read(None, deadline).await?;
        self.refresh(&member).await
    }

    async fn refresh(&self, member: &Member) -> Result<Arc<Known>, Status> {
        self.revocations.refresh(member).await.map_err(|error| match error {
            LoadError::Read(error) => wire::read_failed(error),
            other => Reason::Internal.plain(other.to_string()),
        })
    }

    fn now_us(&self) -> u64 {
        (self.admission.node().environment().clock)()
    }

    fn now(&self) -> u64 {
        self.now_us() / MICROS_PER_SECOND
    }
}

fn in_force<'a>(known: &'a Known, target: &Target, now: u64) -> Option<&'a Revocation> {
    known.set.get(target).filter(|entry| !entry.is_expired(now))
}

impl SecurityService {
    async fn verify(
        &self,
        request: Request<v1::VerifyTokenRequest>,
    ) -> Result<v1::VerifyTokenResponse, Status> {
        let caller = self.verify_token(&request.into_inner().token).await;
        let caller = self.admission.count_refusal(caller)?;
        let token = messages::verified_token(&caller, self.now_us());
        Ok(v1::VerifyTokenResponse { token })
    }

    async fn authorize(
        &self,
        request: Request<v1::AuthorizeRequest>,
    ) -> Result<v1::AuthorizeResponse, Status> {
        let answer = self.authorize_token(request.into_inner()).await;
        self.admission.count_refusal(answer)
    }

    async fn revoke(
        &self,
        request: Request<v1::RevokeRequest>,
    ) -> Result<v1::RevokeResponse, Status> {
        let (author, deadline) = (Author::of(&request)?, self.admission.deadline(&request));
        let target = messages::target(request.get_ref().target.clone());
        self.admission.count_refusal(target.and_then(|target| author.check_can_undo(&target)))?;
        let answer = self.router.on_leader_with(
            request,
            |leading, request| self.revoke_here(leading, request, &author),
            |forwarded| author.add_to(forwarded),
        );
        let answer = answer.await;
        self.finish_change(answer, deadline).await
    }

    async fn list_revocations(
        &self,
        request: Request<v1::ListRevocationsRequest>,
    ) -> Result<v1::ListRevocationsResponse, Status> {
        let known = self.read(self.admission.deadline(&request)).await;
        let page =
            known.and_then(|known| messages::page(&known.set, request.get_ref(), self.now()));
        self.admission.count_refusal(page)
    }

    async fn check_revocation(
        &self,
        request: Request<v1::CheckRevocationRequest>,
    ) -> Result<v1::CheckRevocationResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let target = self.admission.count_refusal(messages::target(request.into_inner().target))?;
        let known = self.admission.count_refusal(self.read(deadline).await)?;
        let target = self.find_stored(&known, target);
        let revocation = in_force(&known, &target, self.now()).map(messages::revocation);
        Ok(v1::CheckRevocationResponse { revocation })
    }

    async fn undo_revocation(
        &self,
        request: Request<v1::UndoRevocationRequest>,
    ) -> Result<v1::UndoRevocationResponse, Status> {
        let (author, deadline) = (Author::of(&request)?, self.admission.deadline(&request));
        let answer = self.router.on_leader_with(
            request,
            |leading, request| self.undo_here(leading, request, &author),
            |forwarded| author.add_to(forwarded),
        );
        let answer = answer.await;
        self.finish_change(answer, deadline).await
    }
}
