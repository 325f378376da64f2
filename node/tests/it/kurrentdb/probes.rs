//! What programs call before their first append: health checks by HTTP, and the start of system projections.

use reckon_kurrentdb_api::projections::projections_client::ProjectionsClient;
use reckon_kurrentdb_api::{self as api, projections};

use super::one_node;
use crate::console::fetch;

#[tokio::test]
async fn http1_reaches_only_the_probes() {
    let (store, _) = one_node(&[]).await;
    for (request, status, text) in [
        ("GET /health/live", "204", ""),
        ("HEAD /health/live?liveCode=200", "200", ""),
        ("GET /ping", "200", "successfully handled"),
        ("GET /info", "200", r#""state":"leader""#),
        ("POST /reckon.v1.Streams/Delete", "404", "serves gRPC"),
    ] {
        let answer = fetch(store.nodes[0].client, request, "host: localhost").await;
        assert!(answer[9..].starts_with(status) && answer.contains(text), "{request}: {answer}");
    }
}

#[tokio::test]
async fn only_system_projections_can_be_enabled() {
    let (_store, caller) = one_node(&[]).await;
    let mut client = ProjectionsClient::new(caller.channel);
    let named =
        |name: &str| projections::NamedRequest { name: Some(api::Text { text: name.to_owned() }) };
    client.enable(named("$by_category")).await.unwrap();
    assert!(
        client.enable(named("own")).await.unwrap_err().message().contains("no user projections")
    );
}
