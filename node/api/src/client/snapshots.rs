//! The calls of the service `Snapshots`.
//!
//! All of them are safe to send twice: saving a snapshot again replaces it by the same one.

use futures::stream::BoxStream;

use super::call::calls;
use super::error::Error;
use super::{Client, pages};
use crate::v1;

calls! {
    /// Saves a snapshot of a stream. Replaces the snapshot with the same version. One attempt may use the whole
    /// deadline, because a snapshot may be large.
    call_long save_snapshot(SaveSnapshotRequest) -> SaveSnapshotResponse;
    /// Tests whether a stream has a snapshot.
    call snapshot_exists(ExistsSnapshotRequest) -> ExistsSnapshotResponse;
    /// Deletes snapshots of a stream. If the first answer is lost, the retry may count none, or fail because the
    /// snapshot does not exist any more.
    call delete_snapshots(DeleteSnapshotsRequest) -> DeleteSnapshotsResponse;
}

impl Client {
    /// Returns a snapshot of a stream with its data. One attempt may use the whole deadline, because a snapshot may be
    /// large.
    pub async fn load_snapshot(
        &self,
        request: v1::LoadSnapshotRequest,
    ) -> Result<v1::Snapshot, Error> {
        let answer = self.call_long(request).await?;
        answer.snapshot.ok_or_else(|| Error::Protocol {
            message: "the answer to Load has no snapshot".to_owned(),
        })
    }

    /// Lists the snapshots of a stream without their data, newest first. The list begins at the request's `page_token`
    /// and includes all further pages. An error ends it.
    pub fn list_snapshots(
        &self,
        request: v1::ListSnapshotsRequest,
    ) -> BoxStream<'static, Result<v1::Snapshot, Error>> {
        let client = self.clone();
        pages::items("snapshots", request.page_token.clone(), move |page_token| {
            let (client, request) = (client.clone(), request.clone());
            async move {
                let request = v1::ListSnapshotsRequest { page_token, ..request };
                let page = client.call(request).await?;
                Ok((page.snapshots, page.next_page_token))
            }
        })
    }
}
