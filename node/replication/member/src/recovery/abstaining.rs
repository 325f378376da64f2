//! Takes a member through its [abstention](reckon_raft::abstention): polls the other members for the floor, and ends the
//! abstention when the member has reached it.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use reckon_api::v1;
use reckon_base::limits;
use reckon_raft::abstention::{Cause, Floor, NoFloor};
use reckon_raft::{Member, new_epoch, snapshot};
use tokio::time::{Instant, sleep, timeout};

use super::stale_volume::StaleVolume;
use crate::node::Node;

impl Node {
    /// Why a member that starts must abstain. A copy of a sole voter has no voter to ask, and a read replica promises nothing.
    pub(crate) fn cause_of_abstention(&self, member: &Member, is_copy: bool) -> Option<Cause> {
        let has_promises = !member.is_sole_voter() && !self.is_read_replica();
        self.store()
            .log_damage()
            .map(Cause::Damage)
            .or((is_copy && has_promises).then_some(Cause::Copy))
    }

    /// Returns when the abstention has ended.
    pub(crate) async fn abstain(self, member: Arc<Member>) {
        tokio::select! {
            biased;
            () = wait_for_floor(&member) => {}
            () = self.poll_for_floor(&member) => return,
        }
        loop {
            let store = self.store().clone();
            let Err(error) = member.offload().run(move || store.set_log_damage(None)).await else {
                break;
            };
            tracing::warn!(%error, "the repair of the log cannot be recorded");
            sleep(limits::REPAIR_RETRY_DELAY).await;
        }
        member.abstention().end();
        member.allow_elections();
        tracing::info!("this member has caught up, and abstains no longer");
    }

    /// Returns only if it has fenced the member.
    async fn poll_for_floor(&self, member: &Member) {
        let identity = member.identity();
        let mut membership = member.membership();
        let mut logged = None;
        let votes_expire_at = Instant::now() + member.stall_period() * limits::DISK_HANG_PERIODS;
        loop {
            let have_votes_expired = Instant::now() >= votes_expire_at;
            // Until then, the original of a copy may still make promises.
            let is_addressed = member.abstention().has_proven_identity();
            let mut answers = self.poll_nodes(member, &membership).await;
            if let Some((_, newer)) = answers.iter().find(|(_, it)| it.epoch > identity.epoch) {
                return self.fence_for_epoch(member, newer.epoch);
            }
            answers.retain(|(_, status)| status.epoch == identity.epoch);
            for theirs in answers.iter().filter_map(|(_, status)| status.membership.as_ref()) {
                if theirs.log_index > membership.log_index || membership.members.is_empty() {
                    membership.clone_from(theirs);
                }
            }
            // An answer from another address may be that of a copy.
            answers.retain(|(address, status)| {
                membership
                    .members
                    .iter()
                    .any(|it| it.node_id == status.node_id && it.peer_address == *address)
            });
            let own = self.brief_status();
            let (at_own_address, mut statuses): (Vec<_>, Vec<_>) = answers
                .into_iter()
                .map(|(_, status)| status)
                .partition(|it| it.node_id == own.node_id);
            if at_own_address.iter().any(|it| it.start_time_us == own.start_time_us) {
                member.abstention().record_call();
            }
            if let Some(found) = statuses.iter().find_map(|it| find_loss_beyond_repair(&own, it))
                && is_addressed
            {
                return self.fence_for_stale_volume(found);
            }
            statuses.push(own);
            let found = Floor::find(&membership, &statuses, have_votes_expired);
            member.abstention().record_floor(
                found.and_then(|floor| is_addressed.then_some(floor).ok_or(NoFloor::NotAddressed)),
            );
            let state = member.abstention().current().map(|it| it.to_string());
            if state != logged && is_addressed == member.abstention().has_proven_identity() {
                tracing::warn!(why = state.as_deref(), "this member abstains");
                logged = state;
            }
            sleep(limits::ABSTENTION_POLL_INTERVAL).await;
        }
    }

    /// The nodes of this store that answer, with their addresses. The membership may be lost or old, so this also asks
    /// discovery.
    async fn poll_nodes(
        &self,
        member: &Member,
        membership: &v1::Membership,
    ) -> Vec<(String, v1::StatusResponse)> {
        let limit = limits::ABSTENTION_POLL_TIMEOUT;
        let listed = membership.members.iter().filter(|it| !it.read_replica);
        let mut addresses: BTreeSet<_> = listed.map(|it| it.peer_address.clone()).collect();
        if let Ok(Ok(found)) = timeout(limit, self.options().discovery.query_peers()).await {
            addresses.extend(found);
        }
        let poll = |address: String| async move {
            let status = member.connections().status(&address, limit).await.ok()?;
            (status.cluster_id == member.identity().cluster_id).then_some((address, status))
        };
        join_all(addresses.into_iter().map(poll)).await.into_iter().flatten().collect()
    }
}

/// Waits until the stored vote and the stored, committed entries have reached the floor. Meanwhile, the member stands for
/// election only with a log that reaches it: a shorter one may end with a membership in which it is the sole voter.
async fn wait_for_floor(member: &Member) {
    let log = member.log();
    loop {
        sleep(limits::RAFT_LOOK_INTERVAL).await;
        let Some(floor) = member.abstention().floor() else { continue };
        let may_lead = new_epoch::last_entry(member.store(), log) >= floor.last;
        member.raft().runtime_config().elect(may_lead);
        let logged = log.log_id_at(member.held_index()).as_ref().map(snapshot::log_position);
        let sealed = member.store().checkpoint().map(|it| it.applied);
        let has_vote =
            log.vote().is_some_and(|vote| vote.committed && vote.leader_id.term >= floor.term);
        if has_vote && logged.max(sealed) >= Some(floor.last) {
            return;
        }
    }
}

/// A leader up to release 0.2.4 never sends an entry again that a member has acknowledged to it.
fn find_loss_beyond_repair(
    own: &v1::StatusResponse,
    other: &v1::StatusResponse,
) -> Option<StaleVolume> {
    let listed = other.membership.as_ref()?.members.iter().find(|it| it.node_id == own.node_id)?;
    let held =
        listed.matched_index.filter(|_| other.folder_state() == v1::FolderState::Unspecified)?;
    let last = own.last_log_index;
    (last < held).then_some(StaleVolume::Forgot {
        node_id: own.node_id,
        seen_by: other.node_id,
        held,
        last,
    })
}
