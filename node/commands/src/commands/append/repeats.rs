//! Refuses a line that an earlier run may have appended. An append recognises an id only while its event is readable.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};

use reckon_api::client::Error;
use reckon_api::{Client, v1};

use crate::event_json::Read;
use crate::failure::Failure;
use crate::input::lines::NumberedLine;

/// The streams that have had a line with an id.
#[derive(Debug, Default)]
pub struct CheckedStreams {
    /// Only hashes, because a file may have millions of streams.
    names: HashSet<u64>,
    hasher: RandomState,
}

impl CheckedStreams {
    /// The index of the first line that may repeat a removed event, and its refusal. A removal takes only the beginning
    /// of a stream, so the first line of each stream decides.
    pub async fn find_doubtful(
        &mut self,
        client: &Client,
        lines: &[NumberedLine<Read>],
    ) -> Option<(usize, Failure)> {
        let mut checks = Vec::new();
        for (index, NumberedLine { read, .. }) in lines.iter().enumerate() {
            if let Some(event_id) = &read.event.event_id
                && self.names.insert(self.hasher.hash_one(&read.stream))
            {
                checks.push(async move {
                    check(client, &read.stream, event_id).await.err().map(|it| (index, it))
                });
            }
        }
        futures::future::join_all(checks).await.into_iter().flatten().next()
    }
}

async fn check(client: &Client, stream_id: &str, event_id: &str) -> Result<(), Failure> {
    let request = v1::GetStreamRequest { stream_id: stream_id.to_owned(), consistency: None };
    let stream = unless_refused(client.get_stream(request).await)?;
    if stream.is_none_or(|it| it.first_version <= 0 || it.tombstoned) {
        return Ok(());
    }
    let request = v1::GetEventRequest { event_id: event_id.to_owned(), consistency: None };
    if unless_refused(client.get_event(request).await)?.is_some() {
        return Ok(());
    }
    Err(Failure::Finding {
        message: format!("stream `{stream_id}` has removed events, and this may be one of them"),
        hint: "`reckon import` stores only the events that the stream has never had",
    })
}

/// The append itself reports an invalid name.
fn unless_refused<T>(answer: Result<T, Error>) -> Result<Option<T>, Error> {
    match answer {
        Err(error) if error.retryable() => Err(error),
        answer => Ok(answer.ok()),
    }
}
