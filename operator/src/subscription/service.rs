//! Calls to a store's `Subscriptions` service, over the connections to its nodes. Each call has a timeout.

use std::time::Duration;

use reckon_api::v1::subscription_ref::Kind;
use reckon_api::v1::subscriptions_client::SubscriptionsClient;
use reckon_api::{Reason, v1};
use tonic::Status;
use tonic::transport::Channel;

use crate::nodes::{Address, Nodes, with_timeout};

/// The timeout of a read, including the time to forward it to the leader.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout of a change. The node answers after a majority has committed it.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(8);

/// The subscriptions of the store that a node belongs to.
#[derive(Debug)]
pub struct Service<'a> {
    nodes: &'a Nodes,
    address: &'a Address,
}

impl<'a> Service<'a> {
    /// Uses this node. Every node accepts all calls.
    pub fn new(nodes: &'a Nodes, address: &'a Address) -> Self {
        Self { nodes, address }
    }

    fn client(&self) -> SubscriptionsClient<Channel> {
        SubscriptionsClient::new(self.nodes.channel(self.address))
    }

    /// The subscription with this name, if it exists.
    pub async fn get(&self, name: &str) -> Result<Option<v1::Subscription>, Status> {
        let mut client = self.client();
        let request = v1::GetSubscriptionRequest { subscription: Some(by_name(name)) };
        let answer = with_timeout(READ_TIMEOUT, |it| client.get(it), request).await;
        match answer {
            Ok(answer) => match answer.subscription {
                Some(subscription) => Ok(Some(subscription)),
                None => Err(Status::internal("the answer has no subscription in it")),
            },
            Err(status) if is_not_found(&status) => Ok(None),
            Err(status) => Err(status),
        }
    }

    /// The health of the subscription with this name.
    pub async fn health(&self, name: &str) -> Result<Option<v1::SubscriptionHealth>, Status> {
        let mut client = self.client();
        let request = v1::SubscriptionHealthRequest { subscription: Some(by_name(name)) };
        let answer = with_timeout(READ_TIMEOUT, |it| client.health(it), request).await?;
        Ok(answer.subscriptions.into_iter().find(|health| health.name == name))
    }

    /// Registers a subscription, and returns what the store has. An equal subscription is left unchanged.
    pub async fn create(
        &self,
        definition: v1::SubscriptionDefinition,
        accept_incomplete: bool,
    ) -> Result<Option<v1::Subscription>, Status> {
        let mut client = self.client();
        let request = v1::CreateSubscriptionRequest {
            definition: Some(definition),
            accept_incomplete,
            ..Default::default()
        };
        with_timeout(CHANGE_TIMEOUT, |it| client.create(it), request)
            .await
            .map(|answer| answer.subscription)
    }

    /// Changes the definition of a subscription, and returns what the store has.
    pub async fn update(
        &self,
        definition: v1::SubscriptionDefinition,
    ) -> Result<Option<v1::Subscription>, Status> {
        let mut client = self.client();
        let request =
            v1::UpdateSubscriptionRequest { definition: Some(definition), expected_revision: 0 };
        with_timeout(CHANGE_TIMEOUT, |it| client.update(it), request)
            .await
            .map(|answer| answer.subscription)
    }

    /// Deletes a subscription. It is not an error if it does not exist.
    pub async fn delete(&self, name: &str) -> Result<(), Status> {
        let mut client = self.client();
        let request = v1::DeleteSubscriptionRequest {
            subscription: Some(by_name(name)),
            r#type: String::new(),
        };
        let answer = with_timeout(CHANGE_TIMEOUT, |it| client.delete(it), request).await;
        match answer {
            Err(status) if !is_not_found(&status) => Err(status),
            _ => Ok(()),
        }
    }
}

fn by_name(name: &str) -> v1::SubscriptionRef {
    v1::SubscriptionRef { kind: Some(Kind::Name(name.to_owned())) }
}

fn is_not_found(status: &Status) -> bool {
    Reason::of(status) == Some(Reason::SubscriptionNotFound)
}
