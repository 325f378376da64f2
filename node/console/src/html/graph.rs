//! The graph of causes and effects. An event has at most one cause, so the graph is a tree of nested lists, which
//! keyboards and screen readers can follow.

use std::collections::HashSet;

use maud::{Markup, html};
use reckon_api::v1;

use super::{events, notice};
use crate::query::{address, event_address};

/// Draws the graph, and marks the event with the id `current`.
pub fn render(answer: &v1::GraphResponse, current: &str) -> Markup {
    let Some(graph) = &answer.graph else { return html! {} };
    let in_cycles = graph.cycles.iter().filter_map(|cycle| cycle.event_ids.first());
    let mut drawn = HashSet::new();
    html! {
        @if answer.truncated {
            (notice(format!("The graph has only the nearest {} events. Open one to see its neighbours.", answer.node_count)))
        }
        (events::missing(answer.removed.is_some(), answer.doubt))
        section.card.graph aria-label="Causes and effects, from left to right" {
            ul {
                @for id in graph.root_ids.iter().chain(in_cycles) {
                    @let tree = subtree(graph, id, current, &mut drawn);
                    @if let Some(cause) = outside_cause(graph, id) {
                        li {
                            a.outside href=(address("/related", "cause", cause)) title=(cause) {
                                b { (cause) }
                                small { "not in this graph" }
                            }
                            ul { (tree) }
                        }
                    } @else { (tree) }
                }
            }
        }
    }
}

fn outside_cause<'a>(graph: &'a v1::CausationGraph, id: &str) -> Option<&'a str> {
    let cause = graph.nodes.iter().find(|node| node.event_id == id)?.causation_id.as_deref()?;
    let cause_id = reckon_api::event_id(cause).to_string();
    graph.nodes.iter().all(|node| node.event_id != cause_id).then_some(cause)
}

fn subtree(
    graph: &v1::CausationGraph,
    id: &str,
    current: &str,
    drawn: &mut HashSet<u64>,
) -> Markup {
    let Some(node) = graph.nodes.iter().find(|node| node.event_id == id) else { return html! {} };
    let is_new = drawn.insert(node.position);
    let effects: Vec<_> = graph.edges.iter().filter(|edge| is_new && edge.cause_id == id).collect();
    let place = format!("{}@{}", node.stream_id, node.version);
    html! {
        li {
            a.outside[!is_new] href=(event_address("/event", &node.stream_id, node.version))
                title={ (node.event_type) " " (place) } aria-current=[(is_new && id == current).then_some("page")] {
                b.keeps-end dir="auto" { span { (node.event_type) } }
                small { @if is_new { (place) } @else { "again: a cycle" } }
            }
            @if !effects.is_empty() {
                ul { @for edge in effects { (subtree(graph, &edge.effect_id, current, drawn)) } }
            }
        }
    }
}
