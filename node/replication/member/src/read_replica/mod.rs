//! Read replicas: learners that serve reads, and are never promoted. `docs/read-replicas.md` describes them for users.
//!
//! A read replica joins its store by itself, also on Kubernetes. It never votes, so after a removal it can come back with
//! its id and its data. The quorum, appends and the consistency checks of the voters never wait for one.

mod joining;
mod removal;

use std::time::Duration;

pub use joining::follow;
pub use removal::remove_silent;
use tokio::time::Instant;

use crate::node::Node;

impl Node {
    pub fn is_read_replica(&self) -> bool {
        self.options().replica_lag_max.is_some()
    }

    /// An upper bound of the time by which this read replica is behind the leader. `None`: it has not caught up yet.
    pub fn replica_lag(&self) -> Option<Duration> {
        self.shared.current_at.lock().as_ref().map(Instant::elapsed)
    }

    /// Refuses clients of a read replica that lags: it would serve erased data, and accept revoked tokens.
    pub fn check_lag(&self) -> Result<(), String> {
        let Some(maximum) = self.options().replica_lag_max else { return Ok(()) };
        match self.replica_lag() {
            Some(lag) if lag < maximum => Ok(()),
            Some(lag) => Err(format!(
                "the read replica lags by up to {} ms, and replica.lag_ms_max is {}; use another node",
                lag.as_millis(),
                maximum.as_millis()
            )),
            None => Err("the read replica has not caught up since its start: it is fetching data, or no leader answers".to_owned()),
        }
    }

    /// Returns the refusal of [`Self::check_lag`] once there is one.
    pub async fn wait_for_lag(&self) -> String {
        let Some(maximum) = self.options().replica_lag_max else {
            return std::future::pending().await;
        };
        loop {
            if let Err(why) = self.check_lag() {
                return why;
            }
            tokio::time::sleep(maximum.saturating_sub(self.replica_lag().unwrap_or(maximum))).await;
        }
    }
}
