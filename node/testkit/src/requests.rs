//! Requests to one node that the tests of several services send.

use futures::{StreamExt as _, TryStreamExt as _};
use reckon_api::v1;

use crate::NodeProcess;

/// The envelope of a request between members.
pub fn envelope(from_node_id: u64, to: &v1::StatusResponse) -> v1::Envelope {
    v1::Envelope {
        cluster_id: to.cluster_id.clone(),
        epoch: to.epoch,
        from_node_id,
        to_node_id: to.node_id,
        held_index: 0,
    }
}

/// Builds an append of one event to one stream.
pub fn append(stream: &str, event_id: &str, data: &str) -> v1::AppendRequest {
    v1::AppendRequest {
        appends: vec![v1::StreamAppend {
            stream_id: stream.to_owned(),
            expectation: None,
            events: vec![v1::NewEvent {
                event_id: Some(event_id.to_owned()),
                event_type: "Tested".to_owned(),
                data: data.to_owned().into(),
                ..v1::NewEvent::default()
            }],
        }],
        condition: None,
        history: None,
    }
}

/// Registers so many subscriptions that they do not fit in one message between members. Returns their number.
pub async fn create_subscriptions_beyond_one_message(node: &NodeProcess) -> u64 {
    const SUBSCRIPTIONS: u64 = 320;
    let condition = |number| v1::PayloadCondition {
        field: format!("a{number}"),
        value: format!("\"{}\"", "x".repeat(4_000)),
        ..v1::PayloadCondition::default()
    };
    let conditions: Vec<_> = (0..14).map(condition).collect();
    let payload = v1::EventPayload { conditions, expression: String::new() };
    let kind = Some(v1::selector::Kind::EventPayload(payload));
    let creating = (0..SUBSCRIPTIONS).map(|number| {
        let definition = v1::SubscriptionDefinition {
            name: format!("large-{number}"),
            selector: Some(v1::Selector { kind: kind.clone() }),
            ..v1::SubscriptionDefinition::default()
        };
        let request =
            v1::CreateSubscriptionRequest { definition: Some(definition), ..Default::default() };
        let mut subscriptions = node.subscriptions();
        async move { subscriptions.create(request).await }
    });
    let created = futures::stream::iter(creating).buffer_unordered(8);
    created.try_for_each(|_created| async { Ok(()) }).await.expect("subscriptions");
    SUBSCRIPTIONS
}

/// Counts the subscriptions in the state of one node.
pub async fn count_subscriptions(node: &NodeProcess) -> Result<u64, tonic::Status> {
    let mut found = 0;
    let mut page_token = String::new();
    loop {
        let request =
            v1::ListSubscriptionsRequest { page_token, ..v1::ListSubscriptionsRequest::default() };
        let page = node.subscriptions().list(request).await?.into_inner();
        found += page.subscriptions.len() as u64;
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(found);
        }
    }
}

/// Reads all events through one node.
pub async fn read_all(node: &NodeProcess) -> Result<Vec<v1::Event>, tonic::Status> {
    let mut stream = node.streams().read_all(v1::ReadAllRequest::default()).await?.into_inner();
    let mut events = Vec::new();
    while let Some(message) = stream.message().await? {
        if let Some(v1::read_all_response::Message::Events(batch)) = message.message {
            events.extend(batch.events);
        }
    }
    Ok(events)
}
