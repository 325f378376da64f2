//! The secrets in the definition of a sink.

use reckon_api::v1;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::v1::subscriptions_client::SubscriptionsClient;

use super::{definition, start};
use crate::security::store::with_token;

const URL: &str = "https://ann:letmein@a.test/in?sig=letmein";

const POLICY: &str = r#"{"grants": [
    {"to": {"serviceAccount": "shop/checkout"}, "can": ["subscription/list", "subscription/consume", "stream/read", "stream/subscribe"], "on": ["*"]},
    {"to": {"serviceAccount": "shop/viewer"}, "can": ["subscription/list", "stream/read", "stream/subscribe"], "on": ["*"]}
]}"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_consumers_and_owners_see_sink_secrets() {
    let store = start(3, POLICY).await;
    let leader = store.ready().await;
    let headers = [("x-key".to_owned(), "letmein".to_owned())].into();
    let sink = Some(v1::Sink { url: URL.to_owned(), headers, ..v1::Sink::default() });
    let definition = Some(v1::SubscriptionDefinition { sink, ..definition("crm", "a") });
    let mut admin = SubscriptionsClient::new(store.admin(leader));
    admin.create(v1::CreateSubscriptionRequest { definition, ..Default::default() }).await.unwrap();
    let viewer = store.token("shop/viewer");

    for index in [leader, (leader + 1) % 3] {
        let client = || SubscriptionsClient::new(store.channel(index));
        let get = async |token: &str| {
            let request = v1::GetSubscriptionRequest { subscription: Some("crm".into()) };
            let answer = client().get(with_token(request, token)).await.unwrap();
            answer.into_inner().subscription.unwrap().definition.unwrap()
        };
        let hidden = get(&viewer).await;
        let list = with_token(v1::ListSubscriptionsRequest::default(), &viewer);
        let listed = client().list(list).await.unwrap();

        let notices = async |token: &str| {
            let mut streams = StreamsClient::new(store.channel(index));
            let stream_id = "$subscriptions".to_owned();
            let read = with_token(v1::ReadRequest { stream_id, ..Default::default() }, token);
            let mut events = streams.read(read).await.unwrap().into_inner();
            let mut stored = Vec::new();
            while let Some(message) = events.message().await.unwrap() {
                stored.push(message);
            }
            let watch = v1::WatchRequest { from_position: Some(0), ..Default::default() };
            let mut notices = streams.watch(with_token(watch, token)).await.unwrap().into_inner();
            let _header = notices.message().await.unwrap();
            let notice = notices.message().await.unwrap();
            [format!("{stored:?}"), format!("{notice:?}")]
        };
        let definitions = [format!("{hidden:?}"), format!("{listed:?}")];
        for shown in [definitions, notices(&viewer).await].concat() {
            assert!(shown.contains("a.test/in") && !shown.contains("letmein"), "{shown}");
        }
        for shown in notices(&store.token("shop/checkout")).await {
            assert!(shown.contains("letmein") && !shown.contains("ann:letmein"), "{shown}");
        }

        let definition = Some(v1::SubscriptionDefinition { pool_size: 2, ..hidden });
        admin
            .update(v1::UpdateSubscriptionRequest { definition, expected_revision: 0 })
            .await
            .unwrap();
        let sink = get(&store.token("shop/checkout")).await.sink.unwrap();
        assert_eq!((sink.url.as_str(), sink.headers["x-key"].as_str()), (URL, "letmein"));
    }
}
