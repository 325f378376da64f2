//! Sends a slow request a second time, and takes the first answer. Otherwise one dead connection would stop increments
//! or a standby for a whole timeout, although the server is well.

use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};

use async_trait::async_trait;
use http::Method;
use object_store::client::{HttpClient, HttpError, HttpRequest, HttpResponse, HttpService};
use reckon_base::limits;
use tokio::time::sleep;

#[derive(Debug)]
pub(super) struct HedgingClient {
    client: HttpClient,
    /// Only if a late write cannot replace other contents.
    hedges_writes: bool,
    /// How often the first request has won. Each time doubles the delay, so a slow link gets few duplicates.
    wasted: AtomicU32,
}

impl HedgingClient {
    pub const fn new(client: HttpClient, hedges_writes: bool) -> Self {
        Self { client, hedges_writes, wasted: AtomicU32::new(0) }
    }
}

#[async_trait]
impl HttpService for HedgingClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if !(request.method().is_safe() || (self.hedges_writes && request.method() == Method::PUT))
        {
            return self.client.execute(request).await;
        }
        let wasted = self.wasted.load(Ordering::Relaxed);
        let mut first = pin!(self.client.execute(request.clone()));
        tokio::select! {
            biased;
            answer = &mut first => return answer,
            () = sleep(limits::OBJECT_HEDGE_DELAY * 2_u32.saturating_pow(wasted)) => {}
        }
        tokio::select! {
            biased;
            answer = first => {
                self.wasted.fetch_max(wasted + u32::from(answer.is_ok()), Ordering::Relaxed);
                answer
            }
            Ok(answer) = self.client.execute(request) => Ok(answer),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;

    use tokio::time::{Duration, Instant};

    use super::*;

    /// The seconds for each answer, and the number of requests so far.
    #[derive(Debug)]
    struct Server(&'static [u64], Arc<AtomicUsize>);

    #[async_trait]
    impl HttpService for Server {
        async fn call(&self, _request: HttpRequest) -> Result<HttpResponse, HttpError> {
            sleep(Duration::from_secs(self.0[self.1.fetch_add(1, Ordering::SeqCst)])).await;
            Ok(HttpResponse::new(Vec::new().into()))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_slow_repeatable_requests_are_hedged() {
        for (method, hedges_writes, answers, calls) in [
            (Method::GET, false, &[1, 30, 0, 30, 0][..], &[1, 2, 2][..]),
            (Method::PUT, true, &[30, 1], &[3]),
            (Method::PUT, true, &[7; 6], &[7; 4]),
            (Method::PUT, false, &[30], &[30]),
            (Method::DELETE, true, &[30], &[30]),
        ] {
            let requests = Arc::default();
            let server = HttpClient::new(Server(answers, Arc::clone(&requests)));
            let client = HedgingClient::new(server, hedges_writes);
            for seconds in calls {
                let (mut request, began) = (HttpRequest::new(Vec::new().into()), Instant::now());
                *request.method_mut() = method.clone();
                client.call(request).await.unwrap();
                assert_eq!(began.elapsed().as_secs(), *seconds, "{method} {answers:?}");
            }
            assert_eq!(requests.load(Ordering::SeqCst), answers.len(), "{method} {answers:?}");
        }
    }
}
