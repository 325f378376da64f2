//! The formats and colours of the output.

use anstyle::{AnsiColor, Style};
use clap::ValueEnum;

/// The output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum Format {
    /// Tables and sentences.
    #[default]
    Text,
    /// JSON: one object, or one per line for events and streams.
    Json,
    /// A graph for Graphviz; only for `reckon cause graph`.
    Dot,
    /// A graph for Mermaid; only for `reckon cause graph`.
    Mermaid,
}

impl Format {
    /// Whether only graphs have this format.
    pub const fn is_for_graphs(self) -> bool {
        matches!(self, Self::Dot | Self::Mermaid)
    }
}

pub const FAILURE: Style = AnsiColor::Red.on_default().bold();
pub const FAINT: Style = Style::new().dimmed();
pub const STRONG: Style = Style::new().bold();

/// Colours are used on terminals, unless `NO_COLOR` is set (<https://no-color.org>).
pub fn wants_colour(is_terminal: bool) -> bool {
    is_terminal && !is_set("NO_COLOR") && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}

fn is_set(name: &str) -> bool {
    std::env::var_os(name).is_some_and(|value| !value.is_empty())
}

pub fn paint(text: &str, style: Style, colour: bool) -> String {
    if colour { format!("{style}{text}{style:#}") } else { text.to_owned() }
}
