//! Timeouts that permit a slow link: an upload gets time for its size, and a download fails only when it stalls.
//!
//! The options of the HTTP client cannot express this, because its read timeout includes the whole upload.

use async_trait::async_trait;
use futures::stream;
use http_body_util::{BodyExt as _, StreamBody};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService,
};
use object_store::{ClientConfigKey, ClientOptions};
use reckon_base::limits;
use tokio::time::Duration;

use super::loopback::LoopbackConnector;

/// Adds these timeouts to a client whose options have no timeout.
#[derive(Debug)]
pub(super) struct TimedConnector;

impl HttpConnector for TimedConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = LoopbackConnector.connect(options)?;
        let has_timeout = options.get_config_value(&ClientConfigKey::Timeout).is_some();
        Ok(if has_timeout { client } else { HttpClient::new(TimedClient(client)) })
    }
}

#[derive(Debug)]
struct TimedClient(HttpClient);

#[async_trait]
impl HttpService for TimedClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let upload = limits::object_transfer_time(request.body().content_length() as u64);
        let response =
            within(limits::OBJECT_IDLE_TIMEOUT + upload, self.0.execute(request)).await??;
        Ok(response.map(|body| {
            let frames = stream::try_unfold(body, |mut body| async move {
                let frame = within(limits::OBJECT_IDLE_TIMEOUT, body.frame()).await?.transpose()?;
                Ok(frame.map(|frame| (frame, body)))
            });
            HttpResponseBody::new(StreamBody::new(frames))
        }))
    }
}

async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, HttpError> {
    tokio::time::timeout(limit, work).await.map_err(|_elapsed| {
        let message = format!("the server sent nothing for {} s", limit.as_secs());
        HttpError::new_boxed(HttpErrorKind::Timeout, message.into())
    })
}

#[cfg(test)]
pub(super) mod tests {
    use futures::StreamExt as _;
    use tokio::time::sleep;

    use super::*;

    /// Answers after one delay, and waits for the other before each of a hundred bytes.
    #[derive(Debug)]
    pub struct SlowServer(pub Duration, pub Duration);

    #[async_trait]
    impl HttpService for SlowServer {
        async fn call(&self, _request: HttpRequest) -> Result<HttpResponse, HttpError> {
            sleep(self.0).await;
            let frames = stream::iter([self.1; 100]).then(|gap| async move {
                sleep(gap).await;
                HttpResponseBody::from(vec![0]).frame().await.unwrap()
            });
            Ok(HttpResponse::new(HttpResponseBody::new(StreamBody::new(frames))))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slow_transfers_succeed_and_stalled_ones_fail() {
        let stalled = Err(HttpErrorKind::Timeout);
        for (sent_bytes, answer_s, gap_s, expected) in [
            (8 << 20, 250, 0, Ok(100)),
            (8 << 20, 300, 0, stalled),
            (0, 29, 29, Ok(100)),
            (0, 31, 0, stalled),
            (0, 0, 31, stalled),
        ] {
            let server = SlowServer(Duration::from_secs(answer_s), Duration::from_secs(gap_s));
            let client = TimedClient(HttpClient::new(server));
            let request = HttpRequest::new(vec![0; sent_bytes].into());
            let body = async { client.call(request).await?.into_body().bytes().await }.await;
            let found = body.map(|body| body.len()).map_err(|error| error.kind());
            assert_eq!(found, expected, "{sent_bytes} bytes, {answer_s} s, {gap_s} s");
        }
    }
}
