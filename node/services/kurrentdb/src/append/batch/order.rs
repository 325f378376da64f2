//! Decides which appends of a `BatchAppend` call may start.

use std::collections::{HashMap, VecDeque};

/// The unanswered appends of each stream.
#[derive(Debug)]
pub struct StreamOrder<A> {
    streams: HashMap<String, Unanswered<A>>,
    /// The streams that have waiting appends and none in flight.
    ready: Vec<String>,
}

#[derive(Debug)]
struct Unanswered<A> {
    in_flight: usize,
    waiting: VecDeque<A>,
}

impl<A> Default for StreamOrder<A> {
    fn default() -> Self {
        Self { streams: HashMap::new(), ready: Vec::new() }
    }
}

impl<A> StreamOrder<A> {
    pub fn push(&mut self, stream_id: String, append: A) {
        let stream = self.streams.entry(stream_id).or_insert_with_key(|stream_id| {
            self.ready.push(stream_id.clone());
            Unanswered { in_flight: 0, waiting: VecDeque::with_capacity(1) }
        });
        stream.waiting.push_back(append);
    }

    /// Returns the next append of each ready stream, and those behind it as long as each can join the proposal of the
    /// one before it.
    pub fn start(&mut self, can_join: impl Fn(&A, &A) -> bool) -> Vec<A> {
        let mut started = Vec::new();
        for stream_id in self.ready.drain(..) {
            let stream = self.streams.get_mut(&stream_id).expect("a ready stream has appends");
            let pairs = stream.waiting.iter().zip(stream.waiting.iter().skip(1));
            stream.in_flight = 1 + pairs.take_while(|(first, next)| can_join(first, next)).count();
            started.extend(stream.waiting.drain(..stream.in_flight));
        }
        started
    }

    /// Records the answer to a started append.
    pub fn finish(&mut self, stream_id: &str) {
        let stream = self.streams.get_mut(stream_id).expect("the append was started");
        stream.in_flight -= 1;
        match (stream.in_flight, stream.waiting.len()) {
            (0, 0) => drop(self.streams.remove(stream_id)),
            (0, _) => self.ready.push(stream_id.to_owned()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_start_together_up_to_an_exclusive_one() {
        let mut order = StreamOrder::default();
        for append in ["a1", "b1", "a2", "a3!", "a4", "a5"] {
            order.push(append[..1].to_owned(), append);
        }
        let can_join = |first: &&str, next: &&str| !first.ends_with('!') && !next.ends_with('!');
        assert_eq!(order.start(can_join), ["a1", "a2", "b1"]);
        let steps: [(_, &[&str]); 6] =
            [("a", &[]), ("b", &[]), ("a", &["a3!"]), ("a", &["a4", "a5"]), ("a", &[]), ("a", &[])];
        for (answered, started) in steps {
            order.finish(answered);
            assert_eq!(order.start(can_join), started);
        }
        assert!(order.streams.is_empty());
    }
}
