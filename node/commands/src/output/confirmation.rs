//! Asks on a terminal before a change that cannot be undone.

use std::io::{self, IsTerminal as _, Write as _};

use crate::failure::Failure;
use crate::output::{escape_control, progress};

/// The option that answers all questions.
#[derive(Debug, clap::Args)]
pub struct ConfirmationArgs {
    /// Confirm a change that cannot be undone. Without it, such a command asks on a terminal.
    #[arg(long, short, global = true)]
    yes: bool,
}

/// How a change is confirmed.
#[derive(Debug, PartialEq, Eq)]
pub enum Confirmation {
    /// By `--yes`.
    Given,
    /// By the answer to a question that names the store.
    Interactive { store: String },
    /// There is no terminal to ask on.
    Unattended,
}

impl ConfirmationArgs {
    pub fn for_store(&self, store: &str) -> Confirmation {
        let is_terminal =
            io::stdin().is_terminal() && io::stdout().is_terminal() && io::stderr().is_terminal();
        match (self.yes, is_terminal) {
            (true, _) => Confirmation::Given,
            (false, true) => Confirmation::Interactive { store: store.to_owned() },
            (false, false) => Confirmation::Unattended,
        }
    }
}

impl Confirmation {
    /// Fails if the user declines. `change` continues the words "This will".
    pub fn ask(&self, change: &str) -> Result<(), Failure> {
        let Self::Interactive { store } = self else { return Ok(()) };
        let text = reckon_security::secrets::hide(&format!("In {store}, this will {change}."));
        write!(io::stderr(), "{}\nIt cannot be undone. Continue? [y/N] ", escape_control(&text))
            .map_err(Failure::Output)?;
        let mut answer = String::new();
        let read = io::stdin().read_line(&mut answer);
        progress::record_interaction();
        if read.is_ok() && matches!(answer.trim().to_lowercase().as_str(), "y" | "yes") {
            return Ok(());
        }
        Err(Failure::Finding {
            message: "not confirmed: nothing was changed".to_owned(),
            hint: "answer `y`, or add --yes",
        })
    }
}
