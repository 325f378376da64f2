//! Tests chains of tokens, revocations, the end of open calls, and OIDC.

mod chains;
mod leases;
mod multiplexed;
mod oidc;
mod revocations;
mod successors;

use reckon_api::v1::cluster_client::ClusterClient;
use reckon_api::v1::revocation_target::Kind;
use reckon_api::v1::security_client::SecurityClient;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::{Reason, v1};
use reckon_security::capability::{self, Draft, Key};
use reckon_security::right::{Actions, Scope};
use reckon_testkit::eventually;
use serde_json::json;
use tonic::Status;
use uuid::Uuid;

use super::store::{STORE, SecureStore, now, with_token};

const ADMIN: &str = "shop/admin";

/// A policy that grants all rights to a key and to [`ADMIN`].
fn policy(root: &Key) -> String {
    let grants = [json!({"did": root.did()}), json!({"serviceAccount": ADMIN})]
        .map(|to| json!({"to": to, "can": ["*"]}));
    json!({"grants": grants}).to_string()
}

/// A token with all rights, issued ten seconds ago.
fn token_of(key: &Key) -> String {
    capability::create(key, &Draft::new(STORE, &[Actions::ALL], &[Scope::All], now() - 10)).unwrap()
}

/// Reduces an answer to the reason of its refusal. An error of the connection counts as `NOT_READY`.
fn outcome<T>(answer: Result<T, Status>) -> Result<(), Reason> {
    answer.map(drop).map_err(|status| Reason::of(&status).unwrap_or(Reason::NotReady))
}

async fn append(store: &SecureStore, stream: &str, token: &str) -> Result<(), Reason> {
    let request = reckon_testkit::append(stream, &Uuid::now_v7().to_string(), "{}");
    outcome(StreamsClient::new(store.channel(0)).append(with_token(request, token)).await)
}

/// Requests the status of a node with a token.
async fn probe(store: &SecureStore, index: usize, token: &str) -> Result<(), Reason> {
    let request = with_token(v1::StatusRequest {}, token);
    outcome(ClusterClient::new(store.channel(index)).status(request).await)
}

async fn wait_for_outcome(
    store: &SecureStore,
    index: usize,
    token: &str,
    expected: Result<(), Reason>,
) {
    eventually(&format!("node {index} answers {expected:?}"), || async {
        (probe(store, index, token).await == expected).then_some(())
    })
    .await;
}

fn by_id(token: &str) -> v1::RevocationTarget {
    v1::RevocationTarget { kind: Some(Kind::TokenId(capability::id(token).unwrap())) }
}

async fn revoke(store: &SecureStore, index: usize, target: v1::RevocationTarget) -> v1::Revocation {
    let request =
        v1::RevokeRequest { target: Some(target), reason: "lost".to_owned(), ..Default::default() };
    let request = with_token(request, &store.token(ADMIN));
    let answer = SecurityClient::new(store.channel(index)).revoke(request).await;
    answer.unwrap().into_inner().revocation.unwrap()
}
