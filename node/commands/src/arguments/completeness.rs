//! The option that lets a command succeed although its answer lacks removed events.

use crate::output::Output;

/// Whether removed events fail a command.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub struct CompletenessArgs {
    /// Succeed although selected events are removed, or the filter cannot use a value.
    #[arg(long)]
    pub accept_incomplete: bool,
}

impl CompletenessArgs {
    /// Lets the command fail after its output if that lacks events, unless the user accepts it.
    pub fn apply_to(self, output: &mut Output) {
        if !self.accept_incomplete {
            output.require_complete();
        }
    }
}
