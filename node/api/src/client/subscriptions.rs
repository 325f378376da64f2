//! The calls of the service `Subscriptions` other than consuming and following: manage subscriptions, their checkpoints
//! and their parked events.
//!
//! All of them are safe to send twice: creating an existing definition succeeds, setting a checkpoint again has no
//! effect, and events that are no longer parked are ignored.

use futures::stream::BoxStream;

use super::call::calls;
use super::error::Error;
use super::{Client, pages};
use crate::v1::{self, subscription_ref};

impl v1::SubscriptionRef {
    /// Identifies a subscription by its name.
    pub fn named(name: impl Into<String>) -> Self {
        Self { kind: Some(subscription_ref::Kind::Name(name.into())) }
    }

    /// Identifies a subscription by its key, a UUID.
    pub fn keyed(key: impl Into<String>) -> Self {
        Self { kind: Some(subscription_ref::Kind::Key(key.into())) }
    }
}

impl From<&str> for v1::SubscriptionRef {
    fn from(name: &str) -> Self {
        Self::named(name)
    }
}

impl From<String> for v1::SubscriptionRef {
    fn from(name: String) -> Self {
        Self::named(name)
    }
}

calls! {
    /// Creates a subscription. If it exists with the same definition, nothing changes; with another definition, the
    /// call is refused.
    call create_subscription(CreateSubscriptionRequest) -> CreateSubscriptionResponse;
    /// Changes the definition of a subscription. Fields that determine which events are selected cannot change.
    call update_subscription(UpdateSubscriptionRequest) -> UpdateSubscriptionResponse;
    /// Deletes a subscription with its checkpoint and its list of parked events. If the first answer is lost, the retry
    /// may fail because the subscription does not exist any more.
    call delete_subscription(DeleteSubscriptionRequest) -> DeleteSubscriptionResponse;
    /// Tests whether a subscription exists.
    call subscription_exists(ExistsSubscriptionRequest) -> ExistsSubscriptionResponse;
    /// Moves the checkpoint backward or forward.
    call_long reset_subscription(ResetSubscriptionRequest) -> ResetSubscriptionResponse;
    /// Acknowledges all events up to and including one. Never moves the checkpoint backward.
    call ack_subscription(AckRequest) -> AckResponse;
    /// Delivers parked events again. If the first answer is lost, the retry counts only the events that were still
    /// parked.
    call_long replay_parked(ReplayParkedRequest) -> ReplayParkedResponse;
    /// Discards parked events. If the first answer is lost, the retry counts only the events that were still parked.
    call_long discard_parked(DiscardParkedRequest) -> DiscardParkedResponse;
    /// Returns the health of one subscription or of all. One attempt may use the whole deadline, because events are
    /// counted.
    call_long subscription_health(SubscriptionHealthRequest) -> SubscriptionHealthResponse;
}

impl Client {
    /// Returns a subscription with its definition and checkpoint.
    pub async fn get_subscription(
        &self,
        request: v1::GetSubscriptionRequest,
    ) -> Result<v1::Subscription, Error> {
        let answer = self.call(request).await?;
        answer.subscription.ok_or_else(|| Error::Protocol {
            message: "the answer to Get has no subscription".to_owned(),
        })
    }

    /// Lists subscriptions in the byte order of their names. The list begins at the request's `page_token` and includes
    /// all further pages. An error ends it.
    pub fn list_subscriptions(
        &self,
        request: v1::ListSubscriptionsRequest,
    ) -> BoxStream<'static, Result<v1::Subscription, Error>> {
        let client = self.clone();
        pages::items("subscriptions", request.page_token.clone(), move |page_token| {
            let (client, request) = (client.clone(), request.clone());
            async move {
                let request = v1::ListSubscriptionsRequest { page_token, ..request };
                let page = client.call(request).await?;
                Ok((page.subscriptions, page.next_page_token))
            }
        })
    }

    /// Lists parked events in the order in which they were parked. The list begins at the request's `page_token` and
    /// includes all further pages. An error ends it.
    pub fn list_parked(
        &self,
        request: v1::ListParkedRequest,
    ) -> BoxStream<'static, Result<v1::ParkedEvent, Error>> {
        let client = self.clone();
        pages::items("parked events", request.page_token.clone(), move |page_token| {
            let (client, request) = (client.clone(), request.clone());
            async move {
                let request = v1::ListParkedRequest { page_token, ..request };
                let page = client.call(request).await?;
                Ok((page.events, page.next_page_token))
            }
        })
    }
}
