//! The graph of causes and effects among some events.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};

use reckon_engine::engine::RecordedEvent;
use uuid::Uuid;

/// An event in a graph, without its data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    pub event_id: Uuid,
    pub stream_id: String,
    pub version: u64,
    pub position: u64,
    pub event_type: String,
    pub causation_id: Option<String>,
    pub correlation_id: Option<String>,
    /// When the store recorded the event, in microseconds since 1970 UTC.
    pub epoch_us: u64,
}

impl From<&RecordedEvent> for Node {
    fn from(recorded: &RecordedEvent) -> Self {
        let event = recorded.event();
        Self {
            event_id: event.event_id,
            stream_id: recorded.stream_id().to_owned(),
            version: recorded.version,
            position: recorded.position,
            event_type: event.event_type.to_owned(),
            causation_id: event.causation_id.map(str::to_owned),
            correlation_id: event.correlation_id.map(str::to_owned),
            epoch_us: recorded.epoch_us,
        }
    }
}

/// Events with edges from causes to effects. Nodes are numbered by their index.
///
/// An event names at most one cause, so the graph consists of trees and of cycles, to which trees may be attached.
#[derive(Debug)]
pub struct Graph {
    nodes: Vec<Node>,
    /// The cause of each node, if it is in the graph.
    causes: Vec<Option<usize>>,
    effects: Vec<Vec<usize>>,
    /// The nodes that no cycle precedes, causes first.
    order: Vec<usize>,
    depth: usize,
    cycles: Vec<Vec<usize>>,
    truncated: bool,
}

impl Graph {
    /// Connects events, whose ids must be distinct. `truncated`: more events belong to the graph than these.
    pub fn new(mut nodes: Vec<Node>, truncated: bool) -> Self {
        nodes.sort_unstable_by_key(|node| node.position);
        let indexes: HashMap<Uuid, usize> =
            nodes.iter().enumerate().map(|(index, node)| (node.event_id, index)).collect();
        let cause = |node: &Node| {
            let causation_id = node.causation_id.as_deref()?;
            let cause_id = reckon_api::event_id(causation_id);
            // An event that names itself is a first event.
            indexes.get(&cause_id).copied().filter(|_| cause_id != node.event_id)
        };
        let causes: Vec<Option<usize>> = nodes.iter().map(cause).collect();
        let mut effects = vec![Vec::new(); nodes.len()];
        for (effect, cause) in causes.iter().enumerate() {
            if let Some(cause) = cause {
                effects[*cause].push(effect);
            }
        }
        let (order, depth) = sort_causes_first(&causes, &effects);
        let cycles = find_cycles(&causes, &order);
        Self { nodes, causes, effects, order, depth, cycles, truncated }
    }

    /// The events, in the order of their positions.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Each effect with its cause, as (cause, effect).
    pub fn edges(&self) -> impl Iterator<Item = (usize, usize)> + '_ {
        let effects = self.causes.iter().enumerate();
        effects.filter_map(|(effect, cause)| cause.map(|cause| (cause, effect)))
    }

    /// The events without a cause in the graph.
    pub fn roots(&self) -> impl Iterator<Item = usize> + '_ {
        (0..self.nodes.len()).filter(|index| self.causes[*index].is_none())
    }

    /// The events without an effect in the graph.
    pub fn leaves(&self) -> impl Iterator<Item = usize> + '_ {
        (0..self.nodes.len()).filter(|index| self.effects[*index].is_empty())
    }

    /// Number of edges on the longest path from a root.
    pub const fn depth(&self) -> usize {
        self.depth
    }

    /// The cycles. In each of them, every event is the cause of the next one, and the last event that of the first.
    pub fn cycles(&self) -> &[Vec<usize>] {
        &self.cycles
    }

    /// All events, each after its cause, otherwise in the order of their positions. `None` if there is a cycle.
    pub fn topological_order(&self) -> Option<&[usize]> {
        self.cycles.is_empty().then_some(self.order.as_slice())
    }

    /// Whether more events belong to the graph than it contains.
    pub const fn is_truncated(&self) -> bool {
        self.truncated
    }
}

/// Sorts the nodes that no cycle precedes, and returns them with the length of the longest path.
fn sort_causes_first(causes: &[Option<usize>], effects: &[Vec<usize>]) -> (Vec<usize>, usize) {
    let roots = causes.iter().enumerate().filter(|(_, cause)| cause.is_none());
    let mut ready: BinaryHeap<_> = roots.map(|(root, _)| Reverse(root)).collect();
    let mut depths = vec![0; causes.len()];
    let mut order = Vec::with_capacity(causes.len());
    while let Some(Reverse(index)) = ready.pop() {
        order.push(index);
        for &effect in &effects[index] {
            depths[effect] = depths[index] + 1;
            ready.push(Reverse(effect));
        }
    }
    (order, depths.into_iter().max().unwrap_or(0))
}

/// Finds each cycle once. Every node that is not in `order` has a cause, and following the causes leads to a cycle.
fn find_cycles(causes: &[Option<usize>], order: &[usize]) -> Vec<Vec<usize>> {
    let mut visited = vec![false; causes.len()];
    for &index in order {
        visited[index] = true;
    }
    let mut cycles = Vec::new();
    for start in 0..causes.len() {
        let (mut path, mut at) = (Vec::new(), start);
        while !visited[at] {
            visited[at] = true;
            path.push(at);
            at = causes[at].unwrap_or(at);
        }
        // The path led back to itself, and not to an earlier path.
        if let Some(entry) = path.iter().position(|index| *index == at) {
            let mut cycle = path.split_off(entry);
            cycle.reverse();
            cycles.push(cycle);
        }
    }
    cycles
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A graph in which event `n` has the id `n` and names the given cause.
    fn graph(causes: &[Option<usize>]) -> Graph {
        let id = |index: usize| Uuid::from_u128(index as u128);
        let nodes = causes.iter().enumerate().map(|(index, cause)| Node {
            event_id: id(index),
            stream_id: "s".to_owned(),
            version: index as u64,
            position: index as u64,
            event_type: "Tested".to_owned(),
            causation_id: cause.map(|cause| id(cause).to_string()),
            correlation_id: None,
            epoch_us: 0,
        });
        // The order in which events are found does not matter.
        Graph::new(nodes.rev().collect(), false)
    }

    #[test]
    fn roots_leaves_and_depth_describe_trees() {
        //  0 → 1 → 3, 0 → 2, and 4, whose cause is not in the graph
        let graph = graph(&[None, Some(0), Some(0), Some(1), Some(99)]);
        assert_eq!(graph.edges().collect::<Vec<_>>(), [(0, 1), (0, 2), (1, 3)]);
        assert_eq!(graph.roots().collect::<Vec<_>>(), [0, 4]);
        assert_eq!(graph.leaves().collect::<Vec<_>>(), [2, 3, 4]);
        assert_eq!((graph.depth(), graph.cycles().len()), (2, 0));
        assert_eq!(graph.topological_order(), Some(&[0, 1, 2, 3, 4][..]));
    }

    #[test]
    fn later_cause_precedes_its_effect() {
        let graph = graph(&[Some(2), None, None, Some(0)]);
        assert_eq!(graph.topological_order(), Some(&[1, 2, 0, 3][..]));
    }

    #[test]
    fn each_cycle_is_listed_once() {
        // 0 → 1 → 2 → 0 with the attached 3, the self-reference 4, and the tree 5 → 6
        let graph = graph(&[Some(2), Some(0), Some(1), Some(1), Some(4), None, Some(5)]);
        assert_eq!(graph.cycles(), [vec![1, 2, 0]]);
        assert_eq!((graph.topological_order(), graph.depth()), (None, 1));
        assert_eq!(graph.roots().collect::<Vec<_>>(), [4, 5]);
    }

    #[test]
    fn graph_without_events_is_empty() {
        let graph = graph(&[]);
        assert_eq!((graph.depth(), graph.topological_order()), (0, Some(&[][..])));
    }

    proptest! {
        /// Following the causes from any event ends at a root or in a cycle, whose events lead back to themselves.
        #[test]
        fn order_and_cycles_agree_with_the_causes(
            causes in proptest::collection::vec(proptest::option::of(0..20_usize), 0..20),
        ) {
            let graph = graph(&causes);
            let cause = |index: usize| causes[index].filter(|cause| *cause < causes.len() && *cause != index);
            let ancestor = |index: usize, steps: usize| {
                (0..steps).try_fold(index, |at, _| cause(at))
            };
            let on_cycle: Vec<usize> = (0..causes.len())
                .filter(|index| (1..=causes.len()).any(|steps| ancestor(*index, steps) == Some(*index)))
                .collect();
            let mut listed = graph.cycles().concat();
            listed.sort_unstable();
            prop_assert_eq!(&listed, &on_cycle);
            for cycle in graph.cycles() {
                for (place, index) in cycle.iter().enumerate() {
                    prop_assert_eq!(cause(cycle[(place + 1) % cycle.len()]), Some(*index));
                }
            }
            prop_assert_eq!(graph.topological_order().is_some(), on_cycle.is_empty());
            if let Some(order) = graph.topological_order() {
                let place = |index: usize| order.iter().position(|found| *found == index);
                prop_assert_eq!(order.len(), causes.len());
                for (cause, effect) in graph.edges() {
                    prop_assert!(place(cause) < place(effect));
                }
                let depths = (0..causes.len())
                    .map(|index| (1..=causes.len()).take_while(|steps| ancestor(index, *steps).is_some()).count());
                prop_assert_eq!(graph.depth(), depths.max().unwrap_or(0));
            }
        }
    }
}
