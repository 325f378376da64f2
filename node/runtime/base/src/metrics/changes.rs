//! Counters of the changes of subscriptions, links, schemas and members.

use parking_lot::Mutex;
use prometheus::Registry;

use super::CounterFamily;
use super::definition::Definition;

const SUBSCRIPTIONS: Definition = Definition::counter(
    "reckon_subscription_changes_total",
    &["change"],
    "Successful requests of clients to this node that change a subscription: created, updated, deleted or reset",
);
const LINKS: Definition = Definition::counter(
    "reckon_link_changes_total",
    &["change"],
    "Successful requests of clients to this node that change a link: created, updated, skipped, started, stopped or deleted",
);
const SCHEMAS: Definition = Definition::counter(
    "reckon_schema_changes_total",
    &["change"],
    "Successful requests of clients to this node that change a schema: registered, unregistered or enforcement",
);
const MEMBERS: Definition = Definition::counter(
    "reckon_member_changes_total",
    &["change"],
    "Changes of the membership that this node observed: added, promoted or removed",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 4] = [&SUBSCRIPTIONS, &LINKS, &SCHEMAS, &MEMBERS];

/// The counters of changes.
#[derive(Debug)]
pub struct ChangeMetrics {
    subscriptions: CounterFamily<1>,
    links: CounterFamily<1>,
    schemas: CounterFamily<1>,
    members: CounterFamily<1>,
    /// The last numbers of voters and of all members.
    membership: Mutex<(usize, usize)>,
}

impl ChangeMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            subscriptions: SUBSCRIPTIONS.register(registry),
            links: LINKS.register(registry),
            schemas: SCHEMAS.register(registry),
            members: MEMBERS.register(registry),
            membership: Mutex::default(),
        }
    }

    /// Counts a successful call, such as `/reckon.v1.Links/Stop`.
    pub fn count_call(&self, method: &str) {
        let (counters, change) = match method.trim_start_matches("/reckon.v1.") {
            "Subscriptions/Create" => (&self.subscriptions, "created"),
            "Subscriptions/Update" => (&self.subscriptions, "updated"),
            "Subscriptions/Delete" => (&self.subscriptions, "deleted"),
            "Subscriptions/Reset" => (&self.subscriptions, "reset"),
            "Links/Create" => (&self.links, "created"),
            "Links/Update" => (&self.links, "updated"),
            "Links/Skip" => (&self.links, "skipped"),
            "Links/Start" => (&self.links, "started"),
            "Links/Stop" => (&self.links, "stopped"),
            "Links/Delete" => (&self.links, "deleted"),
            "Schemas/Register" => (&self.schemas, "registered"),
            "Schemas/Unregister" => (&self.schemas, "unregistered"),
            "Schemas/SetEnforcement" => (&self.schemas, "enforcement"),
            _ => return,
        };
        counters.with([change]).inc();
    }

    /// Counts the differences from the last membership. The first one is no change.
    pub(super) fn count_members(&self, voters: usize, all: usize) {
        let (old_voters, old_all) = std::mem::replace(&mut *self.membership.lock(), (voters, all));
        let changes =
            [("added", all, old_all), ("promoted", voters, old_voters), ("removed", old_all, all)];
        for (change, more, fewer) in changes {
            let number = if old_all == 0 { 0 } else { more.saturating_sub(fewer) };
            self.members.with([change]).inc_by(number as u64);
        }
    }
}
