//! Adapts a setting such as `info,h2=trace` to the levels that the program contains.

use tracing::level_filters::{LevelFilter, STATIC_MAX_LEVEL};

/// Lowers each level to the highest one of this build. Otherwise a filter prints a warning that is no log line.
pub fn limit_to_build(directives: &str) -> String {
    limit(directives, STATIC_MAX_LEVEL)
}

fn limit(directives: &str, highest: LevelFilter) -> String {
    let limited = directives.split(',').map(|directive| {
        let start = directive.rfind('=').map_or(0, |sign| sign + 1);
        let (target, level) = directive.split_at(start);
        match level.parse::<LevelFilter>() {
            Ok(level) if level > highest => format!("{target}{highest}"),
            _ => directive.to_owned(),
        }
    });
    limited.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_above_the_build_are_lowered() {
        let limited = limit("TRACE,h2=trace,tonic=info,a[b{c=trace}]=5", LevelFilter::DEBUG);
        assert_eq!(limited, "debug,h2=debug,tonic=info,a[b{c=trace}]=debug");
    }
}
