//! Receives the changes of one call while the sink writes earlier ones.

use std::sync::Arc;

use futures::StreamExt as _;
use reckon_api::client::{Changed, Changes};
use reckon_api::v1::ChangeBatch;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_util::task::AbortOnDropHandle;

use crate::backlog::{Backlog, memory_of};
use crate::limits::{BACKLOG_BYTES_MAX, CHANGE_OVERHEAD_BYTES};
use crate::notices::Notices;
use crate::problem::{Cause, Problem};

type Received = (ChangeBatch, OwnedSemaphorePermit);

#[derive(Debug)]
pub struct Inbox {
    batches: mpsc::UnboundedReceiver<Received>,
    receiving: AbortOnDropHandle<Result<(), Problem>>,
}

impl Inbox {
    pub fn open(changes: Changes, notices: Notices, accepts_incomplete: bool) -> Self {
        let (sender, batches) = mpsc::unbounded_channel();
        let receiving = tokio::spawn(receive(changes, notices, accepts_incomplete, sender));
        Self { batches, receiving: AbortOnDropHandle::new(receiving) }
    }

    /// Waits for a batch. `None`: the call has broken, and a new one must begin at the saved checkpoint.
    pub async fn next(&mut self) -> Result<Option<ChangeBatch>, Problem> {
        match self.batches.recv().await {
            Some((batch, _)) => Ok(Some(batch)),
            None => (&mut self.receiving)
                .await
                .expect("the task is aborted only with the inbox")
                .map(|()| None),
        }
    }

    /// Adds the batches that have arrived.
    pub fn fill(&mut self, backlog: &mut Backlog) {
        while !backlog.is_full()
            && let Ok((batch, _)) = self.batches.try_recv()
        {
            backlog.push(batch);
        }
    }
}

async fn receive(
    mut changes: Changes,
    notices: Notices,
    accepts_incomplete: bool,
    sender: mpsc::UnboundedSender<Received>,
) -> Result<(), Problem> {
    let (memory, mut is_open) = (Arc::new(Semaphore::new(BACKLOG_BYTES_MAX)), false);
    while let Some(item) = changes.next().await {
        let batch = match item? {
            Changed::Opened(_) if is_open => break,
            Changed::Opened(batch) | Changed::Batch(batch) => batch,
        };
        is_open = true;
        if !accepts_incomplete {
            check_selector(&batch)?;
        }
        notices.examine(&batch);
        let bytes: Option<usize> =
            batch.changes.iter().map(|it| it.kind.as_ref().map(memory_of)).sum();
        let bytes = bytes.ok_or_else(|| {
            Cause::StoreRefused.with("a change has an unknown kind; upgrade the sink")
        })?;
        let bytes = (bytes + CHANGE_OVERHEAD_BYTES).min(BACKLOG_BYTES_MAX) as u32;
        let permit = Arc::clone(&memory)
            .acquire_many_owned(bytes)
            .await
            .expect("the semaphore is never closed");
        if sender.send((batch, permit)).is_err() {
            break;
        }
        // The database must not wait for its next rows while this thread decodes batches.
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// A field that an event lacks is no match. But a value that the selector cannot use may hide an event of the table.
fn check_selector(batch: &ChangeBatch) -> Result<(), Problem> {
    let Some(failures) = batch.filter_failures.filter(|it| it.unusable_values() > 0) else {
        return Ok(());
    };
    Err(Cause::EventsMissing.with(format!(
        "the expression of the selector cannot use a value of an event at or after position {}; fill a new schema from \
         a subscription whose expression tests the type, or add --accept-incomplete",
        failures.first_position
    )))
}
