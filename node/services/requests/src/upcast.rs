//! The fields `upcast` and `accept_unconverted` of reads, follower streams, consumers and aggregations.

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::metrics::UpcastMetrics;
use reckon_base::offload::Lane;
use reckon_data::schemas::Registry;
use reckon_data::schemas::upcast::{Converted, Unconverted, Upcaster};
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
    accept_unconverted: bool,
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

    /// Admits the fields `upcast` and `accept_unconverted` of a request. `None`: it converts no event.
    pub async fn admit(
        &self,
        upcast: bool,
        accept_unconverted: bool,
        member: &Arc<Member>,
        deadline: Instant,
    ) -> Result<Option<Upcasting>, Status> {
        if !upcast {
            return if accept_unconverted {
                Err(wire::acceptance_without_upcast())
            } else {
                Ok(None)
            };
        }
        level::require_confirmed(member, FeatureLevel::DATA, deadline).await?;
        let member = Arc::clone(member);
        Ok(Some(Upcasting { member, upcasts: self.clone(), accept_unconverted }))
    }

    /// Returns an upcaster that keeps the schemas of this moment.
    pub fn upcaster(&self, member: &Member) -> Upcaster {
        Upcaster::new(member.reader().schemas(), self.registry.clone(), self.metrics.clone())
    }
}

impl Upcasting {
    /// Returns an upcaster that keeps the schemas of this moment.
    pub fn current(&self) -> Upcaster {
        self.upcasts.upcaster(&self.member).accept_unconverted(self.accept_unconverted)
    }

    /// Like [`Upcaster::upcast_first`], by the current schemas and on another thread.
    pub async fn convert_first(
        &self,
        events: Vec<RecordedEvent>,
    ) -> Result<Vec<Converted>, Box<Unconverted>> {
        let call = self.clone();
        self.member
            .offload()
            .run_in(Lane::Scans, move || call.current().upcast_first(&events))
            .await
    }
}

/// Converts an upcast event to its protocol message.
pub fn upcast_message(Converted { event, error }: Converted) -> v1::Event {
    let upcast_error = error.map_or_default(|error| error.to_string());
    v1::Event { upcast_error, ..wire::event(&event) }
}
