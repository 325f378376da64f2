//! Tests the order of events with answers that contradict what clients sent.

use std::time::Duration;

use uuid::Uuid;

use super::known::Order;
use super::linearizable_tests::Test;
use crate::history::{Action, Expected, Operation, Outcome, Part, Seen};

/// All tests of the order.
pub const TESTS: &[Test] =
    &[("order::reports_event_with_other_tags", reports_event_with_other_tags)];

fn reports_event_with_other_tags() {
    let id = Uuid::from_u128(1);
    let part = Part {
        stream: "s".to_owned(),
        expected: Expected::Any,
        events: vec![id],
        tag: Some("sent".to_owned()),
    };
    let operation = Operation {
        client: 0,
        invoked: Duration::ZERO,
        completed: None,
        action: Action::Append { parts: vec![part], condition: None },
        outcome: Outcome::Unknown,
        repeated: false,
    };
    for (tags, violations_expected) in [(vec!["sent"], 0), (vec!["other"], 1), (vec![], 1)] {
        let seen = Seen {
            id,
            stream: "s".to_owned(),
            version: 0,
            position: 0,
            epoch_us: 0,
            intact: true,
            tags: tags.into_iter().map(str::to_owned).collect(),
            notices: Vec::new(),
            parked: None,
            created: None,
        };
        let mut violations = Vec::new();
        Order::new(std::slice::from_ref(&operation), &[seen], &[], &mut violations);
        assert_eq!(violations.len(), violations_expected, "{violations:?}");
    }
}
