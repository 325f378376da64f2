//! Sends a stalled request again on a new connection, and takes the first complete answer. Otherwise one dead connection
//! would stop increments or a standby for a whole timeout, although the server is well.
//!
//! Answers are buffered. All callers read small objects, or parts of files.

use std::pin::pin;

use async_trait::async_trait;
use futures::stream::{self, FuturesUnordered, StreamExt as _};
use http_body_util::{BodyExt as _, StreamBody};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
};
use reckon_base::limits;
use tokio::sync::{Notify, watch};
use tokio::time::{Duration, Instant, sleep};

#[derive(Debug)]
pub(super) struct HedgingClient<C> {
    connector: C,
    options: ClientOptions,
    client: HttpClient,
    /// Only if a late write does no harm.
    hedges_writes: bool,
    /// A longer delay for a slow link, and when it was set. It doubles whenever a repetition was needless.
    longer_delay: watch::Sender<Option<(Duration, Instant)>>,
}

impl<C: HttpConnector> HedgingClient<C> {
    pub fn new(
        connector: C,
        options: &ClientOptions,
        hedges_writes: bool,
    ) -> object_store::Result<Self> {
        let (client, options) = (connector.connect(options)?, options.clone());
        Ok(Self {
            connector,
            options,
            client,
            hedges_writes,
            longer_delay: watch::Sender::default(),
        })
    }

    /// A new client has none of the old connections, which may all be dead. `None`: the repetition has failed.
    async fn repeat(&self, request: &HttpRequest, progress: &Notify) -> Option<HttpResponse> {
        let client = self.connector.connect(&self.options).ok()?;
        let answer = receive(&client, request, progress).await.ok()?;
        // The first write may be the cause of a refusal.
        (request.method().is_safe() || answer.status().is_success()).then_some(answer)
    }
}

#[async_trait]
impl<C: HttpConnector> HttpService for HedgingClient<C> {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if !self.hedges_writes && !request.method().is_safe() {
            return self.client.execute(request).await;
        }
        let longer =
            self.longer_delay.borrow().filter(|it| it.1.elapsed() < limits::OBJECT_HEDGE_RESET);
        let (delay, progress) =
            (longer.map_or(limits::OBJECT_HEDGE_DELAY, |it| it.0), Notify::new());
        let mut first = pin!(receive(&self.client, &request, &progress));
        let (mut repetitions, mut count) = (FuturesUnordered::new(), 0);
        loop {
            tokio::select! {
                biased;
                answer = &mut first => {
                    if count > 0 && answer.is_ok() {
                        self.longer_delay.send_replace(Some((delay * (2 * count), Instant::now())));
                    }
                    return answer;
                }
                Some(answer) = repetitions.next() => if let Some(answer) = answer { return Ok(answer) },
                () = progress.notified() => {}
                () = sleep(delay * (count + 1)), if count < limits::OBJECT_HEDGES_MAX => {
                    repetitions.push(self.repeat(&request, &progress));
                    count += 1;
                }
            }
        }
    }
}

/// Reads a whole answer. An error stays in its body, so that `object_store` resumes the download there.
async fn receive(
    client: &HttpClient,
    request: &HttpRequest,
    progress: &Notify,
) -> Result<HttpResponse, HttpError> {
    let (head, mut body) = client.execute(request.clone()).await?.into_parts();
    let mut frames = Vec::new();
    while frames.last().is_none_or(Result::is_ok)
        && let Some(frame) = body.frame().await
    {
        progress.notify_one();
        frames.push(frame);
    }
    Ok(HttpResponse::from_parts(head, HttpResponseBody::new(StreamBody::new(stream::iter(frames)))))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use http::Method;

    use super::super::timeouts::tests::SlowServer;
    use super::*;

    /// The delays of a [`SlowServer`] for each connection in seconds, and the number of connections so far.
    #[derive(Debug)]
    struct Connections(&'static [(u64, u64)], Arc<AtomicUsize>);

    impl HttpConnector for Connections {
        fn connect(&self, _options: &ClientOptions) -> object_store::Result<HttpClient> {
            let (answer, gap) = self.0[self.1.fetch_add(1, Ordering::SeqCst)];
            Ok(HttpClient::new(SlowServer(Duration::from_secs(answer), Duration::from_secs(gap))))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_stalled_repeatable_requests_are_hedged() {
        for (method, hedges_writes, delays, seconds_of_calls) in [
            (Method::GET, false, &[(30, 0), (0, 0), (0, 0)][..], &[2, 2][..]),
            (Method::GET, false, &[(0, 30), (0, 0)], &[2]),
            (Method::GET, false, &[(0, 1)], &[100]),
            (Method::PUT, true, &[(30, 0), (30, 0), (1, 0)], &[7]),
            (Method::PUT, true, &[(7, 0); 3], &[7; 4]),
            (Method::PUT, false, &[(30, 0)], &[30]),
        ] {
            let opened = Arc::default();
            let connector = Connections(delays, Arc::clone(&opened));
            let client =
                HedgingClient::new(connector, &ClientOptions::new(), hedges_writes).unwrap();
            for seconds in seconds_of_calls {
                let (mut request, began) = (HttpRequest::new(Vec::new().into()), Instant::now());
                *request.method_mut() = method.clone();
                let body = client.call(request).await.unwrap().into_body().bytes().await.unwrap();
                assert_eq!((body.len(), began.elapsed().as_secs()), (100, *seconds), "{delays:?}");
            }
            assert_eq!(opened.load(Ordering::SeqCst), delays.len(), "{delays:?}");
        }
    }
}
