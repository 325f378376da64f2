//! Decisions of the Rust client: generated histories, conflicts, and events that cannot be folded.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use reckon_api::client::{DecideError, Error, Expect, Fold, FoldError};
use reckon_api::{Client, Reason, v1};
use reckon_testkit::reckon;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::states::{delete_schema, register_schema};
use super::{start_store, warnings};
use crate::client_calls::event;

const HISTORY_STEPS: usize = 16;
const KINDS: u64 = 6;
/// JSON restores the first kinds of [`Entry`].
const RESTORED_KINDS: u64 = 3;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Entry {
    Float(f64),
    Seats(HashMap<u64, i128>),
    Tree(Vec<Entry>),
    Skipped {
        #[serde(skip)]
        is_locked: bool,
    },
    Optional(Option<Value>),
    TupleKeys(HashMap<(u8, u8), u8>),
}

fn generate(kind: u64, random: &mut StdRng) -> Entry {
    let items = 0..random.random_range(0..3);
    match kind {
        0 => Entry::Float(random.random()),
        1 => Entry::Seats(items.map(|_| random.random()).collect()),
        2 => Entry::Tree(
            items.map(|_| generate(random.random_range(0..RESTORED_KINDS), random)).collect(),
        ),
        3 => Entry::Skipped { is_locked: random.random() },
        4 => Entry::Optional(random.random_bool(0.5).then_some(Value::Null)),
        _ => Entry::TupleKeys(items.map(|_| random.random()).collect()),
    }
}

#[tokio::test]
async fn snapshots_never_change_a_generated_decision() {
    let (_store, client) = start_store().await;
    for seed in 0..2 * KINDS {
        let (replaced, _) = warnings::capture(Box::pin(check_history(&client, seed))).await;
        assert!(replaced > 0 || seed % KINDS >= RESTORED_KINDS, "seed {seed} has used no snapshot");
    }
}

/// Returns the number of events that snapshots have replaced.
async fn check_history(client: &Client, seed: u64) -> usize {
    let stream = format!("seed-{seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let mut schema_versions = HashMap::new();
    let mut fold_version = 1;
    let mut upcast = true;
    let mut replaced = 0;
    for step in 0..HISTORY_STEPS {
        let event_type = format!("{stream}-{}", random.random_range(0..2));
        let n = random.random_range(1..99);
        match random.random_range(0..8) {
            0 | 1 => {
                let version = schema_versions.entry(event_type.clone()).or_insert(1);
                *version += 1;
                register_schema(client, &event_type, *version, &format!("event.data.n + {n}"))
                    .await;
            }
            2 => {
                schema_versions.remove(&event_type);
                delete_schema(client, &event_type).await;
            }
            3 => upcast = !upcast,
            4 => fold_version += 1,
            _ => {}
        }
        let define = |events: Arc<AtomicUsize>| {
            let fold = Fold::new(Vec::new, move |state, event| {
                events.fetch_add(1, Ordering::Relaxed);
                let n = event.json::<Value>()?["n"].as_u64().unwrap() + u64::from(fold_version);
                state.push(generate(seed % KINDS, &mut StdRng::seed_from_u64(n)));
                Ok(())
            });
            fold.upcast(upcast)
        };
        let expected = client.fold(&stream, &define(Arc::default())).await.unwrap();
        let events = Arc::default();
        let every = random.random_range(0..3);
        let cached = define(Arc::clone(&events)).snapshots(fold_version).snapshot_every(every);
        let decided = client.decide(&stream, &cached, |state| {
            assert_eq!(*state, expected.state, "seed {seed}, step {step}");
            v1::NewEvent::json(&event_type, &json!({"n": n})).map(|event| vec![event; step % 3])
        });
        let actual = decided.await.unwrap().folded;
        assert_eq!(actual.version, expected.version);
        replaced += actual.state.len() - events.load(Ordering::Relaxed);
        if every == 0 {
            let saved = client.save_state(&stream, &cached, &actual).await;
            assert!(matches!(saved, Ok(_) | Err(Error::InvalidRequest { .. })), "{saved:?}");
        }
    }
    replaced
}

fn count_events() -> Fold<u32> {
    Fold::new(u32::default, |count, _| {
        *count += 1;
        Ok(())
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn conflict_repeats_a_decision_within_its_attempts() {
    let (store, client) = start_store().await;
    let fold = count_events().attempts(2);
    let decide = |conflicts_below: u32| {
        let node = &store.nodes[0];
        client.decide("a", &fold, move |&count| {
            if count < conflicts_below {
                reckon(node, &["append", "a", "--type", "Rival"]);
            }
            if count < 4 { Ok(vec![event("Booked", "{}")]) } else { Err("sold out") }
        })
    };
    let decision = decide(1).await.unwrap();
    assert_eq!(decision.folded.state, 1);
    assert_eq!(decision.appended.unwrap().streams[0].last_version, 1);
    let Err(DecideError::Append { error, .. }) = decide(9).await else { panic!("no conflict") };
    assert_eq!(error.reason(), Some(Reason::WrongExpectedVersion));
    assert!(matches!(decide(0).await, Err(DecideError::Rejected("sold out"))));
}

#[tokio::test]
async fn erased_and_unconverted_events_fail_a_fold() {
    let (store, client) = start_store().await;
    reckon(&store.nodes[0], &["key", "encrypt", "--prefix", "user-"]);
    client.append_to("user-1", Expect::Any, vec![event("T", "{}")]).await.unwrap();
    register_schema(&client, "T", 2, "event.data.missing").await;
    let unconverted = client.fold("user-1", &count_events().upcast(true)).await;
    let reason = Some(reckon_api::Reason::UpcastFailed);
    assert!(
        matches!(&unconverted, Err(FoldError::Call(it)) if it.reason() == reason),
        "{unconverted:?}"
    );

    let fold = count_events().snapshots(1).snapshot_every(1);
    client.fold("user-1", &fold).await.unwrap();
    client.erase_stream("user-1").await.unwrap();
    let erased = client.fold("user-1", &fold).await;
    assert!(matches!(erased, Err(FoldError::Incomplete { .. })), "{erased:?}");
    let fold = fold.allow_erased(true);
    let folded = client.fold("user-1", &fold).await.unwrap();
    let refusal = client.save_state("user-1", &fold, &folded).await.unwrap_err();
    assert!(refusal.to_string().contains("lacks removed or erased events"), "{refusal}");
}
