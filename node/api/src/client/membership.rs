//! The calls that change the membership. They are safe to send twice if the request has `seen`: the second one is
//! refused with `MEMBERSHIP_CHANGED` if the first one took effect.

use super::Client;
use super::call::calls;
use super::error::Error;
use crate::v1;

calls! {
    /// Adds a node as a learner, after [`Client::join`].
    call add_learner(AddLearnerRequest) -> MembershipResponse;
    /// Makes a learner a voter.
    call promote_member(PromoteRequest) -> MembershipResponse;
    /// Removes a learner, or a voter that is not the leader.
    call remove_member(RemoveRequest) -> MembershipResponse;
}

impl Client {
    /// Lets the empty node at an endpoint request its id from the members of a store. Repeating it changes nothing.
    pub async fn join(
        &self,
        endpoint: &str,
        request: v1::JoinRequest,
    ) -> Result<v1::JoinResponse, Error> {
        let timeout = self.options().deadline;
        self.ask(endpoint, timeout, request, |mut node, it| async move { node.join(it).await })
            .await
    }
}
