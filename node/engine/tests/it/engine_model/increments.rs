//! A backup and the increments after it restore the state of the model, whichever member has written each of them.
//! So does a standby, which merges and reclaims in between.

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use reckon_engine::engine::FeatureLevel;
use reckon_engine::storage::{Checkpoint, FileMeta, Increment, Standby, Store};
use reckon_testkit::engine_model::apply_steps;
use reckon_testkit::engine_model::checks::ReadCheck;
use reckon_testkit::engine_model::history::{History, items_of};
use reckon_testkit::engine_model::node::Node;
use reckon_testkit::engine_model::plan::{QueryPlan, Step, command, query};

use super::{check, losses, read_check};

/// The commands of a seal, the work of both members and of a standby after it, and the member that uploads; 2 and 3:
/// none. The flag: the member lacks the last increment, as after an election.
type Round = (Vec<Step>, [Step; 3], usize, bool);

#[test]
fn every_point_matches_the_model() {
    let config =
        Config { cases: 12, max_shrink_iters: 0, failure_persistence: None, ..Config::default() };
    let mut runner =
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let work =
        || prop_oneof![4 => Just(Step::Write), 4 => Just(Step::Merge), 1 => Just(Step::Reclaim)];
    let round = (
        prop::collection::vec(command(), 1..4),
        [work(), work(), work()],
        0_usize..4,
        any::<bool>(),
    );
    let later = prop::collection::vec(command(), 10);
    let plan = (
        prop::collection::vec(round, 2..140),
        later,
        (read_check(), query(), any::<Index>()),
        any::<bool>(),
    );
    let result = runner.run(&plan, |(rounds, later, checks, is_standby)| {
        let mut history = History::new();
        let mut restored = restore_last_round(&mut history, rounds, is_standby)?;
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
    is_standby: bool,
) -> Result<Node, TestCaseError> {
    let [mut first, mut second, mut restored] = [(); 3].map(|()| Node::default());
    apply_steps(
        &mut first,
        history,
        &vec![Step::RaiseLevel; FeatureLevel::NEWEST.number() as usize],
    )?;
    rounds.last_mut().unwrap().2 %= 2;
    if is_standby {
        restored.store().change_standby(|record| *record = Some(Standby::default())).unwrap();
    }
    let (mut point, mut earlier_end): (Option<Checkpoint>, _) = (None, None);
    for (mut steps, work, uploader, overlaps) in rounds {
        steps.push(Step::Seal);
        apply_steps(&mut first, history, &steps)?;
        for group in &first.log[second.log.len()..] {
            second.apply(group.clone());
        }
        let working =
            [&mut first, &mut second, &mut restored].into_iter().take(2 + usize::from(is_standby));
        for (member, step) in working.zip(work) {
            while member.write() {}
            match step {
                Step::Merge => drop(member.compact()),
                Step::Reclaim => drop(member.reclaim()),
                _ => {}
            }
        }
        if let Some(member) = [&first, &second].get(uploader) {
            let end = point.as_ref().map(|it| it.end_position);
            let tail = std::mem::replace(&mut earlier_end, end).filter(|_| overlaps).or(end);
            point = Some(transfer(member.store(), restored.store(), point.zip(tail)));
        }
    }
    let mut point = point.unwrap();
    if is_standby {
        point = Checkpoint {
            applied: point.applied,
            ..Checkpoint::clone(&restored.checkpoint().unwrap())
        };
        restored.store().leave_standby().unwrap();
        prop_assert!(restored.store().missing_files(&point).is_empty());
    } else {
        let merged = point.runs.iter().filter(|run| *run.seals.end() <= point.seal / 64 * 64);
        prop_assert!(merged.count() <= 2);
    }
    restored.store().install(&point).unwrap();
    (restored.log, restored.seals) = (first.log, first.seals);
    restored.reclaimed |= first.reclaimed || second.reclaimed;
    restored.reopen();
    Ok(restored)
}

/// Copies the first checkpoint whole, and each later one as an increment after a position. Returns the checkpoint of a
/// restore; a standby has the files itself.
fn transfer(from: &Store, to: &Store, earlier: Option<(Checkpoint, u64)>) -> Checkpoint {
    let (checkpoint, sealed) = from.checkpoint_and_sealed();
    let (checkpoint, is_standby) =
        (Checkpoint::clone(&checkpoint.unwrap()), to.standby().is_some());
    let Some((earlier, position)) = earlier else {
        checkpoint.files().for_each(|file| copy(from, to, file));
        if is_standby {
            to.install_backup(checkpoint.clone(), String::new()).unwrap();
        }
        return checkpoint;
    };
    let encoded = Increment::after(position, &checkpoint, &sealed).unwrap().encode();
    let increment = Increment::decode(&encoded).unwrap();
    assert!(increment.partial().runs.iter().all(|run| run.positions.end > position));
    let increment = increment.only_after(earlier.end_position);
    increment.files().for_each(|file| copy(from, to, file));
    if is_standby {
        to.add_increment(&increment, String::new()).unwrap();
        return checkpoint;
    }
    let mut later = increment.complete(earlier).unwrap();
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
