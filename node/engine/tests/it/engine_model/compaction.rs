//! The order in which members merge and reclaim their files.

use proptest::prelude::*;
use reckon_engine::compaction::Step;
use reckon_engine::engine::{
    AllRead, Command, Expectation, FeatureLevel, StreamAppend, encode_group,
};
use reckon_engine::event::{EventDraft, encode_record};
use reckon_testkit::engine_model::apply_steps;
use reckon_testkit::engine_model::history::{Group, History};
use reckon_testkit::engine_model::node::Node;
use reckon_testkit::engine_model::plan::{self, command};
use uuid::Uuid;

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    /// One member works after each seal. The other one writes seals late, and is interrupted by new ones at any step.
    #[test]
    fn members_of_different_speed_have_equal_files(
        rounds in prop::collection::vec(
            (prop::collection::vec(command(), 1..6), any::<bool>(), 0_usize..40),
            20..80,
        ),
    ) {
        let mut history = History::new();
        let (mut prompt, mut late) = (Node::default(), Node::default());
        // A member that reclaims after the raise to level 8 has traces which an earlier one lacks.
        let raises = vec![plan::Step::RaiseLevel; FeatureLevel::NEWEST.number() as usize];
        apply_steps(&mut prompt, &mut history, &raises)?;
        for (mut steps, writes, steps_done) in rounds {
            steps.push(plan::Step::Seal);
            apply_steps(&mut prompt, &mut history, &steps)?;
            while prompt.write() {
                prompt.compact();
            }
            for group in &prompt.log[late.log.len()..] {
                late.apply(group.clone());
            }
            while writes && late.write() {}
            for _ in 0..steps_done {
                let Some(step) = late.next_step() else { break };
                late.execute(step);
            }
        }
        while late.write() {}
        late.compact();
        prop_assert_eq!(late.checkpoint(), prompt.checkpoint());
    }
}

const EVENTS: u64 = 50;

/// Appends events to a stream. Their ids begin with `first_id`.
fn append(stream: &str, first_id: u64) -> Command {
    let drafts: Vec<_> = (first_id..first_id + EVENTS)
        .map(|id| EventDraft::new(Uuid::from_u128(u128::from(id) + 1), "numbered", b"{}"))
        .collect();
    let record = encode_record(stream, &drafts).unwrap();
    let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
    Command::Append { appends, condition: None, checks: Vec::new() }
}

fn delete(stream: &str) -> Command {
    Command::Delete { stream_id: stream.to_owned(), expectation: Expectation::Any }
}

/// Applies commands at a time, and writes a seal.
fn seal(node: &mut Node, epoch_us: u64, commands: &[Command]) {
    let mut encoded: Vec<_> = commands.iter().map(Command::encode).collect();
    encoded.push(Command::Seal.encode());
    node.apply(Group { bytes: encode_group(epoch_us, &encoded), expected: Vec::new() });
    assert!(node.write());
}

#[test]
fn merge_of_new_files_overtakes_a_pass() {
    let mut node = Node::default();
    let old: Vec<_> = (0..8).map(|number| format!("old-{number}")).collect();
    for (number, stream) in (0..).zip(&old) {
        seal(&mut node, 1_000, &[append(stream, number * EVENTS)]);
    }
    assert!(node.compact());
    let deletions: Vec<_> = old.iter().map(|stream| delete(stream)).collect();
    seal(&mut node, 1_000, &deletions);
    // The time enters the next interval, so a pass begins. It has planned the old files, and reclaimed none.
    seal(&mut node, 2_000, &[append("new", 1_000)]);
    while !matches!(node.next_step().expect("a pass begins"), Step::Reclaim(_)) {}
    for number in 2..=7 {
        seal(&mut node, 2_000, &[append("new", number * 1_000)]);
    }
    let Some(Step::Merge(plan)) = node.next_step() else { panic!("the merge must not wait") };
    assert_eq!(plan.seals, 9..=16);
    node.execute(Step::Merge(plan));
    assert!(node.stored_streams().contains("old-3"));
    node.compact();
    assert!(node.stored_streams().into_iter().eq(["new"]), "the pass has continued");
}

/// Six streams of equal size in one file, and the deletion of one of them.
fn node_with_deleted_stream() -> Node {
    let mut node = Node::default();
    let streams = (0..).zip(["a", "b", "c", "d", "e", "f"]);
    let appends: Vec<_> = streams.map(|(number, stream)| append(stream, number * EVENTS)).collect();
    seal(&mut node, 1_000, &appends);
    seal(&mut node, 1_000, &[delete("a")]);
    node
}

#[test]
fn file_is_rewritten_when_a_fifth_is_removed() {
    let mut node = node_with_deleted_stream();
    seal(&mut node, 2_000, &[append("later", 1_000)]);
    node.compact();
    assert!(node.stored_streams().contains("a"), "a sixth is too little");
    seal(&mut node, 2_000, &[delete("b")]);
    node.compact();
    assert!(node.stored_streams().contains("b"), "the interval has not ended");
    seal(&mut node, 3_000, &[append("later", 2_000)]);
    node.compact();
    assert!(node.stored_streams().into_iter().eq(["c", "d", "e", "f", "later"]));
}

#[test]
fn any_removed_event_leaves_after_long_interval() {
    let mut node = node_with_deleted_stream();
    seal(&mut node, 10_000_000, &[append("later", 1_000)]);
    node.compact();
    assert!(!node.stored_streams().contains("a"));
}

/// A node with eight streams in one file, of which one is deleted. The time has entered another long interval, and a
/// full pass has reached the file.
fn node_in_full_pass() -> Node {
    let mut node = Node::default();
    for number in 0..8 {
        seal(&mut node, 1_000, &[append(&format!("old-{number}"), number * EVENTS)]);
    }
    assert!(node.compact());
    seal(&mut node, 1_000, &[delete("old-3")]);
    seal(&mut node, 10_000_000, &[append("new", 1_000)]);
    while !matches!(node.next_step().expect("a pass begins"), Step::Reclaim(_)) {}
    node
}

#[test]
fn full_pass_continues_after_restart() {
    let mut node = node_in_full_pass();
    for number in 2..=7 {
        seal(&mut node, 10_000_000, &[append("new", number * 1_000)]);
    }
    let step = node.next_step();
    assert!(matches!(step, Some(Step::Reclaim(_))), "the end of the pass stays visible: {step:?}");
    for number in 8..=10 {
        seal(&mut node, 10_000_000 + number * 1_000, &[append("new", number * 1_000)]);
    }
    node.reopen();
    node.compact();
    assert!(!node.stored_streams().contains("old-3"));
}

#[test]
fn many_new_files_do_not_end_full_pass() {
    let mut node = node_in_full_pass();
    for number in 2..=100 {
        seal(&mut node, 10_000_000 + number * 1_000, &[append("new", number * 1_000)]);
    }
    let step = node.next_step();
    assert!(matches!(step, Some(Step::Merge(_))), "merges do not wait: {step:?}");
    node.execute(step.expect("a merge"));
    node.compact();
    assert!(!node.stored_streams().contains("old-3"));
}

#[test]
fn engine_opens_without_reading_files() {
    let mut node = node_with_deleted_stream();
    node.reopen();
    let engine = node.with_failing_reads(|| node.open_engine());
    *node.engine.write() = engine;
    let page = node.reader.read_all(&AllRead::default()).unwrap();
    assert_eq!(page.events.len() as u64, 5 * EVENTS, "removed events are hidden from the start");
}
