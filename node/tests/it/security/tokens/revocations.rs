//! Revocations survive absent members, restarts, lost quorums and restores.

use reckon_api::v1::backups_client::BackupsClient;
use reckon_api::v1::cluster_client::ClusterClient;
use reckon_api::v1::revocation_target::Kind;
use reckon_api::v1::security_client::SecurityClient;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::v1::subscriptions_client::SubscriptionsClient;
use reckon_api::{Reason, v1};
use reckon_node::security::revocations::STREAM;
use reckon_security::capability::{self, Draft, Key};
use reckon_security::right::{Action, Actions, Scope};
use reckon_testkit::{NodeProcess, eventually};
use tempfile::TempDir;

use super::{ADMIN, append, by_id, outcome, policy, probe, revoke, token_of, wait_for_outcome};
use crate::security::store::{ISSUER, STORE, SecureStore, account_claims, now, with_token};

/// Unlike a request for the status, this call needs current revocations. It needs no leader.
async fn check_expression(store: &SecureStore, index: usize, token: &str) -> Result<(), Reason> {
    let request = with_token(v1::CheckExpressionRequest { expression: "true".to_owned() }, token);
    outcome(StreamsClient::new(store.channel(index)).check_expression(request).await)
}

/// The first decision of a node that starts.
pub async fn first_outcome(store: &SecureStore, index: usize, token: &str) -> Result<(), Reason> {
    eventually("the node checks tokens", || async {
        let answer = check_expression(store, index, token).await;
        (answer != Err(Reason::NotReady)).then_some(answer)
    })
    .await
}

#[tokio::test]
async fn each_target_is_revoked_listed_and_undone() {
    let root = Key::generate();
    let store = SecureStore::start(1, &policy(&root)).await;
    let (signed, account) = (token_of(&root), store.token(ADMIN));
    let of_kind = |kind| v1::RevocationTarget { kind: Some(kind) };
    let mut client = SecurityClient::new(store.admin(0));
    for (target, token) in [
        (by_id(&signed), &signed),
        (by_id(&account), &account),
        (of_kind(Kind::Issuer(root.did().to_owned())), &signed),
        (of_kind(Kind::IssuedBeforeUs((now() - 1) * 1_000_000)), &signed),
    ] {
        let entry = revoke(&store, 0, target.clone()).await;
        assert_eq!(probe(&store, 0, token).await, Err(Reason::Revoked), "{target:?}");
        assert_eq!(revoke(&store, 0, target.clone()).await, entry);

        let request = v1::CheckRevocationRequest { target: Some(target.clone()) };
        let checked = client.check_revocation(request).await.unwrap().into_inner();
        assert_eq!(checked.revocation.as_ref(), Some(&entry));
        let listed = client.list_revocations(v1::ListRevocationsRequest::default()).await;
        assert_eq!(listed.unwrap().into_inner().revocations, [entry]);

        for undone in [true, false] {
            let request = v1::UndoRevocationRequest { target: Some(target.clone()) };
            assert_eq!(client.undo_revocation(request).await.unwrap().into_inner().undone, undone);
        }
        assert_eq!(probe(&store, 0, token).await, Ok(()), "{target:?}");
    }

    assert_eq!(append(&store, STREAM, &account).await, Err(Reason::InvalidArgument));
    let request = v1::DeleteRequest { stream_id: STREAM.to_owned(), expectation: None };
    let deleted = StreamsClient::new(store.admin(0)).delete(request).await;
    assert_eq!(outcome(deleted), Err(Reason::InvalidArgument));
}

#[tokio::test]
async fn revocation_survives_absence_lost_quorum_and_fence() {
    let root = Key::generate();
    let mut store = SecureStore::start(3, &policy(&root)).await;
    let leader = store.ready().await;
    let (follower, absent) = ((leader + 1) % 3, (leader + 2) % 3);
    let (lost, valid, application) = (token_of(&root), token_of(&root), store.token("shop/app"));

    store.processes.nodes[absent].kill();
    revoke(&store, leader, by_id(&application)).await;
    let entry = revoke(&store, follower, by_id(&lost)).await;
    assert_eq!(entry.revoked_by, "system:serviceaccount:shop:admin");
    assert_eq!(probe(&store, follower, &lost).await, Err(Reason::Revoked));
    store.processes.nodes[absent].start();
    assert_eq!(first_outcome(&store, absent, &application).await, Err(Reason::Revoked));

    // A member without a quorum accepts only administrators, and finds the last revocation in its log.
    store.processes.nodes.iter_mut().for_each(NodeProcess::kill);
    store.processes.nodes[follower].start();
    eventually("the node answers", || async { store.status(follower).await.ok() }).await;
    assert_eq!(probe(&store, follower, &valid).await, Ok(()));
    assert_eq!(first_outcome(&store, follower, &lost).await, Err(Reason::Revoked));
    assert_eq!(first_outcome(&store, follower, &valid).await, Ok(()));
    assert_eq!(probe(&store, follower, &store.token("shop/app")).await, Err(Reason::NotReady));
    let draft = Draft::new(STORE, &[Action::ClusterRead.into()], &[Scope::All], now());
    let observer = capability::create(&root, &draft).unwrap();
    assert_eq!(probe(&store, follower, &observer).await, Ok(()));
    assert_eq!(check_expression(&store, follower, &observer).await, Err(Reason::NotReady));

    let request = v1::FenceRequest {
        volume_id: store.status(follower).await.unwrap().volume_id,
        nonce: "first".to_owned(),
        reason: "lost quorum".to_owned(),
        older_copy: false,
    };
    ClusterClient::new(store.admin(follower)).fence(request).await.unwrap();
    store.processes.nodes[follower].kill();
    store.processes.nodes[follower].start();
    assert_eq!(first_outcome(&store, follower, &lost).await, Err(Reason::Revoked));
    assert_eq!(probe(&store, follower, &valid).await, Ok(()));
}

#[tokio::test]
async fn revocation_that_locks_out_caller_is_refused() {
    let root = Key::generate();
    let store = SecureStore::start(1, &policy(&root)).await;
    let mut claims = account_claims(ADMIN);
    claims.as_object_mut().unwrap().remove("iat");
    for (kind, token) in [
        (Kind::Issuer(ISSUER.to_owned()), store.token(ADMIN)),
        (Kind::Issuer(root.did().to_owned()), token_of(&root)),
        (Kind::IssuedBeforeUs(1_000_000), store.signer.sign(&claims)),
    ] {
        let target = Some(v1::RevocationTarget { kind: Some(kind) });
        let request = with_token(v1::RevokeRequest { target, ..Default::default() }, &token);
        let answer = SecurityClient::new(store.channel(0)).revoke(request).await;
        assert_eq!(outcome(answer), Err(Reason::InvalidArgument));
        assert_eq!(probe(&store, 0, &token).await, Ok(()));
    }
}

#[tokio::test]
async fn follower_sends_no_event_after_a_revocation() {
    let root = Key::generate();
    let store = SecureStore::start(3, &policy(&root)).await;
    let leader = store.ready().await;
    let follower = (leader + 1) % 3;
    for stream in ["a", "b", "c", "d"] {
        let token = token_of(&root);
        assert_eq!(first_outcome(&store, follower, &token).await, Ok(()));
        let selector = v1::Selector { kind: Some(v1::selector::Kind::Stream(stream.to_owned())) };
        let request = v1::FollowRequest { selector: Some(selector), ..Default::default() };
        let mut client = SubscriptionsClient::new(store.channel(follower));
        let mut answers = client.follow(with_token(request, &token)).await.unwrap().into_inner();
        let admin = store.token(ADMIN);
        append(&store, "other", &admin).await.unwrap();
        revoke(&store, leader, by_id(&token)).await;
        append(&store, stream, &admin).await.unwrap();
        let refusal = loop {
            match answers.message().await {
                Ok(answer) => assert!(!format!("{:?}", answer.unwrap()).contains("event_id")),
                Err(status) => break status,
            }
        };
        assert_eq!(Reason::of(&refusal), Some(Reason::Revoked));
    }
}

#[tokio::test]
async fn revocation_reaches_a_paused_member() {
    let root = Key::generate();
    let store = SecureStore::start(3, &policy(&root)).await;
    let (leader, lost) = (store.ready().await, token_of(&root));
    let paused = (leader + 1) % 3;
    assert_eq!(first_outcome(&store, paused, &lost).await, Ok(()));
    let mut client = SecurityClient::new(store.channel(paused));
    let undo = || with_token(v1::UndoRevocationRequest { target: Some(by_id(&lost)) }, &lost);
    client.undo_revocation(undo()).await.unwrap();

    store.node(paused).pause();
    revoke(&store, leader, by_id(&lost)).await;
    store.node(paused).resume();
    // The member may still accept the token, but the leader does not.
    client.undo_revocation(undo()).await.unwrap_err();
    for index in 0..3 {
        wait_for_outcome(&store, index, &lost, Err(Reason::Revoked)).await;
    }
}

#[tokio::test]
async fn checkpoint_carries_revocation_at_held_feature_level() {
    let root = Key::generate();
    let settings = ["updates.hold_feature_level=true", "log.retain_bytes=0"];
    let mut store = SecureStore::prepare(3, &policy(&root), &settings);
    store.processes.nodes.iter_mut().for_each(NodeProcess::start);
    let (leader, lost) = (store.ready().await, token_of(&root));
    let absent = (leader + 1) % 3;
    store.processes.nodes[absent].kill();
    revoke(&store, leader, by_id(&lost)).await;
    // The leader purges its log up to a checkpoint.
    for _ in 0..2 {
        let request = v1::CheckpointRequest { wait: true };
        ClusterClient::new(store.admin(leader)).checkpoint(request).await.unwrap();
    }
    store.processes.nodes[absent].start();
    store.ready().await;
    wait_for_outcome(&store, absent, &lost, Err(Reason::Revoked)).await;
}

#[tokio::test]
async fn restored_store_refuses_older_capability_tokens() {
    let root = Key::generate();
    let mut store = SecureStore::start(1, &policy(&root)).await;
    eventually("the store has the newest feature level", || async {
        let status = store.status(0).await.ok()?;
        (status.feature_level == status.feature_level_max).then_some(())
    })
    .await;
    let (older, lost) = (token_of(&root), store.token(ADMIN));
    revoke(&store, 0, by_id(&lost)).await;
    let backups = TempDir::new().unwrap();
    let url = format!("file://{}/kept", backups.path().display());
    let request = v1::CreateBackupRequest { url: url.clone(), ..Default::default() };
    let mut progress =
        BackupsClient::new(store.admin(0)).create(request).await.unwrap().into_inner();
    while progress.message().await.unwrap().is_some() {}

    let node = &mut store.processes.nodes[0];
    node.kill();
    std::fs::remove_dir_all(&node.data).unwrap();
    node.set("formation.mode=operator");
    node.start();
    wait_for_outcome(&store, 0, &older, Ok(())).await;
    let request = v1::RestoreRequest {
        url,
        cluster_id: "restored".to_owned(),
        volume_id: store.status(0).await.unwrap().volume_id,
        activate: true,
        ..Default::default()
    };
    let mut progress = BackupsClient::new(store.channel(0))
        .restore(with_token(request, &older))
        .await
        .unwrap()
        .into_inner();
    while progress.message().await.unwrap().is_some() {}

    assert_eq!(first_outcome(&store, 0, &older).await, Err(Reason::Revoked));
    assert_eq!(first_outcome(&store, 0, &lost).await, Err(Reason::Revoked));
    let draft = Draft::new(STORE, &[Actions::ALL], &[Scope::All], now());
    assert_eq!(first_outcome(&store, 0, &capability::create(&root, &draft).unwrap()).await, Ok(()));
    // Pods keep their tokens.
    let mut claims = account_claims(ADMIN);
    claims["iat"] = (now() - 300).into();
    assert_eq!(first_outcome(&store, 0, &store.signer.sign(&claims)).await, Ok(()));
}
