//! Acts on the state of the schema, which the eraser reads in each round.

use super::Sink;
use super::state::{RebuildPhase, SchemaState};
use crate::problem::Cause;
use crate::status::Part;

impl Sink<'_> {
    /// Starts the work that is due, and updates the warnings.
    pub(super) fn supervise(&self, state: &SchemaState) {
        if state.phase != RebuildPhase::None {
            self.running_rebuild.notify_waiters();
        }
        if state.unanalyzed.is_some() {
            self.outdated_statistics.notify_waiters();
        }
        self.compare_setup(state);
        let abandoned = state.abandoned_tables.as_ref().map(|tables| {
            Cause::TableAbandoned.with(format!(
                "only an earlier setup has filled {tables}, so erasures no longer arrive there; drop or rename each table"
            ))
        });
        self.status.set_problem(Part::OldTables, abandoned);
        let hidden = state.restricted_tables.as_ref().map(|tables| {
            Cause::RowsHidden.with(format!(
                "row security of {tables} applies to the sink, so its triggers can miss rows, and erasures and removals will fail; \
                 add a policy USING (true) for its role to the setup, and rebuild"
            ))
        });
        self.status.set_problem(Part::Policies, hidden);
        let outdated = state.outdated_views.as_ref().map(|views| {
            Cause::ViewOutdated.with(format!(
                "erased data may still be in {views}; run REFRESH MATERIALIZED VIEW for each in this order, and \
                 create an empty one again: it keeps its statistics"
            ))
        });
        self.status.set_problem(Part::Views, outdated);
    }

    fn compare_setup(&self, state: &SchemaState) {
        let digest = self.setup.read().ok().map(|it| it.digest);
        let is_current =
            self.options.setup.is_none() || digest.as_ref() == Some(&state.setup_digest);
        if is_current {
            self.status.set_problem(Part::RebuildRequest, None);
        }
        let is_coming =
            self.wants_rebuild.get() || digest.is_some() && digest == state.rebuild_digest;
        let warning = (!is_current && !is_coming).then(|| {
            Cause::SetupChanged.with(format!(
                "the setup has disappeared, or differs from the one that has run in the schema {}; to apply it, start the \
                 sink with --rebuild, or set spec.postgres.rebuild",
                self.options.schema
            ))
        });
        self.status.set_problem(Part::Setup, warning);
    }
}
