//! The field `upcast` of reads, follower streams, consumers and aggregations.

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::metrics::UpcastMetrics;
use reckon_data::schemas::Registry;
use reckon_data::schemas::upcast::{Converted, Upcaster};
use reckon_engine::engine::{FeatureLevel, RecordedEvent};
use reckon_raft::Member;
use tokio::time::Instant;
use tonic::Status;

use crate::{level, wire};

/// The access of one call to the upcasts of the store.
#[derive(Debug, Clone)]
pub struct Upcasting {
    member: Arc<Member>,
    upcasts: Upcasts,
}

/// The upcasts of one node.
#[derive(Debug, Clone)]
pub struct Upcasts {
    registry: Registry,
    metrics: UpcastMetrics,
}

impl Upcasts {
    pub const fn new(registry: Registry, metrics: UpcastMetrics) -> Self {
        Self { registry, metrics }
    }

    /// Admits the field `upcast` of a request. `None`: it is not set.
    pub async fn admit(
        &self,
        is_requested: bool,
        member: &Arc<Member>,
        deadline: Instant,
    ) -> Result<Option<Upcasting>, Status> {
        if !is_requested {
            return Ok(None);
        }
        level::require_confirmed(member, FeatureLevel::DATA, deadline).await?;
        Ok(Some(Upcasting { member: Arc::clone(member), upcasts: self.clone() }))
    }
}

impl Upcasting {
    /// Returns an upcaster that keeps the schemas of this moment.
    pub fn current(&self) -> Upcaster {
        let Upcasts { registry, metrics } = self.upcasts.clone();
        Upcaster::new(self.member.reader().schemas(), registry, metrics)
    }

    /// Upcasts as many events as fit into a message, at least one, by the current schemas and on another thread.
    pub async fn convert_first(&self, events: Vec<RecordedEvent>) -> Vec<Converted> {
        let call = self.clone();
        self.member.offload().run(move || call.current().upcast_first(&events)).await
    }
}

/// Converts an upcast event to its protocol message.
pub fn upcast_message(Converted { event, error }: Converted) -> v1::Event {
    v1::Event { upcast_error: error.unwrap_or_default(), ..wire::event(&event) }
}
