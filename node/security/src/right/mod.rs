//! Rights: which actions a caller may do on which resources.

mod action;
mod scope;
#[cfg(test)]
mod tests;

pub use action::{Action, ActionError, Actions};
pub use scope::{Resource, Scope, ScopeError};

/// The rights of a caller. The default has none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rights {
    /// Sorted by scope. Each scope stands once, with one bit for each action that is granted on it and fits it.
    entries: Vec<(Scope, u32)>,
}

impl Rights {
    /// Every action on every resource.
    pub fn all() -> Self {
        Self::new(&[Actions::ALL], &[Scope::All])
    }

    /// Each action of `can` on each scope of `on` that it fits.
    pub fn new(can: &[Actions], on: &[Scope]) -> Self {
        let mut rights = Self::default();
        rights.grant(can, on);
        rights
    }

    /// Adds each action of `can` on each scope of `on` that it fits.
    pub fn grant(&mut self, can: &[Actions], on: &[Scope]) {
        let granted = bits_of(|action| can.iter().any(|actions| actions.contains(action)));
        for scope in on {
            self.insert(scope, granted & bits_of(|action| scope.fits(action)));
        }
    }

    pub fn allows(&self, action: Action, resource: Resource<'_>) -> bool {
        self.entries.iter().any(|(scope, bits)| bits & action.bit() != 0 && scope.covers(resource))
    }

    /// Whether the action is allowed on at least one resource.
    pub fn allows_somewhere(&self, action: Action) -> bool {
        self.entries.iter().any(|(_, bits)| bits & action.bit() != 0)
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Each granted action with its scope.
    pub fn pairs(&self) -> impl Iterator<Item = (Action, &Scope)> {
        self.entries.iter().flat_map(|(scope, bits)| {
            let granted = Action::ALL.into_iter().filter(move |action| bits & action.bit() != 0);
            granted.map(move |action| (action, scope))
        })
    }

    /// The rights that both have.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let mut common = Self::default();
        for (scope, bits) in &self.entries {
            for (other_scope, other_bits) in &other.entries {
                if other_scope.contains(scope) {
                    common.insert(scope, bits & other_bits);
                } else if scope.contains(other_scope) {
                    common.insert(other_scope, bits & other_bits);
                }
            }
        }
        common
    }

    /// The first of these rights that `limit` lacks.
    pub fn first_beyond(&self, limit: &Self) -> Option<(Action, &Scope)> {
        self.pairs().find(|(action, scope)| !limit.allows_scope(*action, scope))
    }

    /// Whether the action is allowed on all resources of the scope. For `*`, these are the resources that it fits.
    pub fn allows_scope(&self, action: Action, scope: &Scope) -> bool {
        if let Some(resource) = scope.as_resource() {
            return self.allows(action, resource);
        }
        let parts = [
            Scope::Store,
            Scope::StreamPrefix(String::new()),
            Scope::StreamPrefix("$".to_owned()),
            Scope::SubscriptionPrefix(String::new()),
        ];
        parts.iter().all(|part| !part.fits(action) || self.allows_scope(action, part))
    }

    fn insert(&mut self, scope: &Scope, bits: u32) {
        if bits == 0 {
            return;
        }
        match self.entries.binary_search_by(|(existing, _)| existing.cmp(scope)) {
            Ok(index) => self.entries[index].1 |= bits,
            Err(index) => self.entries.insert(index, (scope.clone(), bits)),
        }
    }
}

fn bits_of(is_included: impl Fn(Action) -> bool) -> u32 {
    Action::ALL.into_iter().filter(|action| is_included(*action)).map(Action::bit).sum()
}
