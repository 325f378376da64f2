//! What the store tells a reader of changes, and what it tells about one.

mod failover;
mod health;
mod losses;

use futures::StreamExt as _;
use reckon_api::client::{Changed, Changes, Error};
use reckon_api::v1::change_item::Kind;
use reckon_api::{Client, v1};
use reckon_testkit::{DEADLINE, NodeProcess, reckon};

struct Reader {
    client: Client,
    request: v1::FollowChangesRequest,
}

impl Reader {
    fn new(client: &Client, name: &str) -> Self {
        let request =
            v1::FollowChangesRequest { subscription: Some(name.into()), ..Default::default() };
        Self { client: client.clone(), request }
    }

    fn open(&self) -> Changes {
        self.client.follow_changes(self.request.clone())
    }

    /// Describes the changes up to the end of the store, or the refusal.
    async fn catch_up(&mut self) -> String {
        let read = self.read(&mut self.open()).await;
        read.unwrap_or_else(|error| error.reason().unwrap().as_str().to_owned())
    }

    async fn read(&mut self, call: &mut Changes) -> Result<String, Error> {
        let mut found = Vec::new();
        let deadline = tokio::time::Instant::now() + DEADLINE;
        loop {
            let next = tokio::time::timeout_at(deadline, call.next()).await.unwrap();
            let (Changed::Opened(batch) | Changed::Batch(batch)) = match next.unwrap() {
                Err(Error::GaveUp { .. }) => continue,
                next => next?,
            };
            found.extend(batch.incomplete.then(|| "incomplete".to_owned()));
            found.extend(batch.changes.into_iter().map(|change| match change.kind.unwrap() {
                Kind::Event(event) => format!("{}@{}", event.stream_id, event.version),
                Kind::Removal(it) => format!("{}<{}", it.stream_id, it.first_version),
                Kind::ErasedKeyId(_) => "erased".to_owned(),
            }));
            if batch.caught_up {
                self.request.checkpoint = batch.checkpoint;
                return Ok(found.join(" "));
            }
        }
    }

    /// Returns whether another copy shares the subscription.
    async fn report(&self, erasure_checkpoint: Option<&str>) -> bool {
        let report = v1::ReportReaderRequest {
            subscription: self.request.subscription.clone(),
            checkpoint: self.request.checkpoint.clone(),
            erasure_checkpoint: erasure_checkpoint.map(str::to_owned),
            ..Default::default()
        };
        self.client.report_reader(report).await.unwrap().shared
    }
}

fn run(node: &NodeProcess, line: &str) -> String {
    reckon(node, &line.split(' ').collect::<Vec<_>>())
}
