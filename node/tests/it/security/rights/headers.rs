//! The node checks credentials when the headers of a call arrive, and again with its message.

use futures::channel::mpsc;
use futures::stream;
use prost::Message as _;
use reckon_api::Reason;
use reckon_testkit::{DEADLINE, eventually};

use super::methods::send;
use super::{CHECKOUT, CHECKOUT_POLICY, append, open_consumer, refusal};
use crate::security::store::SecureStore;

#[tokio::test]
async fn caller_without_grant_is_refused_by_headers() {
    let store = SecureStore::start(1, CHECKOUT_POLICY).await;
    let (plain, tls) = (store.node(0).channel(), store.channel(0));
    let stranger = store.token("other/default");
    for (channel, token, reason) in [
        (&plain, None, Reason::TlsRequired),
        (&tls, None, Reason::CredentialsRequired),
        (&tls, Some("no-token"), Reason::ParseError),
        (&tls, Some(stranger.as_str()), Reason::InsufficientPermissions),
    ] {
        for method in ["Streams/Append", "Health/WatchHealth"] {
            let answer =
                tokio::time::timeout(DEADLINE, send(channel, method, stream::pending(), token));
            assert_eq!(refusal(answer.await.unwrap()), Some(reason), "{method}");
        }
    }
    assert_eq!(admitted_connections(&store).await, 0);
}

#[tokio::test]
async fn late_message_needs_the_current_grant() {
    for (method, message) in [
        ("Streams/Append", append("orders-1").encode_to_vec()),
        ("Subscriptions/Consume", open_consumer("billing").encode_to_vec()),
    ] {
        let mut store = SecureStore::start(1, CHECKOUT_POLICY).await;
        let (channel, token) = (store.channel(0), store.token(CHECKOUT));
        let (sender, body) = mpsc::unbounded();
        let change = async {
            eventually("the headers are accepted", || async {
                (admitted_connections(&store).await == 1).then_some(())
            })
            .await;
            store
                .set_policy(
                    &CHECKOUT_POLICY.replace("orders-*", "other").replace("billing", "other"),
                )
                .await;
            sender.unbounded_send(message).unwrap();
            sender.close_channel();
        };
        let (answer, ()) = tokio::join!(send(&channel, method, body, Some(&token)), change);
        assert_eq!(refusal(answer), Some(Reason::InsufficientPermissions), "{method}");
    }
}

async fn admitted_connections(store: &SecureStore) -> u64 {
    let metrics = store.metrics(0).await;
    let line = metrics.lines().find(|line| line.starts_with("reckon_client_connections{")).unwrap();
    line.rsplit_once(' ').unwrap().1.parse().unwrap()
}
