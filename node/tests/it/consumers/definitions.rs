//! Creates, updates, resets, lists and deletes subscriptions.

use futures::TryStreamExt as _;
use reckon_api::Reason;
use reckon_api::v1::{self, SubscriptionRef, selector};
use reckon_testkit::{Store, one_node, reckon, reckon_notices};

use crate::client_calls::{
    TestConsumer, ack_upto, all_events, append, create, delete, events, exists, get, reason_of,
    reset, selects, update,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn create_is_idempotent_and_refuses_other_definitions() {
    let (_store, client) = one_node(&[]).await;
    let first = create(&client, all_events("mail")).await.unwrap();
    assert!(first.created);
    let subscription = first.subscription.unwrap();
    let definition = subscription.definition.clone().unwrap();
    assert_eq!(definition.r#type, "all");
    assert_eq!((definition.pool_size, definition.ack_timeout_ms), (1, 30_000));
    assert_eq!((definition.max_retries, definition.buffer_size), (Some(10), 1_000));
    // The definition is the same with explicit defaults and with the alias of its type.
    let again = v1::SubscriptionDefinition { r#type: "by_all".to_owned(), ..definition.clone() };
    let again = create(&client, again).await.unwrap();
    assert!(!again.created);
    assert_eq!(again.subscription.unwrap().key, subscription.key);

    let other = v1::SubscriptionDefinition { pool_size: 3, ..all_events("mail") };
    let refused = create(&client, other.clone()).await.unwrap_err();
    assert_eq!(reason_of(&refused), Some(Reason::SubscriptionExists));
    let updated = update(&client, other).await.unwrap();
    assert!(updated.changed);
    let key = SubscriptionRef::keyed(&subscription.key);
    let now = get(&client, key.clone()).await.unwrap();
    assert_eq!(now.definition.unwrap().pool_size, 3);

    let elsewhere = v1::SubscriptionDefinition {
        selector: selects(selector::Kind::Stream("a".to_owned())),
        ..all_events("mail")
    };
    let refused = update(&client, elsewhere).await.unwrap_err();
    assert_eq!(reason_of(&refused), Some(Reason::SubscriptionExists));

    assert!(exists(&client, "mail").await);
    delete(&client, key.clone(), "").await.unwrap();
    assert!(!exists(&client, "mail").await);
    let refused = get(&client, key).await.unwrap_err();
    assert_eq!(reason_of(&refused), Some(Reason::SubscriptionNotFound));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_subscription_definition_is_refused() {
    let (_store, client) = one_node(&[]).await;
    create(&client, all_events("good")).await.unwrap();
    let mut consumer = TestConsumer::connect(&client, "good").await;
    let stream = |id: &str| selects(selector::Kind::Stream(id.to_owned()));
    let bad = [
        (
            v1::SubscriptionDefinition { name: String::new(), ..all_events("x") },
            Reason::InvalidArgument,
        ),
        (v1::SubscriptionDefinition { selector: None, ..all_events("x") }, Reason::InvalidSelector),
        (
            v1::SubscriptionDefinition { selector: stream(""), ..all_events("x") },
            Reason::InvalidSelector,
        ),
        (
            v1::SubscriptionDefinition { r#type: "stream".to_owned(), ..all_events("x") },
            Reason::InvalidSelector,
        ),
        (
            v1::SubscriptionDefinition { r#type: "nonsense".to_owned(), ..all_events("x") },
            Reason::InvalidSelector,
        ),
        (v1::SubscriptionDefinition { pool_size: 5_000, ..all_events("x") }, Reason::LimitExceeded),
        (
            v1::SubscriptionDefinition { ack_timeout_ms: 1, ..all_events("x") },
            Reason::LimitExceeded,
        ),
        (
            v1::SubscriptionDefinition {
                retry_backoff_ms_min: 9,
                retry_backoff_ms_max: 3,
                ..all_events("x")
            },
            Reason::InvalidArgument,
        ),
        (
            v1::SubscriptionDefinition { key_expression: "event.".to_owned(), ..all_events("x") },
            Reason::InvalidExpression,
        ),
        (
            v1::SubscriptionDefinition {
                sink: Some(v1::Sink { url: "ftp://x".to_owned(), ..v1::Sink::default() }),
                ..all_events("x")
            },
            Reason::InvalidArgument,
        ),
    ];
    for (definition, reason) in bad {
        let refused = create(&client, definition.clone()).await.unwrap_err();
        assert_eq!(reason_of(&refused), Some(reason), "{definition:?}");
    }
    append(&client, &["a"]).await;
    assert_eq!(consumer.take(1).await, events(&[("a", 0)]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumers_see_definition_updates_and_deletion() {
    let (_store, client) = one_node(&[]).await;
    create(&client, all_events("mail")).await.unwrap();
    let mut one = TestConsumer::connect(&client, "mail").await;
    let mut two = TestConsumer::connect(&client, "mail").await;
    assert!(two.standby);
    let wider = v1::SubscriptionDefinition { pool_size: 2, ..all_events("mail") };
    update(&client, wider).await.unwrap();
    two.wait_until(|it| !it.standby).await;
    append(&client, &["a", "b"]).await;
    one.take(1).await;
    two.take(1).await;
    delete(&client, "mail", "by_all").await.unwrap();
    for mut consumer in [one, two] {
        let ended = consumer.try_next().await.unwrap_err();
        assert_eq!(reason_of(&ended), Some(Reason::SubscriptionNotFound));
    }
    // A new subscription of the same name starts at the beginning.
    create(&client, all_events("mail")).await.unwrap();
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    assert_eq!(consumer.take(2).await, events(&[("a", 0), ("b", 0)]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_ack_after_reset_does_not_move_checkpoint() {
    let (_store, client) = one_node(&[]).await;
    append(&client, &["a", "a", "a", "a"]).await;
    create(&client, all_events("mail")).await.unwrap();
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    let held = consumer.next().await;
    reset(&client, "mail", v1::start_from::Kind::Position(2)).await;
    consumer.ack(&held);
    assert_eq!(consumer.take(2).await, events(&[("a", 2), ("a", 3)]));
    reset(&client, "mail", v1::start_from::Kind::Beginning(true)).await;
    assert_eq!(consumer.take(4).await.len(), 4);
    consumer.close().await;

    reset(&client, "mail", v1::start_from::Kind::Beginning(true)).await;
    let upto = |version| {
        v1::ack_request::Upto::StreamVersion(v1::StreamVersion {
            stream_id: "a".to_owned(),
            version,
        })
    };
    assert_eq!(ack_upto(&client, "mail", upto(2)).await, 3);
    let back = v1::ack_request::Upto::Position(0);
    assert_eq!(
        ack_upto(&client, "mail", back).await,
        3,
        "an earlier position does not move the checkpoint back"
    );
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    assert_eq!(consumer.take(1).await, events(&[("a", 3)]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscriptions_are_listed_in_pages_by_type() {
    let (_store, client) = one_node(&[]).await;
    for number in 0..5 {
        let selector = if number % 2 == 0 {
            selects(selector::Kind::All(true))
        } else {
            selects(selector::Kind::Stream(format!("s-{number}")))
        };
        let name = format!("sub-{number}");
        let definition = v1::SubscriptionDefinition { selector, ..all_events(&name) };
        create(&client, definition).await.unwrap();
    }
    let names = async |request: v1::ListSubscriptionsRequest| {
        let listed: Vec<_> = client.list_subscriptions(request).try_collect().await.unwrap();
        let names = listed.into_iter().map(|it| it.definition.unwrap().name);
        names.collect::<Vec<_>>()
    };
    let all = names(v1::ListSubscriptionsRequest { page_size: 2, ..Default::default() }).await;
    assert_eq!(all, ["sub-0", "sub-1", "sub-2", "sub-3", "sub-4"]);
    let streams = v1::ListSubscriptionsRequest { r#type: "by_stream".into(), ..Default::default() };
    assert_eq!(names(streams).await, ["sub-1", "sub-3"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn description_is_refused_while_level_is_held() {
    let store = Store::start_with(1, &["updates.hold_feature_level=true"]);
    store.ready().await;
    let client = store.connect();
    let described = |name: &str| v1::SubscriptionDefinition {
        description: "Sends mail".to_owned(),
        ..all_events(name)
    };
    create(&client, all_events("old")).await.unwrap();
    let of_create = create(&client, described("new")).await.unwrap_err();
    let of_update = update(&client, described("old")).await.unwrap_err();
    for refused in [of_create, of_update] {
        assert_eq!(reason_of(&refused), Some(Reason::FeatureLevel), "{refused}");
        assert_eq!((refused.value("needed"), refused.value("known")), (Some("2"), Some("1")));
    }

    client.raise_feature_level().await.unwrap();
    assert!(create(&client, described("new")).await.unwrap().created);
    assert!(update(&client, described("old")).await.unwrap().changed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn update_of_stale_revision_is_refused() {
    let (_store, client) = one_node(&[]).await;
    let created = create(&client, all_events("mail")).await.unwrap().subscription.unwrap();
    let resize = |pool_size| {
        client.update_subscription(v1::UpdateSubscriptionRequest {
            definition: Some(v1::SubscriptionDefinition { pool_size, ..all_events("mail") }),
            expected_revision: created.revision,
        })
    };
    assert!(resize(2).await.unwrap().changed);
    assert!(!resize(2).await.unwrap().changed, "a retry succeeds");
    assert_eq!(reason_of(&resize(3).await.unwrap_err()), Some(Reason::SubscriptionChanged));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn command_line_loses_no_setting_silently() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    create(&client, all_events("mail")).await.unwrap();
    std::thread::scope(|scope| {
        for option in ["--pool-size=3", "--buffer-size=4", "--max-in-flight=5", "--hold-key=false"]
        {
            scope.spawn(move || reckon(node, &["subscription", "update", "mail", option]));
        }
    });
    let now = get(&client, SubscriptionRef::named("mail")).await.unwrap().definition.unwrap();
    assert_eq!(
        (now.pool_size, now.buffer_size, now.max_in_flight, now.hold_key()),
        (3, 4, 5, false)
    );
    for (verb, option, expected) in
        [("create", "--buffer-size=0", "has `4`"), ("update", "--pool-size=0", "has `1`")]
    {
        let notices = reckon_notices(node, &["subscription", verb, "mail", "--all", option]);
        assert_eq!(notices.matches("counts as omitted").count(), 1, "{notices}");
        assert!(notices.contains(expected), "{notices}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_notice_has_its_real_time() {
    let (_store, client) = one_node(&[]).await;
    let created = create(&client, all_events("mail")).await.unwrap().subscription.unwrap();
    let notices = crate::client_calls::read_stream(&client, "$subscriptions").await;
    assert_eq!(notices[0].epoch_us, created.created_at_us);
}
