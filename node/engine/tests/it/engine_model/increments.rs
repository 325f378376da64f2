//! A backup and the increments after it restore the state of the model, whichever member has written each of them.

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use reckon_engine::engine::FeatureLevel;
use reckon_engine::storage::{Checkpoint, FileMeta, Increment, Store};
use reckon_testkit::engine_model::apply_steps;
use reckon_testkit::engine_model::checks::ReadCheck;
use reckon_testkit::engine_model::history::{History, items_of};
use reckon_testkit::engine_model::node::Node;
use reckon_testkit::engine_model::plan::{QueryPlan, Step, command, query};

use super::{check, losses, read_check};

/// The commands of a seal, the work of both members after it, and the member that uploads; 2 and 3: none.
type Round = (Vec<Step>, [Step; 2], usize);

#[test]
fn every_point_matches_the_model() {
    let config =
        Config { cases: 12, max_shrink_iters: 0, failure_persistence: None, ..Config::default() };
    let mut runner =
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let work =
        || prop_oneof![4 => Just(Step::Write), 4 => Just(Step::Merge), 1 => Just(Step::Reclaim)];
    let round = (prop::collection::vec(command(), 1..4), [work(), work()], 0_usize..4);
    let later = prop::collection::vec(command(), 10);
    let plan =
        (prop::collection::vec(round, 2..140), later, (read_check(), query(), any::<Index>()));
    let result = runner.run(&plan, |(rounds, later, checks)| {
        let mut history = History::new();
        let mut restored = restore_last_round(&mut history, rounds)?;
        check_all(&restored, &history, &checks)?;
        apply_steps(&mut restored, &mut history, &later)?;
        apply_steps(&mut restored, &mut history, &[Step::Seal])?;
        while restored.write() {}
        restored.reclaim();
        check_all(&restored, &history, &checks)
    });
    result.map_err(|error| error.to_string().chars().take(1_000).collect::<String>()).unwrap();
}

fn restore_last_round(
    history: &mut History,
    mut rounds: Vec<Round>,
) -> Result<Node, TestCaseError> {
    let [mut first, mut second, mut restored] = [(); 3].map(|()| Node::default());
    apply_steps(
        &mut first,
        history,
        &vec![Step::RaiseLevel; FeatureLevel::NEWEST.number() as usize],
    )?;
    rounds.last_mut().unwrap().2 %= 2;
    let mut point: Option<Checkpoint> = None;
    for (mut steps, work, uploader) in rounds {
        steps.push(Step::Seal);
        apply_steps(&mut first, history, &steps)?;
        for group in &first.log[second.log.len()..] {
            second.apply(group.clone());
        }
        for (member, step) in [&mut first, &mut second].into_iter().zip(work) {
            while member.write() {}
            match step {
                Step::Merge => drop(member.compact()),
                Step::Reclaim => drop(member.reclaim()),
                _ => {}
            }
        }
        if let Some(member) = [&first, &second].get(uploader) {
            point = Some(transfer(member.store(), restored.store(), point));
        }
    }
    let point = point.unwrap();
    prop_assert!(
        point.runs.iter().filter(|run| *run.seals.end() <= point.seal / 64 * 64).count() <= 2
    );
    restored.store().install(&point).unwrap();
    (restored.log, restored.seals) = (first.log, first.seals);
    restored.reclaimed = first.reclaimed || second.reclaimed;
    restored.reopen();
    Ok(restored)
}

/// Copies the first checkpoint whole, and each later one as an increment.
fn transfer(from: &Store, to: &Store, earlier: Option<Checkpoint>) -> Checkpoint {
    let (checkpoint, sealed) = from.checkpoint_and_sealed();
    let (checkpoint, position) = (checkpoint.unwrap(), earlier.as_ref().map(|it| it.end_position));
    let Some(position) = position else {
        checkpoint.files().for_each(|file| copy(from, to, file));
        return Checkpoint::clone(&checkpoint);
    };
    let encoded = Increment::after(position, &checkpoint, &sealed).unwrap().encode();
    let increment = Increment::decode(&encoded).unwrap();
    assert!(increment.partial().runs.iter().all(|run| run.positions.end > position));
    increment.files().for_each(|file| copy(from, to, file));
    let mut later = increment.complete(earlier.unwrap()).unwrap();
    to.merge_received(&mut later).unwrap();
    later
}

fn copy(from: &Store, to: &Store, file: &FileMeta) {
    let mut staged = to.stage(file).unwrap();
    let mut rest = vec![0; (file.bytes - staged.received()) as usize];
    from.open_for_sending(file).unwrap().unwrap().read_at(staged.received(), &mut rest).unwrap();
    staged.write(&rest).unwrap();
    staged.finish().unwrap();
}

fn check_all(
    node: &Node,
    history: &History,
    (read_check, query, border): &(ReadCheck, QueryPlan, Index),
) -> Result<(), TestCaseError> {
    check(node, history, read_check)?;
    if history.model.events.is_empty() {
        return Ok(());
    }
    losses::check(node, &history.model, items_of(query), border.get(&history.model.events), None)
}
