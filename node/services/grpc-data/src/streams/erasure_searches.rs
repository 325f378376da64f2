//! The searches for data that erasures leave readable. A search outlasts its call, and a repeated call gets its result, so
//! the size of a store fails no erasure.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use reckon_api::v1::UncoveredData;
use reckon_base::{limits, task};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

/// The findings of a search. `None`: it still runs.
type Findings = watch::Receiver<Option<Vec<UncoveredData>>>;

/// The searches of one node, by the name of their key. A search ends when it has no receiver.
#[derive(Debug, Default)]
pub(super) struct ErasureSearches(Mutex<BTreeMap<String, Findings>>);

impl ErasureSearches {
    /// Waits for the search of a key, which is `search` unless an earlier call has left one. `None`: it has not ended by
    /// `give_up`, or was interrupted.
    pub async fn wait(
        &self,
        key: &str,
        search: BoxFuture<'static, Option<Vec<UncoveredData>>>,
        give_up: Instant,
    ) -> Option<Vec<UncoveredData>> {
        let mut findings = self.join(key, search);
        let ended = timeout_at(give_up, findings.wait_for(Option::is_some)).await;
        let found = ended.ok()?.ok()?.clone();
        self.forget(key);
        found
    }

    /// Discards the search of a key, and its result.
    pub fn forget(&self, key: &str) {
        self.0.lock().remove(key);
    }

    fn join(&self, key: &str, search: BoxFuture<'static, Option<Vec<UncoveredData>>>) -> Findings {
        let mut searches = self.0.lock();
        searches.retain(|_, findings| findings.has_changed().is_ok());
        if let Some(findings) = searches.get(key) {
            return findings.clone();
        }
        let (sender, findings) = watch::channel(None);
        if searches.len() < limits::CONTINUED_SEARCHES_MAX {
            searches.insert(key.to_owned(), findings.clone());
        }
        task::spawn(async move {
            let offering = async {
                if let Some(found) = search.await {
                    sender.send_replace(Some(found));
                    sleep(limits::CONTINUED_SEARCH_KEPT).await;
                }
            };
            tokio::select! {
                biased;
                () = sender.closed() => {}
                () = offering => {}
            }
        });
        findings
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt as _;

    use super::*;

    const CALL: Duration = Duration::from_secs(5);

    /// Waits for one call. A new search takes this many seconds, and finds this many places.
    async fn call(searches: &ErasureSearches, seconds: u64, places: usize) -> Option<usize> {
        let search = async move {
            sleep(Duration::from_secs(seconds)).await;
            Some(vec![UncoveredData::default(); places])
        };
        let found = searches.wait("key", search.boxed(), Instant::now() + CALL).await;
        found.map(|found| found.len())
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_call_gets_the_result_once() {
        let searches = ErasureSearches::default();
        assert_eq!(call(&searches, 8, 1).await, None);
        assert_eq!(call(&searches, 8, 2).await, Some(1));
        assert_eq!(call(&searches, 1, 3).await, Some(3));
    }

    #[tokio::test(start_paused = true)]
    async fn unclaimed_result_expires() {
        let searches = ErasureSearches::default();
        assert_eq!(call(&searches, 8, 1).await, None);
        sleep(limits::CONTINUED_SEARCH_KEPT + CALL).await;
        assert_eq!(call(&searches, 1, 2).await, Some(2));
    }
}
