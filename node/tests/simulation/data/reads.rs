//! Linearizable reads. Each must reflect the changes that were acknowledged before its start, and none that was unsent
//! at its end.

use rand::RngExt as _;
use reckon_api::{Reason, v1};
use serde_json::{Value, json};
use tonic::Status;
use v1::archives_client::ArchivesClient;
use v1::streams_client::StreamsClient;

use super::caller::Caller;
use super::events::{Content, LINK_STREAM, Origin, PREFIX, amount, data_of, note};
use super::{Changes, Data, Effect, Stage};
use crate::client::seen;

impl Caller {
    pub async fn read_events(mut self) {
        while self.pause(200..=800).await {
            let Some((stream, _)) = self.random_stream() else { continue };
            // Failed reads are not repeated: the next round chooses another one.
            let _ = match self.client.rng.random_range(0..5) {
                0 => self.read_stream(LINK_STREAM, false).await,
                1 => self.read_archives(&stream).await.map(drop),
                choice => self.read_stream(&stream, choice > 2).await,
            };
        }
    }

    /// A stream that clients have appended to, and its last known version.
    pub fn random_stream(&mut self) -> Option<(String, u64)> {
        let versions = self.data.state.borrow().versions.clone();
        let choice = self.client.rng.random_range(0..versions.len().max(1));
        versions.into_iter().nth(choice)
    }

    pub async fn read_stream(&mut self, stream: &str, upcast: bool) -> Result<(), Status> {
        let before = self.data.changes();
        let mut node = StreamsClient::new(self.client.choose_node());
        let request = self.request(v1::ReadRequest {
            stream_id: stream.to_owned(),
            upcast,
            ..Default::default()
        });
        let reading = Box::pin(async move {
            let (mut pages, mut events) = (node.read(request).await?.into_inner(), Vec::new());
            while let Some(page) = pages.message().await? {
                if let Some(v1::read_response::Message::Events(batch)) = page.message {
                    events.extend(batch.events);
                }
            }
            Ok::<_, Status>(events)
        });
        let events: Vec<v1::Event> = self.attempt("Read", reading).await?;
        // During the registration both versions are correct, but one read has only one of them.
        let is_converted = upcast
            && self.data.changes().upcast != Stage::Unsent
            && (before.upcast == Stage::Acknowledged
                || events.iter().any(|it| it.schema_version == 2));
        self.data.check_events("Read", &events, &before, is_converted);
        Ok(())
    }

    pub async fn read_archives(&mut self, stream: &str) -> Result<Vec<v1::Event>, Status> {
        let before = self.data.changes();
        let mut node = ArchivesClient::new(self.client.choose_node());
        let request = self
            .request(v1::ReadArchiveRequest { stream_id: stream.to_owned(), ..Default::default() });
        let reading = Box::pin(async move {
            let (mut pages, mut events) = (node.read(request).await?.into_inner(), Vec::new());
            while let Some(page) = pages.message().await? {
                events.extend(page.events);
            }
            Ok::<_, Status>(events)
        });
        let events: Vec<v1::Event> = match self.attempt("Archives.Read", reading).await {
            Err(status) if Reason::of(&status) == Some(Reason::ArchiveNotFound) => Vec::new(),
            answer => answer?,
        };
        self.data.check_events("Archives.Read", &events, &before, false);
        self.data.check_versions(stream, events.iter());
        self.data.state.borrow_mut().archived.extend(events.iter().map(seen));
        Ok(events)
    }

    /// The next position of the store.
    pub async fn next_position(&mut self) -> Result<u64, Status> {
        let request = v1::ReadAllRequest { limit: 1, ..v1::ReadAllRequest::default() };
        Ok(self.read_all(request).await?.0)
    }

    /// The next position and the events.
    pub async fn read_all(
        &mut self,
        request: v1::ReadAllRequest,
    ) -> Result<(u64, Vec<v1::Event>), Status> {
        use v1::read_all_response::Message;
        let before = self.data.changes();
        let mut node = StreamsClient::new(self.client.choose_node());
        let request = self.request(request);
        let reading = Box::pin(async move {
            let mut pages = node.read_all(request).await?.into_inner();
            let (mut head, mut events) = (None, Vec::<v1::Event>::new());
            while let Some(page) = pages.message().await? {
                match page.message {
                    Some(Message::Header(header)) => head = Some(header.next_position),
                    Some(Message::Events(batch)) => events.extend(batch.events),
                    None => {}
                }
            }
            let head = head.ok_or_else(|| Status::unknown("the answer has no header"))?;
            Ok::<_, Status>((head, events))
        });
        let (head, events) = self.attempt("ReadAll", reading).await?;
        self.data.check_events("ReadAll", &events, &before, false);
        Ok((head, events))
    }
}

impl Data {
    /// Checks that the versions begin at 0 and have no gap.
    pub(super) fn check_versions<'e>(
        &self,
        stream: &str,
        events: impl Iterator<Item = &'e v1::Event>,
    ) {
        let versions: Vec<u64> = events.map(|event| event.version).collect();
        if !versions.iter().copied().eq(0..versions.len() as u64) {
            self.add_violation(
                "archives-lose-nothing",
                format!("{stream} has the versions {versions:?}"),
            );
        }
    }

    /// `before`: the changes at the start of the read.
    fn check_events(&self, call: &str, events: &[v1::Event], before: &Changes, is_converted: bool) {
        let after = self.changes();
        let own = events
            .iter()
            .filter(|it| it.stream_id.starts_with(PREFIX) || it.stream_id == LINK_STREAM);
        for event in own {
            let Origin { id, stream, .. } = Origin::of(event);
            let require = |holds: bool, check: &'static str| {
                if !holds {
                    self.add_violation(check, format!("{call} returned {event:?}"));
                }
            };
            if event.erased {
                require(after.erasure(&stream) != Stage::Unsent, "other-keys-stay-readable");
                require(event.data.is_empty(), "erased-is-unreadable");
                self.count(Effect::Erased, 1);
                continue;
            }
            require(before.erasure(&stream) != Stage::Acknowledged, "erased-is-unreadable");
            let is_secret = Content::of(id) == Some(Content::Secret);
            let key = if is_secret { stream.as_str() } else { "" };
            require(event.encryption_key == key, "rules-choose-the-key");
            let (check, version, expected) = if event.stream_id == LINK_STREAM {
                ("links-equal-their-source", 1, json!({ "copy": note(id) }))
            } else if is_converted {
                ("upcasts-are-right", 2, json!({ "total": amount(id), "note": note(id) }))
            } else {
                ("no-phantom", 1, data_of(id))
            };
            let found: Value = serde_json::from_slice(&event.data).unwrap_or_default();
            require(found == expected && event.schema_version == version, check);
            self.count(Effect::Decrypted, usize::from(is_secret));
            self.count(Effect::Upcast, usize::from(is_converted));
        }
    }
}
