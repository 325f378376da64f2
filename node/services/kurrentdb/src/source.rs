//! What a client can read: a stream, `$all`, or a view that stands for a system projection of KurrentDB.

use reckon_api::selector::literal_pattern;
use reckon_api::v1;
use reckon_base::limits::STREAM_ID_BYTES_MAX;
use reckon_engine::event::{METADATA_PREFIX, described_stream, is_system_stream};
use reckon_kurrentdb_api as api;
use reckon_security::right::Scope;
use serde_json::json;
use tonic::Status;

use crate::filter::Filter;
use crate::refusal::{invalid, missing, shortened};

pub const ALL: &str = "$all";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A stream of an application, or a metadata stream. That of a system stream is always empty.
    Stream(String),
    /// A stream of links to the events of an index. The revision of a link is the position of its event.
    View {
        name: String,
        index: Index,
    },
    /// `$all` with a prefix `$idx-…`.
    Indexed(Index),
    All(Option<Filter>),
}

/// The events of a view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Index {
    Prefix(String),
    Type(String),
    Correlation(String),
    /// The first readable event of each stream with this prefix. A read examines all events of these streams.
    Streams(String),
}

/// Checks the name of a stream in a request.
pub fn stream_name(given: Option<&api::StreamName>) -> Result<String, Status> {
    let bytes = given.map(|it| &it.name).filter(|it| !it.is_empty());
    let name = text("the stream", bytes.ok_or_else(|| missing("the stream"))?)?;
    if name.len() > STREAM_ID_BYTES_MAX {
        let what = format!("has {} bytes, the maximum is {STREAM_ID_BYTES_MAX}", name.len());
        return Err(invalid("the stream", &name, &what));
    }
    Ok(name)
}

pub fn text(field: &str, bytes: &[u8]) -> Result<String, Status> {
    let lossy = |_| invalid(field, &String::from_utf8_lossy(bytes), "is not UTF-8");
    str::from_utf8(bytes).map(str::to_owned).map_err(lossy)
}

/// The stream of an application that a name stands for: `x` for both `x` and `$$x`. `None`: it is another system stream.
pub fn own_stream(name: &str) -> Option<&str> {
    described_stream(name).or_else(|| (!name.is_empty() && !is_system_stream(name)).then_some(name))
}

impl Source {
    pub fn named(name: String) -> Result<Self, Status> {
        if own_stream(&name).is_some() || name.starts_with("$$$") {
            return Ok(Self::Stream(name));
        }
        let index =
            name.strip_prefix('$').and_then(Index::named).ok_or_else(|| unoffered(&name))?;
        Ok(Self::View { name, index })
    }

    pub fn all(filter: Option<Filter>) -> Result<Self, Status> {
        let prefixes = filter.as_ref().map_or(&[][..], Filter::stream_prefixes);
        if let [prefix] = prefixes
            && let Some(index) = prefix.strip_prefix("$idx-").and_then(Index::named)
            && !matches!(index, Index::Streams(_))
        {
            return Ok(Self::Indexed(index));
        }
        let is_offered =
            |it: &&String| own_stream(it).is_some() || METADATA_PREFIX.starts_with(*it);
        match prefixes.iter().find(|prefix| !is_offered(prefix)) {
            Some(prefix) => Err(Status::unimplemented(format!(
                "the prefix {prefix:?} is not offered: $all has only the streams of applications and their metadata; \
                 use a single prefix $idx-ce-CATEGORY or $idx-et-TYPE"
            ))),
            None => Ok(Self::All(filter)),
        }
    }

    /// Whether clients name places by revisions, and not by positions.
    pub const fn has_revisions(&self) -> bool {
        matches!(self, Self::Stream(_) | Self::View { .. })
    }

    pub fn name(&self) -> &str {
        match self {
            Self::Stream(name) | Self::View { name, .. } => name,
            Self::Indexed(_) | Self::All(_) => ALL,
        }
    }

    /// The index that has all events of the source. `None`: it is one stream, or needs a scan.
    pub fn index(&self) -> Option<Index> {
        match self {
            Self::View { index, .. } | Self::Indexed(index) => Some(index.clone()),
            Self::All(Some(filter)) => match filter.stream_prefixes() {
                [prefix] if own_stream(prefix) == Some(prefix) => {
                    Some(Index::Prefix(prefix.clone()))
                }
                _ => None,
            },
            Self::Stream(_) | Self::All(None) => None,
        }
    }

    /// The streams on which a reader needs its right. `$all` is never narrowed to the rights of its reader, because a
    /// checkpoint would pass events that a later grant shows.
    pub fn scopes(&self) -> Vec<Scope> {
        let own = |name: &str| own_stream(name).unwrap_or_default().to_owned();
        match self {
            Self::Stream(name) if own_stream(name).is_some() => vec![Scope::Stream(own(name))],
            Self::Stream(name)
                if let Ok(view @ Self::View { .. }) =
                    Self::named(name[METADATA_PREFIX.len()..].to_owned()) =>
            {
                view.scopes()
            }
            Self::View { index: Index::Prefix(prefix) | Index::Streams(prefix), .. }
            | Self::Indexed(Index::Prefix(prefix)) => {
                vec![Scope::StreamPrefix(prefix.clone())]
            }
            Self::All(Some(filter)) if !filter.stream_prefixes().is_empty() => {
                filter.prefixes.iter().map(|prefix| Scope::StreamPrefix(own(prefix))).collect()
            }
            _ => vec![Scope::StreamPrefix(String::new())],
        }
    }

    /// The selector of the source. In `$all`, it selects no metadata streams.
    pub fn selector(&self) -> v1::Selector {
        use v1::selector::Kind;
        let matching = |expression| {
            Kind::EventPayload(v1::EventPayload { expression, conditions: Vec::new() })
        };
        let kind = match (self.index(), self) {
            (Some(Index::Prefix(prefix)), _) => {
                let kind = Some(v1::event_pattern::Kind::Stream(literal_pattern(&prefix) + "*"));
                Kind::EventPattern(v1::EventPattern { kind })
            }
            (Some(Index::Type(name)), _) => Kind::EventType(name),
            (Some(Index::Correlation(id)), _) => {
                matching(format!("event.correlation_id == {}", json!(id)))
            }
            (Some(Index::Streams(prefix)), _) => matching(format!(
                "event.version == 0 && event.stream_id.startsWith({})",
                json!(prefix)
            )),
            (None, Self::Stream(name)) => Kind::Stream(name.clone()),
            (None, Self::All(Some(filter))) => matching(filter.expression()),
            (None, _) => Kind::All(true),
        };
        v1::Selector { kind: Some(kind) }
    }
}

impl Index {
    /// Parses a name such as `ce-order`.
    fn named(name: &str) -> Option<Self> {
        if name == "streams" {
            return Some(Self::Streams(String::new()));
        }
        match name.split_once('-').filter(|(_, value)| !value.is_empty())? {
            ("ce", category) if !category.starts_with('$') => {
                Some(Self::Prefix(format!("{category}-")))
            }
            ("category", category) if !category.starts_with('$') => {
                Some(Self::Streams(format!("{category}-")))
            }
            ("et", name) => Some(Self::Type(name.to_owned())),
            ("bc", id) => Some(Self::Correlation(id.to_owned())),
            _ => None,
        }
    }
}

fn unoffered(name: &str) -> Status {
    Status::unimplemented(format!(
        "the system stream {:?} is not offered; only $$STREAM, $streams, $category-CATEGORY, $ce-CATEGORY, $et-TYPE \
         and $bc-CORRELATION are",
        shortened(name)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scopes(source: Result<Source, Status>) -> String {
        let Ok(source) = source else { return "refused".to_owned() };
        source.scopes().iter().map(Scope::to_string).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn name_determines_the_needed_scope() {
        for (name, expected) in [
            ("order-1", "stream/order-1"),
            ("$$order-1", "stream/order-1"),
            ("$ce-order", "stream/order-*"),
            ("$et-Placed", "stream/*"),
            ("$bc-7", "stream/*"),
            ("$streams", "stream/*"),
            ("$category-order", "stream/order-*"),
            ("$$$ce-order", "stream/order-*"),
            ("$$$all", "stream/*"),
            ("$subscriptions", "refused"),
            ("$ce-$link:a", "refused"),
            ("$$", "refused"),
            ("$ce-", "refused"),
        ] {
            assert_eq!(scopes(Source::named(name.to_owned())), expected, "{name}");
        }
    }

    #[test]
    fn every_prefix_needs_its_scope() {
        for (of_streams, prefixes, expected) in [
            (true, "order-,$$cart-", "stream/order-* stream/cart-*"),
            (true, "order-,", "stream/order-* stream/*"),
            (true, "$", "stream/*"),
            (true, "$idx-ce-order", "stream/order-*"),
            (true, "order-,$subscription:", "refused"),
            (false, "order-", "stream/*"),
        ] {
            let prefixes = prefixes.split(',').map(str::to_owned).collect();
            let filter = Filter { of_streams, prefixes, regex: String::new() };
            assert_eq!(scopes(Source::all(Some(filter))), expected);
        }
    }
}
