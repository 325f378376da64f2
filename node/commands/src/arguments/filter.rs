//! The filter options of `read-all`, `count` and `any`.

use std::str::FromStr;

use reckon_api::v1::{self, filter_term::Kind};

use crate::arguments::names::{hidden_system, literal_wildcard};
use crate::arguments::query::{self, Item, QUERY_ITEM};

/// Filter options. An event must match the options of all given names.
#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = "Filters (an event must match all of them; each has a --not- form)")]
pub struct FilterArgs {
    /// Events of this type. If repeated: of any of the types.
    #[arg(long = "type", value_name = "TYPE")]
    types: Vec<String>,
    /// Events with this tag. If repeated: with any of the tags.
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// Events with this tag. If repeated: with all of the tags.
    #[arg(long = "all-tags", value_name = "TAG")]
    all_tags: Vec<String>,
    /// Events with one of the types and all of the tags. If repeated: events that match any of the queries.
    #[arg(long = "query", value_name = QUERY_ITEM)]
    query: Vec<Item>,
    /// Events of streams whose names match a pattern: `*` is any characters or none, `?` is one character, `\` makes
    /// the next character literal.
    #[arg(long, value_name = "PATTERN")]
    pattern: Option<String>,
    /// Events of streams whose names start with this text.
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// Events of streams whose names end with this text.
    #[arg(long, value_name = "TEXT")]
    suffix: Option<String>,
    /// Events of streams whose names match this regular expression (RE2), anywhere unless anchored.
    #[arg(long, value_name = "REGEX")]
    regex: Option<String>,
    /// Events for which this CEL expression over `event` is true. If repeated: all of the expressions.
    #[arg(long = "where", value_name = "CEL")]
    expressions: Vec<String>,
    /// Events of one share of the streams: number I, from 0, of N shares.
    #[arg(long, value_name = "I/N")]
    partition: Option<Partition>,

    #[arg(long = "not-type", value_name = "TYPE", hide_short_help = true)]
    not_types: Vec<String>,
    #[arg(long = "not-tag", value_name = "TAG", hide_short_help = true)]
    not_tags: Vec<String>,
    #[arg(long = "not-all-tags", value_name = "TAG", hide_short_help = true)]
    not_all_tags: Vec<String>,
    #[arg(long = "not-query", value_name = QUERY_ITEM, hide_short_help = true)]
    not_query: Vec<Item>,
    #[arg(long = "not-pattern", value_name = "PATTERN", hide_short_help = true)]
    not_patterns: Vec<String>,
    #[arg(long = "not-prefix", value_name = "TEXT", hide_short_help = true)]
    not_prefixes: Vec<String>,
    #[arg(long = "not-suffix", value_name = "TEXT", hide_short_help = true)]
    not_suffixes: Vec<String>,
    #[arg(long = "not-regex", value_name = "REGEX", hide_short_help = true)]
    not_regexes: Vec<String>,
    #[arg(long = "not-where", value_name = "CEL", hide_short_help = true)]
    not_expressions: Vec<String>,
    #[arg(long = "not-partition", value_name = "I/N", hide_short_help = true)]
    not_partition: Option<Partition>,
}

/// Converts an option's text to a filter term.
type Make = fn(String) -> Kind;

/// A share of the streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Partition {
    pub index: u32,
    pub count: u32,
}

impl FromStr for Partition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parsed = text.split_once('/').and_then(|(index, count)| {
            Some(Self { index: index.parse().ok()?, count: count.parse().ok()? })
        });
        parsed
            .filter(|share| share.index < share.count)
            .ok_or_else(|| "must be I/N with I from 0 to N−1, such as 0/4".to_owned())
    }
}

impl FilterArgs {
    /// Notices about names that will not match what their author meant.
    pub fn doubts(&self, include_system: bool) -> Vec<String> {
        let literal = [
            ("--type", self.types.as_slice()),
            ("--tag", &self.tags),
            ("--all-tags", &self.all_tags),
            ("--prefix", self.prefix.as_slice()),
            ("--suffix", self.suffix.as_slice()),
            ("--not-type", &self.not_types),
            ("--not-tag", &self.not_tags),
            ("--not-prefix", &self.not_prefixes),
            ("--not-suffix", &self.not_suffixes),
        ];
        let wildcards = literal.into_iter().flat_map(|(option, names)| {
            names.iter().filter_map(move |name| literal_wildcard(option, name))
        });
        let starts = [("--prefix", &self.prefix), ("--pattern", &self.pattern)];
        let hidden = starts
            .into_iter()
            .filter_map(|(option, name)| hidden_system(option, name.as_ref()?, include_system));
        wildcards.chain(hidden).collect()
    }

    /// Whether the prefix or the pattern begins like the name of a system stream.
    pub fn selects_only_system_streams(&self) -> bool {
        self.prefix.iter().chain(&self.pattern).any(|name| name.starts_with('$'))
    }

    /// Converts the options to the protocol's message. `None` if no option is given.
    pub fn to_message(&self) -> Option<v1::Filter> {
        let mut terms = Vec::new();
        let mut add = |negate, kind| terms.push(v1::FilterTerm { negate, kind: Some(kind) });
        let types = |types: &[String]| Kind::Types(v1::EventTypes { types: types.to_vec() });
        let tags = |tags: &[String], all| Kind::Tags(v1::Tags { tags: tags.to_vec(), all });
        let share = |Partition { index, count }| Kind::Partition(v1::Partition { index, count });

        let lists = [
            (false, &self.types, &self.tags, &self.all_tags, &self.query),
            (true, &self.not_types, &self.not_tags, &self.not_all_tags, &self.not_query),
        ];
        for (negate, own_types, any_tags, all_tags, query) in lists {
            if !own_types.is_empty() {
                add(negate, types(own_types));
            }
            if !any_tags.is_empty() {
                add(negate, tags(any_tags, false));
            }
            if !all_tags.is_empty() {
                add(negate, tags(all_tags, true));
            }
            if !query.is_empty() {
                add(negate, Kind::Query(query::query(query)));
            }
        }
        let texts: [(&[String], &[String], Make); 5] = [
            (self.pattern.as_slice(), &self.not_patterns, Kind::StreamPattern),
            (self.prefix.as_slice(), &self.not_prefixes, Kind::StreamPrefix),
            (self.suffix.as_slice(), &self.not_suffixes, Kind::StreamSuffix),
            (self.regex.as_slice(), &self.not_regexes, Kind::StreamRegex),
            (&self.expressions, &self.not_expressions, Kind::Expression),
        ];
        for (wanted, unwanted, kind) in texts {
            for text in wanted {
                add(false, kind(text.clone()));
            }
            for text in unwanted {
                add(true, kind(text.clone()));
            }
        }
        if let Some(partition) = self.partition {
            add(false, share(partition));
        }
        if let Some(partition) = self.not_partition {
            add(true, share(partition));
        }
        (!terms.is_empty()).then_some(v1::Filter { terms })
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        filter: FilterArgs,
    }

    fn terms(line: &[&str]) -> Vec<(bool, Kind)> {
        let line = Line::try_parse_from(["filter"].iter().chain(line)).unwrap();
        let terms = line.filter.to_message().map_or_default(|filter| filter.terms);
        terms.into_iter().map(|term| (term.negate, term.kind.unwrap())).collect()
    }

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn no_options_give_no_filter() {
        assert!(terms(&[]).is_empty());
    }

    #[test]
    fn each_option_name_gives_one_term() {
        let found = terms(&["--type", "A", "--type", "B", "--tag", "x", "--all-tags", "y"]);
        let expected = vec![
            (false, Kind::Types(v1::EventTypes { types: names(&["A", "B"]) })),
            (false, Kind::Tags(v1::Tags { tags: names(&["x"]), all: false })),
            (false, Kind::Tags(v1::Tags { tags: names(&["y"]), all: true })),
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn every_option_has_a_negated_form() {
        let options = [
            ("type", "A"),
            ("tag", "x"),
            ("all-tags", "x"),
            ("query", "type=A,tag=x"),
            ("pattern", "a-*"),
            ("prefix", "a"),
            ("suffix", "z"),
            ("regex", "^a"),
            ("where", "true"),
            ("partition", "1/3"),
        ];
        for (name, value) in options {
            let wanted = terms(&[&format!("--{name}"), value]);
            let unwanted = terms(&[&format!("--not-{name}"), value]);
            assert_eq!((wanted.len(), unwanted.len()), (1, 1), "{name}");
            assert_eq!((wanted[0].0, unwanted[0].0), (false, true), "{name}");
            assert_eq!(wanted[0].1, unwanted[0].1, "{name}");
        }
    }

    #[test]
    fn invalid_partition_is_refused() {
        for text in ["", "1", "3/3", "0/0", "-1/2", "1/x"] {
            assert!(text.parse::<Partition>().is_err(), "{text}");
        }
    }

    #[test]
    fn names_that_cannot_match_get_notices() {
        let types = vec!["Placed".to_owned(), "Order*".to_owned()];
        let filter =
            FilterArgs { types, prefix: Some("$link".to_owned()), ..FilterArgs::default() };
        let literal = "--type `Order*` is not a pattern: `*` matches only itself";
        let hidden = "--prefix `$link` matches only system streams, which need --include-system";
        assert_eq!(filter.doubts(false), [literal, hidden]);
        assert_eq!(filter.doubts(true), [literal]);
    }
}
