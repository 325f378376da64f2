//! The rights that a call needs, in the form that the guard checks and audits.

use reckon_requests::guard::{Audited, Checked, Demand, Holder};
use reckon_security::right::{Action, Scope};
use serde_json::{Value, json};

use crate::source::Source;

/// Actions, each with the scope on which the caller needs it.
#[derive(Debug, Clone)]
pub struct Needs(Vec<(Action, Scope)>);

impl Needs {
    pub fn of(action: Action, scope: Scope) -> Self {
        Self(vec![(action, scope)])
    }

    pub fn of_source(action: Action, source: &Source) -> Self {
        Self(source.scopes().into_iter().map(|scope| (action, scope)).collect())
    }

    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }
}

impl Demand for Needs {
    fn check(&self, holder: Holder<'_>) -> Checked {
        self.0.iter().try_for_each(|(action, scope)| {
            holder.require(*action, scope.as_resource().expect("no call needs the scope `*`"))
        })
    }
}

impl Audited for Needs {
    /// The audit log has the first right with its resource, which names what the call changes.
    fn describe(&self) -> Value {
        json!({})
    }
}
