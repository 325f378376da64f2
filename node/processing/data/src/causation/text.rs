//! Graphs as texts for Graphviz and Mermaid.
//!
//! Event types are texts of clients. They only occur in labels, where every character that has a meaning in the language
//! is escaped. The names of nodes are numbers with a prefix, so that no name is a keyword.

use std::fmt::Write as _;

use super::graph::{Graph, Node};

/// The longest event type in a label, in characters. Longer ones are cut.
const TYPE_CHARS_MAX: usize = 80;

/// What the label of a node shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Labels {
    /// The event type, and below it the event id.
    TypeAndId,
    Type,
}

/// The graph in the DOT language of Graphviz.
pub fn dot(graph: &Graph, labels: Labels) -> String {
    let mut text = String::from("digraph causation {\n  node [shape=box];\n");
    if graph.is_truncated() {
        text.push_str("  label=\"truncated: more events belong to this graph\";\n");
    }
    for (index, node) in graph.nodes().iter().enumerate() {
        let label = label(node, labels, dot_character, "\\n");
        let _ = writeln!(text, "  n{index} [label=\"{label}\"];");
    }
    for (cause, effect) in graph.edges() {
        let _ = writeln!(text, "  n{cause} -> n{effect};");
    }
    text.push_str("}\n");
    text
}

/// The graph as a flowchart of Mermaid.
pub fn mermaid(graph: &Graph, labels: Labels) -> String {
    let mut text = String::from("flowchart TD\n");
    if graph.is_truncated() {
        text.push_str("  truncated([\"truncated: more events belong to this graph\"])\n");
    }
    for (index, node) in graph.nodes().iter().enumerate() {
        let label = label(node, labels, mermaid_character, "<br/>");
        let _ = writeln!(text, "  n{index}[\"{label}\"]");
    }
    for (cause, effect) in graph.edges() {
        let _ = writeln!(text, "  n{cause} --> n{effect}");
    }
    text
}

/// A character of an event type, and whether it is directly between two letters or digits.
type Character = (char, bool);

/// Creates the label of a node. `escape` appends one character of the event type.
fn label(
    node: &Node,
    labels: Labels,
    escape: fn(&mut String, Character),
    line_break: &str,
) -> String {
    let mut shown: Vec<char> = node.event_type.chars().take(TYPE_CHARS_MAX + 1).collect();
    if shown.len() > TYPE_CHARS_MAX {
        shown[TYPE_CHARS_MAX] = '…';
    }
    let is_word = |index: Option<usize>| {
        index
            .and_then(|index| shown.get(index))
            .is_some_and(|character| character.is_alphanumeric())
    };
    let mut label = String::new();
    for (index, &character) in shown.iter().enumerate() {
        let is_inside = is_word(index.checked_sub(1)) && is_word(Some(index + 1));
        escape(&mut label, (character, is_inside));
    }
    if labels == Labels::TypeAndId {
        let _ = write!(label, "{line_break}{}", node.event_id);
    }
    label
}

/// Graphviz reads escape sequences and HTML entities in labels.
fn dot_character(label: &mut String, (character, _): Character) {
    match character {
        '"' | '\\' => label.extend(['\\', character]),
        '&' => label.push_str("&amp;"),
        _ if character.is_control() => label.push(' '),
        _ => label.push(character),
    }
}

/// Mermaid searches whole lines for directives, comments, Markdown, HTML, icons, formulas and the keyword `direction`,
/// also inside quotes. So all characters except letters and digits become entities. A few are common in event types and
/// harmless between letters.
fn mermaid_character(label: &mut String, (character, is_inside): Character) {
    if character.is_alphanumeric() || is_inside && matches!(character, '-' | '.' | '_') {
        label.push(character);
    } else {
        let _ = write!(label, "#{};", u32::from(character));
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn graph(event_types: &[&str], truncated: bool) -> Graph {
        let id = |index: usize| Uuid::from_u128(index as u128);
        let nodes = event_types.iter().enumerate().map(|(index, event_type)| Node {
            event_id: id(index),
            stream_id: "s".to_owned(),
            version: 0,
            position: index as u64,
            event_type: (*event_type).to_owned(),
            causation_id: index.checked_sub(1).map(|cause| id(cause).to_string()),
            correlation_id: None,
            epoch_us: 0,
        });
        Graph::new(nodes.collect(), truncated)
    }

    #[test]
    fn graph_is_written_in_both_languages() {
        let graph = graph(&["OrderPlaced", "order-paid.v2"], true);
        assert_eq!(
            dot(&graph, Labels::TypeAndId),
            "digraph causation {\n  node [shape=box];\n  \
             label=\"truncated: more events belong to this graph\";\n  \
             n0 [label=\"OrderPlaced\\n00000000-0000-0000-0000-000000000000\"];\n  \
             n1 [label=\"order-paid.v2\\n00000000-0000-0000-0000-000000000001\"];\n  \
             n0 -> n1;\n}\n"
        );
        assert_eq!(
            mermaid(&graph, Labels::Type),
            "flowchart TD\n  truncated([\"truncated: more events belong to this graph\"])\n  \
             n0[\"OrderPlaced\"]\n  n1[\"order-paid.v2\"]\n  n0 --> n1\n"
        );
    }

    #[test]
    fn event_types_stay_text_in_dot() {
        for (event_type, label) in [
            ("a\"] -> b [x=\"", "a\\\"] -> b [x=\\\""),
            ("ends with \\", "ends with \\\\"),
            ("\\N", "\\\\N"),
            ("&lt;b&gt;", "&amp;lt;b&amp;gt;"),
            ("digraph", "digraph"),
        ] {
            let written = dot(&graph(&[event_type], false), Labels::Type);
            assert!(written.contains(&format!("n0 [label=\"{label}\"];\n")), "{written}");
        }
    }

    #[test]
    fn event_types_stay_text_in_mermaid() {
        for (event_type, label) in [
            ("a\"] --> b[\"", "a#34;#93;#32;#45;#45;#62;#32;b#91;#34;"),
            ("%%{init}%%", "#37;#37;#123;init#125;#37;#37;"),
            ("<b>&amp;", "#60;b#62;#38;amp#59;"),
            ("#35;", "#35;35#59;"),
            ("1. `x`", "1#46;#32;#96;x#96;"),
            ("__a_b__", "#95;#95;a_b#95;#95;"),
            ("style:#a;", "style#58;#35;a#59;"),
            ("wind direction LR", "wind#32;direction#32;LR"),
            ("end", "end"),
        ] {
            let written = mermaid(&graph(&[event_type], false), Labels::Type);
            assert!(written.contains(&format!("  n0[\"{label}\"]\n")), "{written}");
        }
    }

    #[test]
    fn long_event_types_are_cut() {
        let written = dot(&graph(&["é".repeat(81).as_str()], false), Labels::Type);
        assert!(written.contains(&format!("\"{}…\"", "é".repeat(80))), "{written}");
    }
}
