//! A simple model of the engine, random histories, and a node without Raft that applies them.
//!
//! A *seal* writes the part of the state that is only in memory (the *overlay*) to immutable files. A *group* is the
//! commands of one log entry.

pub mod checks;
pub mod history;
pub mod model;
pub mod node;
pub mod plan;
pub mod scavenges;
pub mod snapshots;

use proptest::prelude::*;

use self::history::History;
use self::node::Node;
use self::plan::Step;

/// Applies the steps to a node and compares every outcome with the model.
pub fn apply_steps(
    node: &mut Node,
    history: &mut History,
    steps: &[Step],
) -> Result<(), TestCaseError> {
    let end = Step::EndGroup { clock_moves_us: 0 };
    for step in steps.iter().chain([&end]) {
        match step {
            Step::Write => drop(node.write()),
            Step::Merge => drop(node.compact()),
            Step::Reclaim => drop(node.reclaim()),
            Step::Reopen => node.reopen(),
            step => {
                if let Some(group) = history.step(step) {
                    let expected = group.expected.clone();
                    prop_assert_eq!(node.apply(group), expected);
                }
            }
        }
    }
    Ok(())
}
