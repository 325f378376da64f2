//! Streaming calls without an end. If such a call breaks, the client reopens it on any node that answers, and continues
//! at the same point.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _};
use tokio::time::Instant;
use tonic::{Status, Streaming};

use super::call::within;
use super::channel::NodeChannel;
use super::endpoints::Target;
use super::error::Error;
use super::incomplete::Lack;
use super::unreported::Unreported;
use super::{Client, Shared};

/// The request of a streaming call without an end.
pub(super) trait Reopen: Clone + Send + Sync + 'static {
    type Message: Send + 'static;
    type Item: Send + 'static;

    /// Completes the request before each call.
    fn prepare(self, _client: Client) -> impl Future<Output = Result<Self, Error>> + Send {
        std::future::ready(Ok(self))
    }

    /// Opens a call. It has no deadline, because a deadline would apply to the whole stream.
    fn send(
        channel: NodeChannel,
        request: Self,
    ) -> impl Future<Output = Result<Streaming<Self::Message>, Status>> + Send;

    /// Checks that a call may continue the earlier ones. The call is open, so a later change of the store breaks it.
    fn check_opened(&self, _client: &Client) -> impl Future<Output = Result<(), Error>> + Send {
        std::future::ready(Ok(()))
    }

    /// Why the items lack events, if a message says so. Called before [`Self::handle_message`].
    fn lack_in(&self, _message: &Self::Message) -> Option<Lack> {
        None
    }

    /// Records in the request where the next call continues after a message. Returns the item for the caller, if any.
    fn handle_message(&mut self, message: Self::Message) -> Option<Self::Item>;
}

/// The items of a streaming call. It ends only after a permanent error. After any other error it continues from the same
/// point when it is polled again.
pub struct Reopened<T> {
    items: BoxStream<'static, Result<T, Error>>,
    pub(super) unreported: Unreported,
}

impl<T: Send + 'static> Reopened<T> {
    /// Opens the first call when the stream is polled.
    pub(super) fn new<R: Reopen<Item = T>>(client: Client, request: R) -> Self {
        let state = State { client, request, source: None, was_open: false, over: false };
        let items = futures::stream::unfold(state, |mut state| async move {
            if state.over {
                return None;
            }
            let item = state.next_item().await;
            state.over = item.as_ref().is_err_and(|error| !error.retryable());
            Some((item, state))
        });
        Self { items: items.boxed(), unreported: Unreported::default() }
    }
}

impl<T> std::fmt::Debug for Reopened<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reopened").finish_non_exhaustive()
    }
}

impl<T> Stream for Reopened<T> {
    type Item = Result<T, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.items.poll_next_unpin(cx)
    }
}

struct State<R: Reopen> {
    client: Client,
    /// The request for the next call. It contains the point at which to continue.
    request: R,
    /// `None`: the call has broken and must be reopened.
    source: Option<(Target, Streaming<R::Message>)>,
    /// A call has opened, so the token was valid once.
    was_open: bool,
    /// A permanent error was returned.
    over: bool,
}

impl<R: Reopen> State<R> {
    async fn next_item(&mut self) -> Result<R::Item, Error> {
        loop {
            if self.source.is_none() {
                self.request = self.request.clone().prepare(self.client.clone()).await?;
                self.source = Some(self.open_with_valid_token().await?);
                self.was_open = true;
            }
            let (target, messages) = self.source.as_mut().expect("it was just opened");
            let error = match messages.message().await {
                Ok(Some(message)) => {
                    self.client.check_complete(self.request.lack_in(&message))?;
                    match self.request.handle_message(message) {
                        Some(item) => return Ok(item),
                        None => continue,
                    }
                }
                Ok(None) => Error::ended(&target.address),
                Err(status) => Error::of_status(&target.address, &status),
            };
            if let Some((target, _)) = self.source.take() {
                self.client.prepare_reopen(&target, error).await?;
            }
        }
    }

    /// A file or function can supply the next token late. That counts as an outage, not as a permanent error.
    async fn open_with_valid_token(&self) -> Result<(Target, Streaming<R::Message>), Error> {
        let Shared { options, endpoints, .. } = &*self.client.shared;
        let (started, deadline, mut attempts) = (Instant::now(), options.deadline, 0);
        loop {
            attempts += 1;
            let error = match self.open().await {
                Err(error) if self.was_open && endpoints.discard_expired_token(&error) => error,
                opened => return opened,
            };
            if started.elapsed() >= deadline {
                return Err(Error::GaveUp { deadline, attempts, last: Box::new(error) });
            }
            tokio::time::sleep(self.client.delay_after_expiry()).await;
        }
    }

    /// Opens the call. Retries within the client's deadline.
    async fn open(&self) -> Result<(Target, Streaming<R::Message>), Error> {
        let opened = self
            .client
            .until_answered(|target, timeout| {
                let opening = R::send(target.channel.clone(), self.request.clone());
                async move {
                    let messages = within(&target.address, timeout, opening).await?;
                    Ok((target, messages))
                }
            })
            .await?;
        self.request.check_opened(&self.client).await?;
        Ok(opened)
    }
}
