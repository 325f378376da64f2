//! The order in which the chunks of one stream of appends are proposed.

use futures::channel::oneshot;

/// The position of a chunk in its stream of appends. Chunks are prepared concurrently, but proposed in their order.
#[derive(Debug)]
pub struct Turn {
    previous: Option<oneshot::Receiver<()>>,
    /// Dropped to release the next chunk.
    next: Option<oneshot::Sender<()>>,
}

/// Creates the turns of one stream of appends.
#[derive(Debug, Default)]
pub struct Turns(Option<oneshot::Receiver<()>>);

impl Turns {
    pub fn enqueue(&mut self) -> Turn {
        let (next, released) = oneshot::channel();
        Turn { previous: self.0.replace(released), next: Some(next) }
    }
}

impl Turn {
    /// Waits for all earlier chunks. The next chunk runs in the same task, so it continues when the caller waits again.
    pub async fn pass(&mut self) {
        self.wait().await;
        drop(self.next.take());
    }

    /// Waits for all earlier chunks, and keeps the next one waiting.
    pub async fn wait(&mut self) {
        if let Some(previous) = self.previous.take() {
            let _ = previous.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    #[tokio::test]
    async fn chunk_waits_for_all_earlier_chunks() {
        let mut turns = Turns::default();
        let (mut first, mut second, mut third) =
            (turns.enqueue(), turns.enqueue(), turns.enqueue());
        let mut last = pin!(third.pass());
        first.pass().await;
        second.wait().await;
        assert!(futures::poll!(last.as_mut()).is_pending());
        second.pass().await;
        assert!(futures::poll!(last.as_mut()).is_ready());
    }
}
