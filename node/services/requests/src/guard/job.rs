//! Cancels a backup, a verification or a restore when its permit lapses.
//!
//! A task watches the permit, because a job continues while its caller reads no answers.

use futures::StreamExt as _;
use futures::future::BoxFuture;
use reckon_base::task;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status};

use super::permit::finish_act;
use crate::answer::Pages;
use crate::audit::Act;

/// Drops the answer of a job when its permit lapses, which cancels the job. Audits the end.
pub(super) fn limit_job<T: Send + 'static>(
    answer: Result<Response<Pages<T>>, Status>,
    lapse: BoxFuture<'static, Status>,
    act: Option<Act>,
) -> Result<Response<Pages<T>>, Status> {
    match answer {
        Ok(response) => Ok(response.map(|pages| {
            let (sender, receiver) = mpsc::channel(1);
            task::spawn(watch(pages, sender, lapse, act));
            ReceiverStream::new(receiver).boxed()
        })),
        Err(status) => {
            finish_act(act, Some(&status));
            Err(status)
        }
    }
}

async fn watch<T: Send + 'static>(
    pages: Pages<T>,
    sender: mpsc::Sender<Result<T, Status>>,
    lapse: BoxFuture<'static, Status>,
    act: Option<Act>,
) {
    let end = tokio::select! {
        biased;
        status = lapse => Err(status),
        end = send_all(pages, &sender) => end,
        () = sender.closed() => Err(cancelled()),
    };
    finish_act(act, end.as_ref().err());
    if let Err(status) = end {
        let _ = sender.send(Err(status)).await;
    }
}

async fn send_all<T: Send + 'static>(
    mut pages: Pages<T>,
    sender: &mpsc::Sender<Result<T, Status>>,
) -> Result<(), Status> {
    while let Some(page) = pages.next().await {
        let page = page?;
        sender.send(Ok(page)).await.map_err(|_closed| cancelled())?;
    }
    Ok(())
}

fn cancelled() -> Status {
    Status::cancelled("the caller has ended the call")
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use reckon_api::Reason;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn revocation_cancels_job_with_unread_answers() {
        let (job, progress) = mpsc::channel::<Result<u8, Status>>(1);
        let (revoke, lapse) = oneshot::channel::<Status>();
        let answer = Ok(Response::new(ReceiverStream::new(progress).boxed()));
        let answer = limit_job(answer, lapse.map(Result::unwrap).boxed(), None).unwrap();
        for step in 0..3 {
            job.send(Ok(step)).await.unwrap();
        }
        revoke.send(Reason::Revoked.plain("revoked")).unwrap();
        job.closed().await;
        let mut received: Vec<_> = answer.into_inner().collect().await;
        assert_eq!(Reason::of(&received.pop().unwrap().unwrap_err()), Some(Reason::Revoked));
    }
}
