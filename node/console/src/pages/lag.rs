//! The leader may count a large lag for seconds. A page then appears without it, and `console.js` adds it.

use std::time::Duration;

use maud::{Markup, html};
use tokio::sync::Semaphore;

use crate::{Failure, Query, limits};

/// How long this request waits for lags.
pub fn patience(query: &Query) -> Result<Duration, Failure> {
    Ok(Duration::from_millis(query.number("wait_ms")?.unwrap_or(limits::LAG_WAIT_MS)))
}

/// Runs a count to its end, even if its page stops waiting. The leader would continue a cancelled count, so reloads
/// could start any number of them.
pub async fn count<T: Send + 'static>(call: impl Future<Output = T> + Send + 'static) -> T {
    static TURNS: Semaphore = Semaphore::const_new(limits::LAGS_IN_FLIGHT);
    let turn = TURNS.acquire().await;
    let counting = tokio::spawn(async move {
        let _turn = turn;
        call.await
    });
    counting.await.expect("a call does not panic")
}

/// `None`: the count takes longer.
pub async fn within<T>(patience: Duration, counting: impl Future<Output = T>) -> Option<T> {
    if patience.is_zero() { None } else { tokio::time::timeout(patience, counting).await.ok() }
}

/// The part of a page that depends on lags.
pub fn part(query: &Query, path: &str, is_complete: bool, content: &Markup) -> Markup {
    let patient = query.with("wait_ms", limits::FURTHER_LAG_WAIT_MS).at(path);
    html! {
        div #lag {
            (content)
            @if !is_complete { p.muted { "A number is not counted yet. " a #count href=(patient) { "Wait for it" } } }
        }
    }
}
