//! Rollout of the operator's new default image: one store at a time, so that an image that does not start affects one
//! store only.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::plan::{Observed, Outcome, PodView, Verdict, follows_operator, reason};

/// How long a store keeps the turn without a reconcile. A deleted store has none, nor has any store while another replica
/// of the operator leads.
const EXPIRY: Duration = Duration::from_mins(5);

/// The store whose pods are getting the operator's new image.
#[derive(Debug, Default)]
pub struct Turns {
    current: Mutex<Option<Turn>>,
}

#[derive(Debug)]
struct Turn {
    uid: String,
    /// Namespace and name, for messages.
    store: String,
    renewed: Instant,
}

impl Turns {
    /// Whether a store has the turn.
    pub fn has(&self, uid: &str) -> bool {
        self.lock().as_ref().is_some_and(|turn| turn.uid == uid)
    }

    /// Gives the turn to a store. If another store has it, returns the name of that one.
    pub fn take(&self, uid: &str, store: String) -> Result<(), String> {
        let mut current = self.lock();
        match &*current {
            Some(turn) if turn.uid != uid && turn.renewed.elapsed() < EXPIRY => {
                Err(turn.store.clone())
            }
            _ => {
                *current = Some(Turn { uid: uid.to_owned(), store, renewed: Instant::now() });
                Ok(())
            }
        }
    }

    /// Ends the turn of a store, if this store has it.
    pub fn end(&self, uid: &str) {
        self.lock().take_if(|turn| turn.uid == uid);
    }

    fn lock(&self) -> MutexGuard<'_, Option<Turn>> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn replaces_pods(verdict: &Verdict) -> bool {
    [reason::ROLLING_UPDATE, reason::ROLLOUT_PAUSED].contains(&verdict.reason)
}

/// Whether a store needs the turn. It begins when the operator's image replaces that of a pod. An image that does not start
/// can also show as a lost quorum or a missing member, so the turn ends only when all pods run the image and are ready, or
/// when a person paused the store.
pub fn is_needed(has_turn: bool, observed: &Observed, verdict: &Verdict) -> bool {
    let follows = follows_operator(observed);
    if !has_turn {
        return replaces_pods(verdict) && follows;
    }
    let replicas = observed.set.as_ref().map_or(0, |set| set.replicas);
    // The pods of a standby are never ready.
    let is_up =
        |pod: &&PodView| pod.ready || pod.node.as_ref().is_some_and(|it| it.standby.is_some());
    let ready = observed.pods.iter().filter(|pod| !pod.deleting).filter(is_up).count();
    let is_complete = !follows && i32::try_from(ready).is_ok_and(|ready| ready >= replicas);
    // A refusal says nothing about the image, so it must not hold up other stores.
    let is_paused =
        verdict.outcome == Outcome::Paused || verdict.reason == reason::REPLACEMENT_REFUSED;
    observed.desired.image_of_operator && !is_complete && !is_paused
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_store_has_the_turn_until_it_ends() {
        let turns = Turns::default();
        turns.take("a", "shop/a".to_owned()).unwrap();
        turns.take("a", "shop/a".to_owned()).unwrap();
        assert_eq!(turns.take("b", "shop/b".to_owned()), Err("shop/a".to_owned()));
        turns.end("b");
        assert!(turns.has("a"));
        turns.end("a");
        turns.take("b", "shop/b".to_owned()).unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn turn_without_reconciles_expires() {
        let turns = Turns::default();
        turns.take("a", "shop/a".to_owned()).unwrap();
        tokio::time::advance(EXPIRY / 2).await;
        assert_eq!(turns.take("b", "shop/b".to_owned()), Err("shop/a".to_owned()));
        tokio::time::advance(EXPIRY).await;
        turns.take("b", "shop/b".to_owned()).unwrap();
    }
}
