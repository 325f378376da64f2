//! Streamed answers: messages in order, then a success or an error.

use std::pin::Pin;

use futures::{Stream, StreamExt as _, stream};
use reckon_api::Reason;
use reckon_base::limits;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// A streamed answer.
pub type Pages<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The sending side of a streamed answer. Dropping it ends the answer successfully.
#[derive(Debug)]
pub struct Answer<T> {
    messages: mpsc::Sender<T>,
    failure: oneshot::Sender<Status>,
}

/// The answer cannot continue: the client has ended the call, or has not read for too long.
#[derive(Debug)]
pub struct Unread;

impl<T: Send + 'static> Answer<T> {
    /// Creates an answer. At most `ahead_max` messages wait for the client.
    pub fn new(ahead_max: usize) -> (Self, Pages<T>) {
        let (messages, receiver) = mpsc::channel(ahead_max);
        let (failure, failed) = oneshot::channel();
        // The error has its own channel, so that it can be sent when the channel of the messages is full.
        let failed = stream::once(failed).filter_map(|failed| async { failed.ok().map(Err) });
        (Self { messages, failure }, ReceiverStream::new(receiver).map(Ok).chain(failed).boxed())
    }

    /// Sends a message. Waits while the maximum number of messages is waiting for the client.
    pub async fn send(&self, message: T) -> Result<(), Unread> {
        self.messages.send_timeout(message, limits::READ_STALL_MAX).await.map_err(|_unread| Unread)
    }

    /// Waits until the client has received all messages, so that none takes memory.
    pub async fn wait_until_read(&self) -> Result<(), Unread> {
        let all = self.messages.reserve_many(self.messages.max_capacity());
        let read = tokio::time::timeout(limits::READ_STALL_MAX, all).await;
        if matches!(read, Ok(Ok(_))) { Ok(()) } else { Err(Unread) }
    }

    /// Ends the answer with an error, after the waiting messages.
    pub fn fail(self, status: Status) {
        // The client may have ended the call.
        let _ = self.failure.send(status);
    }

    /// Ends an answer that the client has not read. If the client reads again, the error shows that the answer is
    /// incomplete.
    pub fn fail_unread(self, Unread: Unread) {
        let seconds = limits::READ_STALL_MAX.as_secs();
        self.fail(Reason::DeadlineExceeded.plain(format!(
            "the answer was ended because the client did not read for {seconds} s; continue after the last message"
        )));
    }

    /// Whether the client has ended the call.
    pub fn is_closed(&self) -> bool {
        self.messages.is_closed()
    }

    /// Waits until the client has ended the call.
    pub async fn closed(&self) {
        self.messages.closed().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn complete_answer_ends_without_error() {
        let (answer, pages) = Answer::new(2);
        answer.send(1).await.unwrap();
        answer.send(2).await.unwrap();
        drop(answer);
        let messages: Vec<_> = pages.map(Result::unwrap).collect().await;
        assert_eq!(messages, [1, 2]);
    }

    #[tokio::test]
    async fn error_follows_waiting_messages() {
        let (answer, mut pages) = Answer::new(1);
        answer.send(1).await.unwrap();
        answer.fail(Reason::Damaged.plain("a file is damaged"));
        assert_eq!(pages.next().await.unwrap().unwrap(), 1);
        let failed = pages.next().await.unwrap().unwrap_err();
        assert_eq!(Reason::of(&failed), Some(Reason::Damaged));
        assert!(pages.next().await.is_none());
    }

    /// The paused clock advances to the next timer immediately.
    #[tokio::test(start_paused = true)]
    async fn unread_answer_ends_with_an_error() {
        let (answer, mut pages) = Answer::new(1);
        answer.send(1).await.unwrap();
        let unread = answer.send(2).await.unwrap_err();
        answer.fail_unread(unread);
        assert_eq!(pages.next().await.unwrap().unwrap(), 1);
        let failed = pages.next().await.unwrap().unwrap_err();
        assert_eq!(Reason::of(&failed), Some(Reason::DeadlineExceeded));
        assert!(pages.next().await.is_none());
    }

    #[tokio::test]
    async fn answer_waits_until_all_messages_are_read() {
        let (answer, mut pages) = Answer::new(2);
        answer.wait_until_read().await.unwrap();
        answer.send(1).await.unwrap();
        {
            let read = answer.wait_until_read();
            tokio::pin!(read);
            assert!(futures::poll!(read.as_mut()).is_pending());
            assert_eq!(pages.next().await.unwrap().unwrap(), 1);
            read.await.unwrap();
        }
        answer.send(2).await.unwrap();
        drop(pages);
        answer.wait_until_read().await.unwrap_err();
    }

    #[tokio::test]
    async fn answer_detects_end_of_call() {
        let (answer, pages) = Answer::new(1);
        assert!(!answer.is_closed());
        drop(pages);
        answer.closed().await;
        assert!(answer.is_closed());
        answer.send(1).await.unwrap_err();
    }
}
