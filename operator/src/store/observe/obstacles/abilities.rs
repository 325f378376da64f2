//! Compares what a pod of the newest template can do with what an outdated one can.

use reckon_api::Reason;
use reckon_crds::EventStore;
use tonic::{Code, Status};

use crate::nodes::{Address, Nodes};
use crate::store::plan::Obstacle;

pub(super) struct Pair<'a> {
    pub old: &'a Address,
    pub new: &'a Address,
    /// The pod that runs a job of the operator. A node takes one job at a time.
    pub busy: Option<&'a str>,
}

/// Whether a node can read the location of the backups.
enum Access {
    Reads,
    Fails(String),
    Unknown(String),
}

impl Pair<'_> {
    pub async fn find_lost(&self, nodes: &Nodes, store: &EventStore) -> Option<Obstacle> {
        if store.spec.encryption.is_some()
            && let Some(obstacle) = self.find_lost_key(nodes).await
        {
            return Some(obstacle);
        }
        self.find_lost_access(nodes, &store.spec.backup.as_ref()?.url).await
    }

    async fn find_lost_key(&self, nodes: &Nodes) -> Option<Obstacle> {
        let (old, new) = (&self.old.pod, &self.new.pod);
        let status = match nodes.key_status(self.old).await {
            Ok(status) => status,
            Err(error) => {
                let cause =
                    format!("pod {old} does not report the master keys: {}", error.message());
                return is_unanswered(&error).then_some(Obstacle::Passing(cause));
            }
        };
        let mut keys = status.master_keys.iter().filter(|key| key.keys > 0);
        let lost =
            keys.find(|key| key.missing_on.contains(new) && !key.missing_on.contains(old))?;
        Some(Obstacle::Lasting(format!(
            "the new pod {new} lacks master key {}, which encrypted streams need",
            lost.id
        )))
    }

    async fn find_lost_access(&self, nodes: &Nodes, url: &str) -> Option<Obstacle> {
        let pod = &self.new.pod;
        let (cause, is_certain) = match self.probe(nodes, self.new, url).await {
            Access::Reads => return None,
            Access::Fails(why) => {
                (format!("the new pod {pod} cannot read the backups: {why}"), true)
            }
            Access::Unknown(why) => (
                format!("the new pod {pod} has still to show that it reads the backups: {why}"),
                false,
            ),
        };
        match (self.probe(nodes, self.old, url).await, is_certain) {
            (Access::Reads, true) => Some(Obstacle::Lasting(cause)),
            (Access::Reads, false) | (Access::Unknown(_), true) => Some(Obstacle::Passing(cause)),
            // The location is down or slow for both.
            (Access::Fails(_), _) | (Access::Unknown(_), false) => None,
        }
    }

    async fn probe(&self, nodes: &Nodes, address: &Address, url: &str) -> Access {
        if self.busy == Some(&address.pod) {
            return Access::Unknown("it is working on them".to_owned());
        }
        let Err(error) = nodes.probe_backups(address, url).await else { return Access::Reads };
        let why = without_changing_parts(error.message());
        if is_unanswered(&error) { Access::Unknown(why) } else { Access::Fails(why) }
    }
}

/// Whether an error tells nothing about the subject of the call.
fn is_unanswered(error: &Status) -> bool {
    match Reason::of(error) {
        Some(reason) => matches!(
            reason,
            Reason::BackupBusy | Reason::DeadlineExceeded | Reason::NotLeader | Reason::NoQuorum
        ),
        None => {
            matches!(error.code(), Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled)
        }
    }
}

/// Omits the duration of a request to a bucket and the body of its answer, which has an id. Each new text in the status
/// would cause another reconcile.
fn without_changing_parts(message: &str) -> String {
    let head =
        message.split(['<', '{', '\n']).next().unwrap_or_default().trim_end_matches([':', ' ']);
    let is_duration = |word: &str| {
        let number = word
            .trim_end_matches(',')
            .strip_suffix('s')
            .map(|it| it.trim_end_matches(['m', 'µ', 'n']));
        number.is_some_and(|it| it.parse::<f64>().is_ok())
    };
    let mut kept = Vec::new();
    for word in head.split(' ') {
        if is_duration(word) {
            kept.pop_if(|before| *before == "in");
        } else {
            kept.push(word);
        }
    }
    kept.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_of_a_bucket_keeps_its_text() {
        for (duration, body) in
            [("3.78ms", "<?xml?>\n<RequestId>1</RequestId>"), ("912µs", "{\"id\": 2}")]
        {
            let message =
                format!("Error performing GET http://b/x in {duration} - 403 Forbidden: {body}");
            assert_eq!(
                without_changing_parts(&message),
                "Error performing GET http://b/x - 403 Forbidden"
            );
        }
    }
}
