//! Removed events that a reader gets, lacks, or must not learn of.

use reckon_testkit::{Store, one_node};

use super::{Reader, run};

const SELECTORS: [&str; 4] =
    ["--stream=mine", "--stream-pattern=mi*", "--event-type=Mine", "--tag=mine"];
const ON_DATA: &str = "--expression=event.data.n==1";
const APPEND: &str = r#"append mine --type Mine --tag mine --data {"n":1}"#;
const RELEASE: &str = "stream delete mine --yes --ignore-subscriptions";

async fn start_store() -> Store {
    let (store, _) = one_node(&[]).await;
    store.at_newest_level().await;
    store
}

fn subscribe(store: &Store, selector: &str) -> Reader {
    let name = selector.trim_matches(['-', '*']);
    run(&store.nodes[0], &format!("subscription create {name} {selector}"));
    Reader::new(&store.connect(), name)
}

#[tokio::test]
async fn forced_release_is_reported_if_it_skips() {
    let store = start_store().await;
    let node = &store.nodes[0];
    let mut readers = Vec::from(SELECTORS.map(|it| subscribe(&store, it)));
    readers.push(subscribe(&store, ON_DATA));
    for (commands, expected) in [
        (&[APPEND][..], "mine@0"),
        // The readers have this event, although they have not acknowledged it.
        (&[RELEASE], "mine<1"),
        (&[APPEND, RELEASE], "incomplete mine<2"),
        (
            &[APPEND, "scavenge mine --before 3 --without-snapshot --ignore-subscriptions --yes"],
            "incomplete mine<3",
        ),
        (&[APPEND, "stream delete mine --yes"], "mine@3 mine<4"),
    ] {
        for command in commands {
            run(node, command);
        }
        for reader in &mut readers {
            assert_eq!(reader.catch_up().await, expected, "{:?}", reader.request.subscription);
        }
    }
    run(node, APPEND);
    run(node, RELEASE);
    for reader in &mut readers[..SELECTORS.len()] {
        reader.request.keep_removed = true;
        assert_eq!(reader.catch_up().await, "EVENTS_MISSING");
    }
}

#[tokio::test]
async fn new_keeping_reader_lacks_deleted_events() {
    let store = Store::lived(1, &[]).await;
    let node = &store.nodes[0];
    run(node, APPEND);
    let mut holder = subscribe(&store, "--stream-pattern=min*");
    run(node, "stream delete mine --yes");
    holder.request.keep_removed = true;
    assert_eq!(holder.catch_up().await, "mine@0 mine<1");
    for selector in SELECTORS {
        let mut reader = subscribe(&store, selector);
        for (keeps, accepts, expected) in
            [(false, false, ""), (true, false, "EVENTS_MISSING"), (true, true, "incomplete")]
        {
            reader.request.checkpoint.clear();
            reader.request.keep_removed = keeps;
            reader.request.accept_incomplete = accepts;
            assert_eq!(reader.catch_up().await, expected, "{selector}");
        }
        reader.request.accept_incomplete = false;
        assert_eq!(reader.catch_up().await, "", "{selector}");
    }
}

#[tokio::test]
async fn selector_on_data_hides_other_streams() {
    let store = start_store().await;
    let mut reader = subscribe(&store, ON_DATA);
    let other = r#"append salaries --type T --data {"n":2}"#;
    for command in [APPEND, other, "stream delete salaries --yes", "stream delete mine --yes"] {
        run(&store.nodes[0], command);
    }
    assert_eq!(reader.catch_up().await, "mine@0 mine<1");
}

#[tokio::test]
async fn release_of_unselected_data_is_no_loss() {
    let store = start_store().await;
    let node = &store.nodes[0];
    let mut reader = subscribe(&store, ON_DATA);
    run(node, APPEND);
    assert_eq!(reader.catch_up().await, "mine@0");
    run(node, r#"append mine --type Mine --data {"n":2}"#);
    run(node, RELEASE);
    assert_eq!(reader.catch_up().await, "mine<2");
}

#[tokio::test]
async fn peek_shows_unprocessed_held_events() {
    let store = start_store().await;
    let node = &store.nodes[0];
    for command in ["subscription create s --all", APPEND, APPEND, "stream delete mine --yes"] {
        run(node, command);
    }
    let count = || run(node, "subscription peek s --held --output json").lines().count();
    assert_eq!(count(), 2);
    run(node, "subscription ack s --stream mine --version 0");
    assert_eq!(count(), 1);
}
