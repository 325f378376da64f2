//! Backups and restores. Most of these calls take long: one node executes them and reports its progress.
//!
//! Long calls are retried only until a node begins the work. Dropping the stream of a long call cancels it.

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, future};
use tonic::{Request, Response, Status, Streaming};

use super::call::{calls, is_not_up, timed, within};
use super::channel::NodeChannel;
use super::error::Error;
use super::{Client, backups};
use crate::{Reason, v1};

impl v1::StandbyStatus {
    /// A source counts as silent after this time without a sign of life. An idle one writes once a minute.
    pub const SOURCE_SILENCE_MS_MAX: u64 = 180_000;

    /// For how long the source has been silent, in milliseconds; `None` if it is not.
    pub fn source_silence_ms(&self, now_us: u64) -> Option<u64> {
        let silence_ms = now_us.saturating_sub(self.source_seen_us) / 1_000;
        (self.source_seen_us > 0 && silence_ms > Self::SOURCE_SILENCE_MS_MAX).then_some(silence_ms)
    }
}

/// A report about a long call.
#[derive(Debug, Clone, PartialEq)]
pub enum Step<T> {
    /// The call is in progress.
    Progress(v1::BackupProgress),
    /// The call has succeeded. This is the last step.
    Done(T),
}

/// The reports of a long call. The last item is [`Step::Done`] or an error.
pub type Steps<T> = BoxStream<'static, Result<Step<T>, Error>>;

calls! {
    /// Lists the backups of a store, the oldest first.
    call_long list_backups(ListBackupsRequest) -> ListBackupsResponse;
    /// Deletes the backups that the request does not keep, and the files that no other backup uses. If the first answer
    /// is lost, the retry reports only what was left to delete.
    call_while_advancing prune_backups(PruneBackupsRequest) -> PruneBackupsResponse;
    /// Deletes the backups of a store that this one has replaced, except for the files that keep it closed.
    call_while_advancing tidy_backups(TidyBackupsRequest) -> TidyBackupsResponse;
    /// Returns the point that a restore would select, and what it lacks. Changes nothing.
    call_while_advancing plan_restore(PlanRestoreRequest) -> PlanRestoreResponse;
    /// Declares that this store has replaced the one that it was copied from, and makes it the owner of its backups.
    call_long take_over_backups(TakeOverRequest) -> TakeOverResponse;
    /// Deletes one backup, and the files that no other backup uses. If the first answer is lost, the retry may fail
    /// because the backup does not exist any more.
    call_while_advancing delete_backup(DeleteBackupRequest) -> DeleteBackupResponse;
}

/// Defines methods of the client for long calls.
macro_rules! long {
    ($($(#[doc = $doc:literal])+ $method:ident = $rpc:ident($request:ident) -> $response:ident, $message:path: $done:ident($out:ident);)+) => {
        impl Client {
            $(
                $(#[doc = $doc])+
                pub fn $method(&self, request: v1::$request) -> Steps<v1::$out> {
                    use $message as Message;
                    let opening = self.clone().begin(move |channel| {
                        let request = Request::new(request.clone());
                        async move { backups(channel).$rpc(request).await }
                    });
                    steps(opening, |answer: v1::$response| {
                        Some(match answer.message? {
                            Message::Progress(progress) => Step::Progress(progress),
                            Message::$done(done) => Step::Done(done),
                        })
                    })
                }
            )+
        }
    };
}

long! {
    /// Creates a backup of the store. The node that receives the call executes it.
    create_backup = create(CreateBackupRequest) -> CreateBackupResponse,
        v1::create_backup_response::Message: Created(CreatedBackup);
    /// Checks that a backup is complete and undamaged.
    verify_backup = verify(VerifyBackupRequest) -> VerifyBackupResponse,
        v1::verify_backup_response::Message: Verified(Backup);
    /// Creates a new store from a backup. The node that receives the call becomes the first member; it must not belong
    /// to a store yet.
    restore = restore(RestoreRequest) -> RestoreResponse,
        v1::restore_response::Message: Restored(RestoredStore);
}

impl Client {
    /// Makes the node a standby of another store.
    pub async fn follow_backups(
        &self,
        endpoint: &str,
        request: v1::FollowBackupsRequest,
    ) -> Result<v1::FollowBackupsResponse, Error> {
        let (timeout, mut node) = (self.options().deadline, backups(self.channel(endpoint)?));
        within(endpoint, timeout, node.follow_backups(timed(request, timeout)))
            .await
            .map(Response::into_inner)
    }

    /// Begins the promotion of a standby, and returns its state. Repeat the call until the store is founded.
    pub async fn promote_standby(
        &self,
        endpoint: &str,
        request: v1::PromoteStandbyRequest,
    ) -> Result<v1::PromoteStandbyResponse, Error> {
        let (timeout, mut node) = (self.options().deadline, backups(self.channel(endpoint)?));
        within(endpoint, timeout, node.promote_standby(timed(request, timeout)))
            .await
            .map(Response::into_inner)
    }

    /// Sends a call until a node begins its work. The timeout applies only until the node accepts the call.
    async fn begin<M, A>(
        self,
        ask: impl Fn(NodeChannel) -> A,
    ) -> Result<(String, BoxStream<'static, Result<M, Status>>), Error>
    where
        M: Send + 'static,
        A: Future<Output = Result<Response<Streaming<M>>, Status>>,
    {
        let begun = self.until_answered(|target, timeout| {
            let (address, answer) = (target.address, ask(target.channel));
            async move {
                let mut messages = within(&address, timeout, answer).await?.into_inner();
                match messages.message().await.map_err(|status| Error::of_status(&address, &status))
                {
                    Ok(first) => {
                        Ok(Ok((address, stream::iter(first.map(Ok)).chain(messages).boxed())))
                    }
                    Err(error) if is_not_up(&error) || is_retired(&error) => Err(error),
                    // The work itself has failed. The inner error is not retried.
                    Err(error) => Ok(Err(error)),
                }
            }
        });
        begun.await?
    }
}

/// Whether the node no longer serves its store, so that another endpoint must do the work.
fn is_retired(error: &Error) -> bool {
    matches!(error.reason(), Some(Reason::Fenced | Reason::StoreReplaced))
}

fn steps<M, T>(
    opening: impl Future<Output = Result<(String, BoxStream<'static, Result<M, Status>>), Error>>
    + Send
    + 'static,
    step: impl Fn(M) -> Option<Step<T>> + Send + 'static,
) -> Steps<T>
where
    M: Send + 'static,
    T: Send + 'static,
{
    let messages = async move {
        let (address, messages) = match opening.await {
            Ok(opened) => opened,
            Err(error) => return stream::iter([Err(error)]).boxed(),
        };
        let ended = Error::ended(&address);
        let heard = messages.filter_map(move |message| {
            let heard = match message {
                Ok(message) => step(message).map(Ok),
                Err(status) => Some(Err(Error::of_status(&address, &status))),
            };
            async move { heard }
        });
        // If the stream ends before `Done`, the call has failed.
        let heard = heard.chain(stream::iter([Err(ended)]));
        let over = |over: &mut bool, step: Result<Step<T>, Error>| {
            let was_over = std::mem::replace(over, !matches!(step, Ok(Step::Progress(_))));
            future::ready((!was_over).then_some(step))
        };
        heard.scan(false, over).boxed()
    };
    stream::once(messages).flatten().boxed()
}
