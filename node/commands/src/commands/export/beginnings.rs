//! The streams whose first events are removed.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, BufRead, Read};

use futures::TryStreamExt as _;
use reckon_api::v1::filter_term::Kind;
use reckon_api::{Client, Reason, v1};

use super::history::Exported;
use crate::failure::Failure;
use crate::input::lines::LINE_BYTES_MAX;

/// The most streams that a notice names.
const STREAMS_NAMED_MAX: usize = 20;

/// The first readable version of each stream that does not begin at 0. Includes deleted streams.
#[derive(Debug)]
pub struct Beginnings(HashMap<String, u64>);

impl Beginnings {
    /// Lists the streams by the prefix and the pattern of the read, so that it needs the same rights.
    pub async fn list(client: &Client, selected: &v1::ReadAllRequest) -> Result<Self, Failure> {
        let consistency = selected.consistency;
        let mut request =
            v1::ListStreamsRequest { include_deleted: true, consistency, ..Default::default() };
        let terms = selected.filter.iter().flat_map(|filter| &filter.terms);
        for term in terms.filter(|term| !term.negate) {
            match &term.kind {
                Some(Kind::StreamPrefix(prefix)) => request.prefix.clone_from(prefix),
                Some(Kind::StreamPattern(pattern)) => request.pattern.clone_from(pattern),
                _ => {}
            }
        }
        let (mut streams, mut first_versions) = (client.list_streams(request), HashMap::new());
        loop {
            match streams.try_next().await {
                Ok(Some(stream)) if stream.first_version > 0 => {
                    first_versions.insert(stream.stream_id, stream.first_version.cast_unsigned());
                }
                Ok(Some(_)) => {}
                Err(error) if error.retryable() => return Err(error.into()),
                // The read reports invalid filters and missing rights. A right on single streams permits no list.
                Ok(None) | Err(_) => return Ok(Self(first_versions)),
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn is_first_after_removal(&self, event: &v1::Event) -> bool {
        self.0.get(&event.stream_id) == Some(&event.version)
    }

    /// Names the streams of which an export has events that the store has removed since.
    pub fn describe_outdated(&self, mut export: impl BufRead) -> io::Result<Option<String>> {
        let mut outdated = BTreeMap::new();
        let mut line = Vec::new();
        while Read::take(&mut export, LINE_BYTES_MAX + 1).read_until(b'\n', &mut line)? > 0 {
            if let Ok(Exported { stream, version, .. }) = serde_json::from_slice(&line)
                && let Some(&first) = self.0.get(&stream).filter(|first| version < **first)
            {
                outdated.insert(stream, first);
            }
            line.clear();
        }
        let named = outdated.iter().take(STREAMS_NAMED_MAX);
        let mut named: Vec<_> =
            named.map(|(stream, first)| format!("`{stream}` below version {first}")).collect();
        if outdated.len() > named.len() {
            named.push(format!("and {} more", outdated.len() - named.len()));
        }
        Ok((!named.is_empty()).then(|| {
            format!(
                "the file has events that the store has removed since: {}. An import stores them; delete or \
                 truncate these streams after the last import",
                named.join(", ")
            )
        }))
    }
}

/// Whether the read selects all events of a stream, or none.
pub fn selects_whole_streams(selected: &v1::ReadAllRequest) -> bool {
    let mut terms = selected.filter.iter().flat_map(|filter| &filter.terms);
    !terms.any(|term| {
        matches!(
            term.kind,
            Some(Kind::Types(_) | Kind::Tags(_) | Kind::Query(_) | Kind::Expression(_))
        )
    })
}

/// Whether the stream of this first readable event has lost earlier ones since its last deletion. A read of several
/// streams does not report a beginning that an import has left out.
pub async fn lacks_beginning(client: &Client, first: &v1::Event) -> Result<bool, Failure> {
    let stream_id = first.stream_id.clone();
    let request = v1::ReadRequest { stream_id, limit: 1, ..v1::ReadRequest::default() };
    match client.read(request).await {
        Ok(events) => Ok(events.header().removed.is_some_and(|it| !it.deleted)),
        Err(error) if error.reason() == Some(Reason::EventsMissing) => Ok(true),
        Err(error) => Err(error.into()),
    }
}

/// `first` is the first readable event of such a stream.
pub fn describe_lack(first: Option<&v1::Event>) -> String {
    let example = first
        .map_or_default(|it| format!(" (`{}` begins at version {})", it.stream_id, it.version));
    format!(
        "the beginning of streams was removed{example}. An export has neither these events nor the snapshots and \
         archives that replace them"
    )
}
