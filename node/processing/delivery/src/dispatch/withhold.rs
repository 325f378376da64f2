//! Takes back deliveries that the node has not sent to their consumer.

use std::sync::Arc;

use super::{ConsumerId, Dispatch, Settlement};

impl<E: Clone> Dispatch<E> {
    /// Takes back a delivery with the later ones of its key, and returns its demand to the consumer.
    ///
    /// With a reason, it parks the event if that is the first of its key. Otherwise the event is delivered again after
    /// the earlier ones, which a held key would park with it.
    pub fn withhold(
        &mut self,
        consumer: ConsumerId,
        id: u64,
        park_reason: Option<&str>,
        now_ms: u64,
    ) {
        let Some(holder) = self.consumers.get_mut(&consumer) else { return };
        holder.demand.add(1);
        let Some(&position) = holder.in_flight.get(&id) else { return };
        let Some(entry) = self.entries.get_mut(&position) else { return };
        let key = Arc::clone(&entry.key);
        let Some(lane) = self.lanes.get(&key) else { return };
        let Some(reason) = park_reason.filter(|_| lane.queue.front() == Some(&position)) else {
            entry.attempts -= 1;
            self.revoke_from(&key, position);
            return;
        };
        if let Some(&next) = lane.queue.get(1).filter(|_| lane.sent > 1) {
            self.entries.entry(next).and_modify(|entry| entry.attempts -= 1);
            self.revoke_from(&key, next);
        }
        self.settle(consumer, id, Settlement::Park { reason: reason.to_owned() }, now_ms);
    }
}

#[cfg(test)]
mod tests {
    use reckon_api::v1;

    use super::*;
    use crate::dispatch::{Demand, Offered, Settings};

    const CONSUMER: ConsumerId = ConsumerId(1);

    /// Three events of one key, which have used up the demand of their consumer.
    fn three_in_flight(hold_key: bool) -> Dispatch<()> {
        let settings = Settings {
            hold_key,
            pool_size: 1,
            max_in_flight: 10,
            buffer_size: 10,
            ..Settings::from(&v1::SubscriptionDefinition::default())
        };
        let mut dispatch = Dispatch::new(settings, 0);
        dispatch.attach(CONSUMER, Demand::Events(3), 3);
        for position in 0..3 {
            let key = "a".into();
            let offered =
                Offered { position, key, weight: 1, event: (), failures: 0, replayed: false };
            dispatch.offer(offered).unwrap();
            dispatch.next(0).unwrap();
        }
        dispatch
    }

    #[test]
    fn event_is_parked_after_the_earlier_ones() {
        for (hold_key, parked, following) in
            [(true, vec![1, 2], None), (false, vec![1], Some((2, 1)))]
        {
            let mut dispatch = three_in_flight(hold_key);
            dispatch.withhold(CONSUMER, 2, Some("no step"), 0);
            dispatch.withhold(CONSUMER, 3, None, 0);
            assert!(dispatch.parked.is_empty() && dispatch.next(0).is_none());

            assert!(dispatch.settle(CONSUMER, 1, Settlement::Ack, 0));
            let again = [dispatch.next(0).unwrap(), dispatch.next(0).unwrap()];
            dispatch.withhold(CONSUMER, again[0].id, Some("no step"), 0);
            dispatch.withhold(CONSUMER, again[1].id, None, 0);
            assert_eq!(dispatch.wanted(), Some(2));
            assert!(dispatch.parked.iter().map(|it| it.position).eq(parked));
            assert_eq!(dispatch.next(0).map(|it| (it.position, it.attempt)), following);
        }
    }
}
