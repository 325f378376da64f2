//! Checks that no subscription lost an event by a removal.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::Violation;
use super::known::Order;
use crate::delivery::SubscriptionRun;
use crate::delivery::ledger::{Note, Settlement};
use crate::history::{History, Seen};

/// Checks the removed events of all subscriptions that existed at that time: each event must have been settled by a
/// consumer, or parked. Before the position `holds_from`, the store may have been at a level at which only scavenges
/// wait.
pub fn check(
    subscriptions: &[SubscriptionRun],
    history: &History,
    contents: &[Seen],
    delivered: &[Seen],
    holds_from: u64,
) -> Vec<Violation> {
    let operations = history.operations();
    // `order::check` reports the contradictions.
    let order = Order::new(&operations, contents, delivered, &mut Vec::new());
    let created = contents.iter().filter_map(|seen| Some((seen.created.as_ref()?, seen.position)));
    let created: BTreeMap<&String, u64> = created.collect();
    let mut violations = Vec::new();
    for SubscriptionRun { planned, ledger, .. } in subscriptions {
        let Some(&created) = created.get(&planned.name) else { continue };
        let finished = finished_events(&ledger.notes(), contents, &planned.name);
        for (position, known) in &order.at {
            let is_selected =
                *position >= planned.start && planned.choice.selects_event(known.id, &known.stream);
            if !is_selected || finished.contains(position) {
                continue;
            }
            let notice = order.removal(*position, known, u64::MAX);
            if let Some((at, notice)) =
                notice.filter(|(at, it)| (it.is_scavenge || *at >= holds_from) && *at > created)
            {
                let what = format!(
                    "{}: {known:?} at {position} was never settled, but {notice:?} at {at} removed it",
                    planned.name
                );
                violations.push(Violation::new("needed-events-remain", what));
            }
        }
    }
    violations
}

/// The positions of the events that a consumer has settled at least once, or that were parked.
fn finished_events(notes: &[Note], contents: &[Seen], subscription: &str) -> BTreeSet<u64> {
    let parked = contents.iter().filter_map(|seen| seen.parked.as_ref());
    let parked = parked.filter(|parked| parked.subscription == subscription);
    let mut finished: BTreeSet<u64> = parked.map(|parked| parked.position).collect();
    let mut deliveries: HashMap<usize, BTreeMap<u64, u64>> = HashMap::new();
    for note in notes {
        match note {
            Note::Delivered { call, delivery, .. } => {
                let call = deliveries.entry(*call).or_default();
                call.insert(delivery.id, delivery.seen.position);
            }
            Note::Settled { call, id, how } if *how != Settlement::Retry => {
                let ids = if *how == Settlement::AckUpto { 0..=*id } else { *id..=*id };
                let settled =
                    deliveries.get(call).into_iter().flat_map(|call| call.range(ids.clone()));
                finished.extend(settled.map(|(_, position)| *position));
            }
            _ => {}
        }
    }
    finished
}
