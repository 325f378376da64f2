//! Passwords, and the rights that each call needs.

use reckon_api::v1;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_kurrentdb_api::gossip::gossip_client::GossipClient;
use reckon_kurrentdb_api::{self as api, groups};
use reckon_security::password;
use reckon_testkit::eventually;

use super::caller::{
    ANY, Caller, event, events, from, group, next, refusal, resolved, with_prefixes,
};
use super::records::{append_records, records};
use super::{policy, secure_store};

#[tokio::test]
async fn narrow_grant_shows_no_other_events() {
    let (mut store, _, password) = secure_store(1).await;
    let admin = Caller { channel: store.admin(0), login: Some("certificate:unused".to_owned()) };
    let user = Caller { channel: store.channel(0), login: Some(format!("checkout:{password}")) };
    admin.append("salary-1", ANY, events(1)).await;
    user.append("order-1", ANY, events(1)).await;
    user.append(
        "order-2",
        ANY,
        ["0@salary-1", "0@order-1"].map(|it| event(api::LINK_TYPE, it)).to_vec(),
    )
    .await;
    for (options, expected) in [
        (resolved(from("order-2", 0)), "0@order-2> 1@order-2>0@order-1"),
        (resolved(from("$ce-order", 2)), "2@$ce-order> 3@$ce-order>0@order-1"),
        (with_prefixes(from("$all", 3), "order-1 order-2"), "0@order-2 1@order-2"),
        (with_prefixes(from("$all", 0), "order- salary-"), "access-denied"),
        (from("$all", 0), "access-denied"),
        (from("$et-Placed", 0), "access-denied"),
        (from("$streams", 0), "access-denied"),
        (from("$category-salary", 0), "access-denied"),
        (from("$$$ce-order", 0), "not-found"),
        (from("$$salary-1", 0), "access-denied"),
        (from("salary-none", 0), "access-denied"),
    ] {
        assert_eq!(user.read(options.clone()).await, expected, "{options:?}");
    }
    for request in [records("order-3 salary-1", &[]), records("order-3", &[("salary-1", 0)])] {
        assert_eq!(append_records(&user, request).await, "PermissionDenied");
    }
    let resolving = groups::Settings { resolve_links: true, ..Default::default() };
    user.groups().create(user.request(group("order-2", resolving.clone()))).await.unwrap();
    let denied =
        user.groups().create(user.request(group("salary-1", resolving))).await.unwrap_err();
    assert_eq!(refusal(&denied), "access-denied");
    let (_requests, mut consumer) = user.consume("order-2", 1).await.unwrap();
    assert_eq!(next(&mut consumer, 2).await, "confirmed 0@order-2>");
    let mut subscription = user.subscribe(from("order-1", 0)).await;
    assert_eq!(next(&mut subscription, 2).await, "confirmed caught-up");

    store.set_policy(&policy(&password, &["stream/append"])).await;
    assert_eq!(next(&mut subscription, 1).await, "access-denied");
    assert_eq!(next(&mut consumer, 1).await, "access-denied");
    assert_eq!(user.set_metadata("order-1", r#"{"own": 1}"#).await, "ok:0");
    assert_eq!(user.set_metadata("order-1", r#"{"$maxCount": 1}"#).await, "access-denied");
    assert_eq!(user.delete("order-1").await, "access-denied");

    assert_eq!(admin.set_metadata("order-1", r#"{"$maxCount": 1}"#).await, "ok:1");
    let is_audited =
        |line: &str| line.contains("stream/delete") && line.contains("reckon:operator");
    eventually("the limit is audited", || async {
        store.log(0).lines().any(is_audited).then_some(())
    })
    .await;
    assert!(!store.log(0).contains(&password));
}

#[tokio::test]
async fn only_the_right_password_identifies_a_user() {
    let (mut store, _, password) = secure_store(1).await;
    let grants = "grants: [{to: {serviceAccount: shop/web}, can: [stream/read]}]";
    let read = async |login: Option<String>| {
        Caller { channel: store.channel(0), login }.read(from("order-1", 0)).await
    };
    assert_eq!(read(Some(format!("checkout:{password}"))).await, "not-found");
    for login in [
        format!("checkout:{}", password::generate()),
        format!("other:{password}"),
        "admin:changeit".to_owned(),
    ] {
        assert_eq!(read(Some(login)).await, "Unauthenticated");
    }
    assert_eq!(read(None).await, "Unauthenticated");
    let members =
        GossipClient::new(store.channel(0)).read(api::Empty {}).await.unwrap().into_inner().members;
    assert_eq!(members[0].address.as_ref().unwrap().port, u32::from(store.node(0).client));

    store.set_policy(grants).await;
    let caller = |login: String| Caller { channel: store.channel(0), login: Some(login) };
    assert_eq!(caller(format!("checkout:{password}")).read(from("a", 0)).await, "Unauthenticated");
    assert_eq!(
        caller(format!("token:{}", store.token("shop/web"))).read(from("a", 0)).await,
        "not-found"
    );

    store.set_policy("mode: Disabled").await;
    let default = Caller { channel: store.channel(0), login: Some("admin:changeit".to_owned()) };
    assert_eq!(default.read(from("a", 0)).await, "not-found");
}

#[tokio::test]
async fn only_members_forward_metadata() {
    let (store, ..) = secure_store(1).await;
    let events =
        vec![v1::NewEvent { event_type: api::METADATA_TYPE.to_owned(), ..Default::default() }];
    let appends = vec![v1::StreamAppend { stream_id: "$$a".to_owned(), expectation: None, events }];
    let mut request =
        tonic::Request::new(v1::AppendRequest { appends, condition: None, history: None });
    reckon_requests::forward::mark_forwarded(&mut request);
    let status = StreamsClient::new(store.admin(0)).append(request).await.unwrap_err();
    assert!(status.message().contains("reserved for the server"), "{status:?}");
}
