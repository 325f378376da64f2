//! Requires that a server has compared the checksum of a write. S3 repeats the checksum in its answer, whereas some
//! other servers ignore it.

use async_trait::async_trait;
use object_store::client::{
    HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

const CHECKSUM: &str = "x-amz-checksum-crc64nvme";

/// Lets a write fail if its answer does not confirm its checksum. The object may exist nevertheless.
#[derive(Debug)]
pub(super) struct ConfirmingClient(pub HttpClient);

#[async_trait]
impl HttpService for ConfirmingClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let sent = request.headers().get(CHECKSUM).cloned();
        let response = self.0.execute(request).await?;
        let is_confirmed = sent.is_none_or(|sent| response.headers().get(CHECKSUM) == Some(&sent));
        if response.status().is_success() && !is_confirmed {
            // An error of this kind is not retried.
            let message = "the server does not confirm the checksum CRC64NVME";
            return Err(HttpError::new_boxed(HttpErrorKind::Unknown, message.into()));
        }
        Ok(response)
    }
}
