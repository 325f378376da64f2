//! The state of a member that follows from its probes: healthy, suspect or failed, and which changes of the state cause
//! a notice. Pure.

use reckon_api::v1::HealthState;

/// The state of a member according to the probes of this node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Standing {
    state: HealthState,
    failures: u32,
}

/// A change of a member's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    pub from: HealthState,
    pub to: HealthState,
}

impl Change {
    /// Whether the change causes a notice. The first answer of a member does not.
    pub fn causes_notice(self) -> bool {
        (self.from, self.to) != (HealthState::Unknown, HealthState::Healthy)
    }
}

impl Standing {
    pub const fn state(self) -> HealthState {
        self.state
    }

    /// Number of probes that failed in a row.
    pub const fn failures(self) -> u32 {
        self.failures
    }

    /// Records the outcome of a probe and returns the change of state, if there is one. One answer makes a member
    /// healthy. `failures_max` failures in a row make it failed, fewer make it suspect.
    pub fn record(&mut self, answered: bool, failures_max: u32) -> Option<Change> {
        self.failures = if answered { 0 } else { self.failures.saturating_add(1) };
        let to = match self.failures {
            0 => HealthState::Healthy,
            // If `failures_max` was raised, a failed member stays failed: only an answer makes it healthy.
            _ if self.state == HealthState::Failed => HealthState::Failed,
            failures if failures >= failures_max => HealthState::Failed,
            _ => HealthState::Suspect,
        };
        let from = std::mem::replace(&mut self.state, to);
        (from != to).then_some(Change { from, to })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Each character of `outcomes` is a probe: `.` answered, `x` failed. Each character of `expect` is the state after
    /// it: `h`, `s` or `f`; upper case if the change caused a notice.
    #[track_caller]
    fn check(failures_max: u32, outcomes: &str, expect: &str) {
        let mut standing = Standing::default();
        let states: String = outcomes
            .chars()
            .map(|outcome| {
                let change = standing.record(outcome == '.', failures_max);
                let state = match standing.state() {
                    HealthState::Healthy => 'h',
                    HealthState::Suspect => 's',
                    HealthState::Failed => 'f',
                    HealthState::Unknown => '?',
                };
                let noticed = change.is_some_and(Change::causes_notice);
                if noticed { state.to_ascii_uppercase() } else { state }
            })
            .collect();
        assert_eq!(states, expect, "{outcomes} with {failures_max}");
    }

    #[test]
    fn consecutive_failures_make_member_suspect_then_failed() {
        assert_eq!(Standing::default().state(), HealthState::Unknown);
        check(3, "..", "hh");
        check(3, ".xxx", "hSsF");
        check(3, ".xxxxx", "hSsFff");
        check(3, ".xx.xx", "hSsHSs");
        check(3, "xxx", "SsF");
        check(3, "xxxx.", "SsFfH");
        check(1, ".x.x", "hFHF");
        check(2, "x.xx", "SHSF");
    }

    #[test]
    fn changed_threshold_applies_from_next_probe() {
        let mut standing = Standing::default();
        for _ in 0..3 {
            standing.record(false, 5);
        }
        assert_eq!(standing.state(), HealthState::Suspect);
        let change = standing.record(false, 2);
        assert_eq!(change.map(|change| change.to), Some(HealthState::Failed));
        assert_eq!(
            standing.record(false, 100),
            None,
            "a failed member stays failed until it answers"
        );
        assert_eq!(standing.record(true, 100).map(|change| change.to), Some(HealthState::Healthy));
    }

    proptest! {
        #[test]
        fn state_depends_only_on_consecutive_failures(
            outcomes in proptest::collection::vec(any::<bool>(), 1..60),
            failures_max in 1_u32..6,
        ) {
            let mut standing = Standing::default();
            let mut before = standing.state();
            for (index, answered) in outcomes.iter().enumerate() {
                let change = standing.record(*answered, failures_max);
                let in_a_row = outcomes[..=index].iter().rev().take_while(|answered| !**answered).count();
                let expected = match in_a_row as u32 {
                    0 => HealthState::Healthy,
                    in_a_row if in_a_row < failures_max => HealthState::Suspect,
                    _ => HealthState::Failed,
                };
                prop_assert_eq!(standing.state(), expected);
                prop_assert_eq!(standing.failures(), in_a_row as u32);
                // `record` returns a change exactly when the state differs from the one before.
                let differs = (before != expected).then_some(Change { from: before, to: expected });
                prop_assert_eq!(change, differs);
                before = expected;
            }
        }
    }
}
