//! `reckon cause graph`: a table, JSON, or a text for Graphviz or Mermaid.

use reckon_api::v1::graph_request::Start;
use reckon_api::{Client, v1};
use serde::Serialize;

use super::Options;
use crate::arguments::time::Times;
use crate::failure::Failure;
use crate::format::Format;
use crate::output::Output;
use crate::output::removed::report_missing;

/// Show the graph of an event with its causes and effects, or the graph of a correlation.
///
/// `--output dot` prints it for Graphviz, and `--output mermaid` for Mermaid.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon cause graph 0190163d-8694-739b-aea5-966c26f8ad91
  reckon cause graph 0190163d-8694-739b-aea5-966c26f8ad91 --output dot | dot -Tsvg > graph.svg
  reckon cause graph --correlation order-17 --types-only --output mermaid")]
pub struct Graph {
    /// The id of the event.
    #[arg(value_name = "EVENT", required_unless_present = "correlation")]
    event: Option<String>,
    /// The id of a correlation, instead of an event.
    #[arg(long, value_name = "ID", conflicts_with = "event")]
    correlation: Option<String>,
    /// Show at most this many events: those that are nearest to the event, or the first ones of the correlation.
    #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// Show only the types of the events in Graphviz and Mermaid, without their ids.
    #[arg(long)]
    types_only: bool,
    #[command(flatten)]
    times: Times,
    #[command(flatten)]
    options: Options,
}

/// A graph in the JSON format.
#[derive(Debug, Serialize)]
struct PrintedGraph<'a> {
    nodes: Vec<PrintedNode<'a>>,
    edges: Vec<PrintedEdge<'a>>,
    roots: &'a [String],
    leaves: &'a [String],
    depth: u32,
    cycles: Vec<&'a [String]>,
    topological_order: &'a [String],
    truncated: bool,
}

#[derive(Debug, Serialize)]
struct PrintedNode<'a> {
    event_id: &'a str,
    stream: &'a str,
    version: u64,
    position: u64,
    #[serde(rename = "type")]
    event_type: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    causation_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    correlation_id: Option<&'a str>,
    epoch_us: u64,
}

#[derive(Debug, Serialize)]
struct PrintedEdge<'a> {
    cause: &'a str,
    effect: &'a str,
}

impl Graph {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let format = match output.format() {
            Format::Text | Format::Json => v1::GraphFormat::Message,
            Format::Dot => v1::GraphFormat::Dot,
            Format::Mermaid => v1::GraphFormat::Mermaid,
        };
        let start = self.event.map(Start::EventId);
        let request = v1::GraphRequest {
            start: start.or(self.correlation.map(Start::CorrelationId)),
            since_us: self.times.since.map(|moment| moment.0),
            until_us: self.times.until.map(|moment| moment.0),
            nodes_max: self.limit,
            format: format.into(),
            types_only: self.types_only,
            include_system: self.options.include_system,
            consistency: self.options.consistency.to_message(),
        };
        self.options.completeness.apply_to(output);
        let answer = client.causation_graph(request).await?;
        report_missing(answer.removed, answer.doubt, output)?;
        match &answer.graph {
            None => output.bytes(answer.text.as_bytes()),
            Some(graph) => print(graph, answer.truncated, output),
        }
    }
}

fn print(graph: &v1::CausationGraph, truncated: bool, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(&PrintedGraph {
            nodes: graph.nodes.iter().map(PrintedNode::from).collect(),
            edges: graph.edges.iter().map(PrintedEdge::from).collect(),
            roots: &graph.root_ids,
            leaves: &graph.leaf_ids,
            depth: graph.depth,
            cycles: graph.cycles.iter().map(|cycle| cycle.event_ids.as_slice()).collect(),
            topological_order: &graph.topological_order,
            truncated,
        });
    }
    let rows = graph.nodes.iter().map(|node| {
        vec![
            node.position.to_string(),
            format!("{}@{}", node.stream_id, node.version),
            node.event_type.clone(),
            node.event_id.clone(),
            node.causation_id.clone().unwrap_or_else(|| "-".to_owned()),
        ]
    });
    output.table(&["POSITION", "EVENT", "TYPE", "ID", "CAUSE"], &["POSITION"], rows)?;
    let (events, depth, cycles) = (graph.nodes.len(), graph.depth, graph.cycles.len());
    let more = if truncated { "; more events belong to this graph" } else { "" };
    output.line(&format!("events: {events}, depth: {depth}, cycles: {cycles}{more}"))
}

impl<'a> From<&'a v1::GraphNode> for PrintedNode<'a> {
    fn from(node: &'a v1::GraphNode) -> Self {
        Self {
            event_id: &node.event_id,
            stream: &node.stream_id,
            version: node.version,
            position: node.position,
            event_type: &node.event_type,
            causation_id: node.causation_id.as_deref(),
            correlation_id: node.correlation_id.as_deref(),
            epoch_us: node.epoch_us,
        }
    }
}

impl<'a> From<&'a v1::GraphEdge> for PrintedEdge<'a> {
    fn from(edge: &'a v1::GraphEdge) -> Self {
        Self { cause: &edge.cause_id, effect: &edge.effect_id }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn graph_is_shown_as_table_and_json() {
        let node = |event_id: &str, causation_id: Option<&str>| v1::GraphNode {
            event_id: event_id.to_owned(),
            stream_id: "s".to_owned(),
            event_type: "T".to_owned(),
            causation_id: causation_id.map(str::to_owned),
            ..v1::GraphNode::default()
        };
        let graph = v1::CausationGraph {
            nodes: vec![node("a", None), node("b", Some("a"))],
            edges: vec![v1::GraphEdge { cause_id: "a".to_owned(), effect_id: "b".to_owned() }],
            depth: 1,
            ..v1::CausationGraph::default()
        };
        let (mut output, written) = Output::to_memory(Format::Text);
        print(&graph, true, &mut output).unwrap();
        assert_eq!(
            written.text(),
            "POSITION  EVENT  TYPE  ID  CAUSE\n       \
             0  s@0    T     a   -\n       \
             0  s@0    T     b   a\n\
             events: 2, depth: 1, cycles: 0; more events belong to this graph\n"
        );
        let (mut output, written) = Output::to_memory(Format::Json);
        print(&graph, false, &mut output).unwrap();
        let object: serde_json::Value = serde_json::from_str(&written.text()).unwrap();
        assert_eq!(object["edges"][0]["effect"], "b");
        assert_eq!(object["nodes"][1]["causation_id"], "a");
    }
}
