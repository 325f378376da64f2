//! Checks that each change of the link and the schema has one notice, however often clients have sent it. Changes
//! below feature level 6 have none, so the first notices may be missing.

use reckon_api::v1;
use tonic::Status;
use v1::Change::{Created, Updated};
use v1::streams_client::StreamsClient;
use v1::watch_response::Message;

use super::caller::Caller;
use super::{Data, Effect};

/// The changes that `change_schema` makes, with the version after each.
const SCHEMA_CHANGES: [(v1::Change, u32); 3] = [(Created, 1), (Updated, 1), (Created, 2)];

impl Caller {
    /// All notices about links and schemas.
    pub async fn read_notices(&mut self) -> Result<Vec<v1::Notice>, Status> {
        let features = vec![v1::Feature::Links.into(), v1::Feature::Schemas.into()];
        let request = self.request(v1::WatchRequest {
            features,
            from_position: Some(0),
            ..Default::default()
        });
        let mut node = StreamsClient::new(self.client.choose_node());
        let reading = Box::pin(async move {
            let (mut watch, mut notices) = (node.watch(request).await?.into_inner(), Vec::new());
            while let Some(answer) = watch.message().await? {
                match answer.message {
                    Some(Message::Notice(notice)) => notices.push(notice),
                    Some(Message::CaughtUp(_)) => return Ok(notices),
                    Some(Message::Header(_)) | None => {}
                }
            }
            Err(Status::unknown("the watch has ended before it caught up"))
        });
        self.attempt("Watch", reading).await
    }
}

impl Data {
    /// The link must be started.
    pub(super) fn check_notices(&self, notices: &[v1::Notice]) {
        let schema: Vec<_> = notices
            .iter()
            .filter_map(|it| Some((it.change(), it.schema.as_ref()?.version)))
            .collect();
        let link: Vec<_> = notices
            .iter()
            .filter_map(|it| Some((it.change(), it.link.as_ref()?.started)))
            .collect();
        let is_expected = (0..=SCHEMA_CHANGES.len())
            .any(|first| SCHEMA_CHANGES[first..].starts_with(&schema))
            && link.windows(2).all(|pair| pair[1] == (Updated, !pair[0].1))
            && link.last().is_none_or(|(_, started)| *started);
        if !is_expected {
            let what = format!("the schema has the notices {schema:?}, and the link {link:?}");
            self.add_violation("changes-have-one-notice", what);
        }
        self.count(Effect::Noticed, notices.len());
    }
}
