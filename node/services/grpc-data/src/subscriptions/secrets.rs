//! Returns the secrets of a sink only to callers that may consume or change its subscription. The node that receives a
//! call decides that, because the leader sees only the member that has forwarded it.

use std::sync::Arc;

use reckon_api::v1;
use reckon_requests::callers::Caller;
use reckon_requests::wire;
use reckon_security::right::{Action, Resource};
use tonic::{Request, Status};

use super::SubscriptionsService;

impl SubscriptionsService {
    pub async fn get(
        &self,
        request: Request<v1::GetSubscriptionRequest>,
    ) -> Result<v1::GetSubscriptionResponse, Status> {
        let caller = request.extensions().get::<Arc<Caller>>().cloned();
        let mut answer = self.get_in_full(request).await?;
        hide_secrets(caller.as_deref(), answer.subscription.as_mut_slice());
        Ok(answer)
    }

    pub async fn list(
        &self,
        request: Request<v1::ListSubscriptionsRequest>,
    ) -> Result<v1::ListSubscriptionsResponse, Status> {
        let caller = request.extensions().get::<Arc<Caller>>().cloned();
        let mut answer = self.list_in_full(request).await?;
        hide_secrets(caller.as_deref(), &mut answer.subscriptions);
        Ok(answer)
    }
}

/// `None`: the node has no security folder.
fn hide_secrets(caller: Option<&Caller>, subscriptions: &mut [v1::Subscription]) {
    let Some(caller) = caller else { return };
    for definition in subscriptions.iter_mut().filter_map(|it| it.definition.as_mut()) {
        let is_allowed =
            |action| caller.rights().allows(action, Resource::Subscription(&definition.name));
        if !is_allowed(Action::SubscriptionConsume) && !is_allowed(Action::SubscriptionCreate) {
            wire::hide_sink_secrets(definition);
        }
    }
}
