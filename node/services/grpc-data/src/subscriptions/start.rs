//! Finds where a subscription starts after its creation or a reset, and refuses a start from which it would lack events.

use reckon_api::{Reason, v1};
use reckon_delivery::definition::Definition;
use reckon_delivery::source::{Source, Start};
use reckon_engine::engine::holds::Claim;
use reckon_requests::admission;
use tonic::Status;

use super::on_leader::Leading;
use crate::gaps::{left_out, subscription_gaps};

/// The position of a start, and what a subscription leaves out from there on.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LocatedStart {
    pub position: u64,
    pub left_out: Option<v1::LeftOut>,
    pub doubt: bool,
}

impl LocatedStart {
    /// Refuses a start that leaves events out, unless the request accepts that.
    pub fn check(self, accept_incomplete: bool) -> Result<Self, Status> {
        let Some(left_out) = self.left_out.filter(|_| !accept_incomplete) else { return Ok(self) };
        let (cause, name, value) = match left_out.removed {
            Some(v1::RemovedEvents { position: Some(position), .. }) => (
                format!("selected events are removed, such as the one at position {position}"),
                "position",
                position,
            ),
            Some(v1::RemovedEvents { first_version, .. }) => (
                format!("the events of the stream below version {first_version} are removed"),
                "first_version",
                first_version,
            ),
            None => (
                "the start is after the end of the store".to_owned(),
                "future_positions",
                left_out.future_positions,
            ),
        };
        let message = format!(
            "the subscription would lack events, because {cause}; choose another start, or set `accept_incomplete`"
        );
        Err(Reason::EventsMissing.status(message, [(name, value.to_string())]))
    }
}

/// `claim`: that of an existing subscription, which still gets the removed events that are held for it.
pub(super) async fn locate(
    leading: &Leading,
    definition: v1::SubscriptionDefinition,
    start: Start,
    claim: Option<Claim>,
) -> Result<LocatedStart, Status> {
    let located = admission::read_state(&leading.member, leading.deadline, move |reader| {
        let selector = match Definition::compile(definition) {
            Ok(definition) => definition.selector,
            Err(error) => return Ok(Err(Reason::Internal.plain(error.to_string()))),
        };
        let own = claim.map_or_else(|| reader.clone(), |claim| reader.with_claim(claim));
        let gap = subscription_gaps(&own, &selector, start)?;
        Ok(Ok(LocatedStart {
            position: Source::new(selector, start).begin(&reader.with_claim(Claim::ALL))?,
            left_out: left_out(reader, start, gap.removed, 0),
            doubt: gap.doubt,
        }))
    });
    located.await.flatten()
}
