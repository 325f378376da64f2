//! Replacement of members with lost volumes: the volume was deleted, or no machine can mount it. The specification says
//! after which time such a member is replaced.
//!
//! The member is removed first, while the other voters have a quorum without it. Then its claim and its pod are
//! deleted. The new pod gets an empty volume and joins as a new member.

use k8s_openapi::jiff::SignedDuration;

use super::membership::Store;
use super::{Action, ClaimView, Member, PodView};

/// The claim of a pod that is younger than this may not have existed yet when the claims were listed.
const CLAIM_LIST_DELAY: SignedDuration = SignedDuration::from_secs(10);

impl<'a> Store<'a> {
    /// The next member to replace: its volume is lost, and it has been away for the specified time.
    pub(super) fn member_to_replace(&self) -> Option<&'a Member> {
        let after = self.observed.desired.replace_after?;
        self.membership.members.iter().find(|member| {
            self.volume_is_lost(member) && self.time_away(member).is_some_and(|away| away >= after)
        })
    }

    /// Explains to users what happens to members with lost volumes; empty if there are none.
    pub(super) fn lost_volume_hint(&self) -> String {
        let members = self.membership.members.iter().filter(|member| self.volume_is_lost(member));
        let hints = members.map(|member| match self.observed.desired.replace_after {
            Some(_) => format!(
                "The volume of {} is lost: it was deleted, or no machine can mount it. The member \
                 is replaced after spec.remediation.replaceAfter.",
                member.name
            ),
            None => format!(
                "The volume of {} is lost: it was deleted, or no machine can mount it. Bring its \
                 machine back, or delete its claim and its pod.",
                member.name
            ),
        });
        hints.collect::<Vec<_>>().join(" ")
    }

    /// Deletes lost claims without a member, and pods that block the creation of new claims.
    pub(super) fn release_lost_volumes(&self) -> Vec<Action> {
        if self.observed.desired.replace_after.is_none() {
            return Vec::new();
        }
        let free = |ordinal: i32| {
            let mut members = self.membership.members.iter();
            ordinal < self.target && members.all(|member| self.ordinal(member) != Some(ordinal))
        };
        let claims = self.observed.claims.iter();
        let answers = |ordinal: i32| {
            let mut pods = self.observed.pods.iter();
            pods.any(|pod| pod.ordinal == ordinal && pod.node.is_some())
        };
        let lost = claims
            .filter(|claim| claim.lost && !claim.deleting && free(claim.ordinal))
            .filter(|claim| !answers(claim.ordinal));
        let delete = |claim: &ClaimView| Action::DeleteClaim {
            claim: claim.name.clone(),
            uid: claim.uid.clone(),
        };
        let pods = self.observed.pods.iter();
        let stuck = pods.filter(|pod| free(pod.ordinal) && self.lacks_its_claim(pod));
        let restart =
            |pod: &PodView| Action::RestartPod { pod: pod.name.clone(), uid: pod.uid.clone() };
        lost.map(delete).chain(stuck.map(restart)).collect()
    }

    /// Whether the claim of a pod is deleted, or will be as soon as the pod is.
    fn lacks_its_claim(&self, pod: &PodView) -> bool {
        let claim_is_gone = match self.observed.claim(pod.ordinal) {
            None => true,
            // A pod that is not scheduled does not block the deletion of its claim.
            Some(claim) => claim.deleting && pod.machine.is_some(),
        };
        let age = pod.created_at.map(|created_at| self.observed.now.duration_since(created_at));
        let old_enough = age.is_none_or(|age| age >= CLAIM_LIST_DELAY);
        claim_is_gone && old_enough && pod.node.is_none() && !pod.ready && !pod.deleting
    }

    /// How long a member has been away while the store had a leader.
    fn time_away(&self, member: &Member) -> Option<SignedDuration> {
        let mut members = self.observed.status.members.iter();
        let known = members.find(|known| known.node_id == member.node_id)?;
        Some(self.observed.now.duration_since(known.away_since.as_ref()?.0))
    }

    fn volume_is_lost(&self, member: &Member) -> bool {
        let claim = self.ordinal(member).and_then(|ordinal| self.observed.claim(ordinal));
        claim.is_some_and(|claim| claim.lost) && self.pod(member).is_none() && !self.is_up(member)
    }
}
