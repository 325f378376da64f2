//! The items of a multiplexed call whose token is revoked or expires.

use reckon_api::{Reason, v1};
use reckon_security::capability::Key;
use reckon_security::limits::LEEWAY_SECONDS;
use reckon_testkit::eventually;
use reckon_testkit::multiplexed_call::{MultiplexedCall, read_item};
use uuid::Uuid;

use super::revocations::first_outcome;
use super::{ADMIN, append, by_id, policy, revoke, token_of};
use crate::security::store::{SecureStore, account_claims, now, with_token};

const AWAITED_EVENTS: u64 = 5;

fn new_append() -> v1::AppendRequest {
    reckon_testkit::append("orders", &Uuid::now_v7().to_string(), "{}")
}

/// Returns the number of a read that the node has begun, and that waits for further events.
async fn begin_waiting_read(call: &mut MultiplexedCall) -> u64 {
    let position = call.append(&new_append()).await.unwrap().unwrap().last_position;
    let kind = Some(v1::consistency::Kind::AtLeastPosition(position + AWAITED_EVENTS));
    let consistency = Some(v1::Consistency { kind });
    let read =
        v1::ReadRequest { stream_id: "orders".to_owned(), consistency, ..Default::default() };
    let waiting = call.send(vec![v1::MultiplexedItem { timeout_ms: 600_000, ..read_item(&read) }]);
    call.append(&new_append()).await.unwrap().unwrap();
    waiting
}

async fn end_waiting_read(store: &SecureStore) {
    for _ in 0..AWAITED_EVENTS {
        append(store, "orders", &store.token(ADMIN)).await.unwrap();
    }
}

#[tokio::test]
async fn revocation_refuses_waiting_and_later_items() {
    let root = Key::generate();
    let store = SecureStore::start(1, &policy(&root)).await;
    let token = token_of(&root);
    assert_eq!(first_outcome(&store, 0, &token).await, Ok(()));
    let mut call = MultiplexedCall::open(store.channel(0), with_token((), &token)).await.unwrap();
    let waiting = begin_waiting_read(&mut call).await;

    revoke(&store, 0, by_id(&token)).await;
    assert_eq!(call.append(&new_append()).await.unwrap(), None);
    end_waiting_read(&store).await;
    let refusal = call.answer_to(waiting).await.unwrap().unwrap_err();
    assert_eq!(Reason::of(&refusal), Some(Reason::Revoked));
    assert_eq!(Reason::of(&call.wait_for_end().await), Some(Reason::Revoked));
}

#[tokio::test]
async fn waiting_read_is_declined_after_losing_its_grant() {
    let root = Key::generate();
    let mut store = SecureStore::start(1, &policy(&root)).await;
    let token = token_of(&root);
    assert_eq!(first_outcome(&store, 0, &token).await, Ok(()));
    let mut call = MultiplexedCall::open(store.channel(0), with_token((), &token)).await.unwrap();
    let waiting = begin_waiting_read(&mut call).await;

    store.set_policy(&policy(&Key::generate())).await;
    end_waiting_read(&store).await;
    assert_eq!(call.answer_to(waiting).await.unwrap().unwrap(), None);
}

#[tokio::test]
async fn idle_call_ends_with_its_token() {
    let store = SecureStore::start(1, &policy(&Key::generate())).await;
    let call = eventually("a call opens before its token expires", || async {
        let mut claims = account_claims(ADMIN);
        claims["exp"] = (now() + 2 - LEEWAY_SECONDS).into();
        MultiplexedCall::open(store.channel(0), with_token((), &store.signer.sign(&claims)))
            .await
            .ok()
    })
    .await;
    assert_eq!(Reason::of(&call.wait_for_end().await), Some(Reason::Expired));
}
