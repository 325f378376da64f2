//! Checks requests about causes and effects, and converts the answers.

use bytes::Bytes;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_data::causation::{Graph, Labels, Node, Start, dot, mermaid};
use reckon_engine::engine::RecordedEvent;
use tonic::Status;
use uuid::Uuid;

use super::answer::event;
use super::append::REFERENCE_ID;
use super::refusal::{
    Limit, check_name, empty_field, event_not_found, invalid_field, limit_exceeded, shortened,
};

const NODES: Limit = Limit { name: "graph_nodes_max", maximum: limits::CAUSATION_GRAPH_NODES_MAX };

/// The form in which a graph is returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GraphFormat {
    Message,
    Dot(Labels),
    Mermaid(Labels),
}

/// Checks the id of an event or of a correlation. `field` is its name in the request.
pub fn check_reference_id(field: &str, id: &str) -> Result<(), Status> {
    check_name(|| field.to_owned(), id, REFERENCE_ID)
}

/// Returns the maximum number of events on a page, and the position at which the page begins.
pub fn event_page(page_size: u32, page_token: &str) -> Result<(usize, u64), Status> {
    let events_max = match page_size as usize {
        0 => limits::CAUSATION_PAGE_DEFAULT,
        asked => asked.min(limits::READ_PAGE_EVENTS_MAX),
    };
    if page_token.is_empty() {
        return Ok((events_max, 0));
    }
    let from = page_token.parse().map_err(|_not_a_number| {
        let what = "is not the `next_page_token` of an earlier answer";
        invalid_field("page_token", page_token, what)
    })?;
    Ok((events_max, from))
}

/// Checks where a graph begins.
pub fn graph_start(start: Option<v1::graph_request::Start>) -> Result<Start, Status> {
    use v1::graph_request::Start as Asked;
    match start {
        None => Err(empty_field("event_id", "set it, or `correlation_id`")),
        Some(Asked::EventId(id)) => check_reference_id("event_id", &id).map(|()| Start::Event(id)),
        Some(Asked::CorrelationId(id)) => {
            check_reference_id("correlation_id", &id).map(|()| Start::Correlation(id))
        }
    }
}

/// Returns the maximum number of events in a graph.
pub fn graph_nodes_max(asked: u32) -> Result<usize, Status> {
    match asked as usize {
        0 => Ok(limits::CAUSATION_GRAPH_NODES_DEFAULT),
        asked if asked <= NODES.maximum => Ok(asked),
        asked => Err(limit_exceeded("nodes_max", NODES, asked, "events", "")),
    }
}

/// Returns the form of a graph. `types_only` applies to labels.
pub fn graph_format(format: i32, types_only: bool) -> Result<GraphFormat, Status> {
    let labels = if types_only { Labels::Type } else { Labels::TypeAndId };
    match v1::GraphFormat::try_from(format) {
        Ok(v1::GraphFormat::Unspecified | v1::GraphFormat::Message) => Ok(GraphFormat::Message),
        Ok(v1::GraphFormat::Dot) => Ok(GraphFormat::Dot(labels)),
        Ok(v1::GraphFormat::Mermaid) => Ok(GraphFormat::Mermaid(labels)),
        Err(_unknown) => {
            let what = "is not a known format: 1 is a message, 2 is DOT, 3 is Mermaid";
            Err(invalid_field("format", &format.to_string(), what))
        }
    }
}

/// Converts an event, and copies its data. Otherwise the event would keep the whole block of a sealed file in memory.
pub fn detached_event(recorded: &RecordedEvent) -> v1::Event {
    let converted = event(recorded);
    v1::Event {
        data: Bytes::copy_from_slice(&converted.data),
        metadata: Bytes::copy_from_slice(&converted.metadata),
        ..converted
    }
}

/// Converts a graph.
pub fn graph_response(
    graph: &Graph,
    format: GraphFormat,
    removed: Option<v1::RemovedEvents>,
) -> v1::GraphResponse {
    let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    v1::GraphResponse {
        graph: (format == GraphFormat::Message).then(|| graph_message(graph)),
        text: match format {
            GraphFormat::Message => String::new(),
            GraphFormat::Dot(labels) => dot(graph, labels),
            GraphFormat::Mermaid(labels) => mermaid(graph, labels),
        },
        node_count: count(graph.nodes().len()),
        edge_count: count(graph.edges().count()),
        truncated: graph.is_truncated(),
        removed,
        doubt: false,
    }
}

fn graph_message(graph: &Graph) -> v1::CausationGraph {
    let id = |index: usize| graph.nodes()[index].event_id.to_string();
    let ids = |indexes: &[usize]| -> Vec<String> { indexes.iter().copied().map(id).collect() };
    let edge = |(cause, effect)| v1::GraphEdge { cause_id: id(cause), effect_id: id(effect) };
    let cycles = graph.cycles().iter();
    v1::CausationGraph {
        nodes: graph.nodes().iter().map(graph_node).collect(),
        edges: graph.edges().map(edge).collect(),
        root_ids: graph.roots().map(id).collect(),
        leaf_ids: graph.leaves().map(id).collect(),
        depth: u32::try_from(graph.depth()).unwrap_or(u32::MAX),
        cycles: cycles.map(|cycle| v1::GraphCycle { event_ids: ids(cycle) }).collect(),
        topological_order: ids(graph.topological_order().unwrap_or_default()),
    }
}

fn graph_node(node: &Node) -> v1::GraphNode {
    let Node { version, position, epoch_us, .. } = *node;
    v1::GraphNode {
        event_id: node.event_id.to_string(),
        stream_id: node.stream_id.clone(),
        version,
        position,
        event_type: node.event_type.clone(),
        causation_id: node.causation_id.clone(),
        correlation_id: node.correlation_id.clone(),
        epoch_us,
    }
}

/// The refusal of an id that neither an event has nor any event names as its cause.
pub fn unknown_event(id: &str) -> Status {
    if let Ok(event_id) = Uuid::try_parse(id) {
        return event_not_found(event_id);
    }
    let event_id = reckon_api::foreign_event_id(id);
    let message =
        format!("no readable event has the id {:?} or its UUIDv5 {event_id}", shortened(id));
    Reason::EventNotFound.status(message, [("event_id", id)])
}

/// The refusal of a request for the cause of an event without one.
pub fn no_cause(event_id: Uuid) -> Status {
    let message = format!("event {event_id} names no cause");
    Reason::NoCause.status(message, [("event_id", event_id.to_string())])
}

/// The refusal of a request for a cause that is not a readable event.
pub fn cause_not_in_store(event_id: Uuid, causation_id: &str) -> Status {
    let message = format!(
        "the cause {:?} of event {event_id} is outside of the store, or was removed",
        shortened(causation_id)
    );
    let values = [("event_id", event_id.to_string()), ("causation_id", causation_id.to_owned())];
    Reason::CauseNotInStore.status(message, values)
}
