//! Metrics of the validation of events.

use prometheus::{IntCounter, Registry};

use super::CounterFamily;
use super::definition::Definition;

const VALIDATIONS: Definition = Definition::counter(
    "reckon_schema_validations_total",
    &[],
    "Events that the leader validated because their type has the enforcement warn or reject",
);
const VIOLATIONS: Definition = Definition::counter(
    "reckon_schema_violations_total",
    &["enforcement"],
    "Validations that found a violation of the schema; enforcement is warn or reject",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 2] = [&VALIDATIONS, &VIOLATIONS];

/// Metrics of validations. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct SchemaMetrics {
    validations: IntCounter,
    violations: CounterFamily<1>,
}

impl SchemaMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        let metrics = Self {
            validations: VALIDATIONS.register(registry),
            violations: VIOLATIONS.register(registry),
        };
        // An alert on the increase needs a value before the first violation.
        metrics.count_violations(0, 0);
        metrics
    }

    pub fn count_validations(&self, events: usize) {
        self.validations.inc_by(events as u64);
    }

    pub fn count_violations(&self, warned: usize, rejected: usize) {
        self.violations.with(["warn"]).inc_by(warned as u64);
        self.violations.with(["reject"]).inc_by(rejected as u64);
    }
}
