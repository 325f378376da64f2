//! The groups of commands that have no outcome yet. Raft can append one that it has first refused after later ones.

use std::collections::BTreeSet;

use tokio::sync::watch;

/// The undecided groups, numbered in the order in which they were formed. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Undecided(watch::Sender<BTreeSet<u64>>);

/// A group counts as undecided until this is dropped.
#[derive(Debug)]
pub struct Entry {
    groups: Undecided,
    number: u64,
}

impl Undecided {
    /// `number` must exceed that of each earlier group.
    pub fn enter(&self, number: u64) -> Entry {
        self.0.send_if_modified(|groups| {
            groups.insert(number);
            // A new group ends no wait.
            false
        });
        Entry { groups: self.clone(), number }
    }

    /// Waits for the groups that are undecided at the time of the call, and for no later ones.
    pub fn wait(&self) -> impl Future<Output = ()> {
        let mut groups = self.0.subscribe();
        let last = groups.borrow().last().copied();
        async move {
            let _ = groups.wait_for(|it| it.first().is_none_or(|first| Some(*first) > last)).await;
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.groups.0.send_modify(|groups| _ = groups.remove(&self.number));
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn wait_covers_overtaken_groups_and_no_later_ones() {
        let context = &mut Context::from_waker(Waker::noop());
        let groups = Undecided::default();
        assert!(pin!(groups.wait()).poll(context).is_ready());

        let (held, overtaking) = (groups.enter(0), groups.enter(1));
        let mut waiting = pin!(groups.wait());
        let _later = groups.enter(2);
        drop(overtaking);
        assert!(waiting.as_mut().poll(context).is_pending());
        drop(held);
        assert!(waiting.as_mut().poll(context).is_ready());
    }
}
