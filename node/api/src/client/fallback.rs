//! Moves a client to another member when all of its configured endpoints fail, and back when one serves again.
//!
//! The [health watch](super::notices) names the members. Their addresses are only hints: outside the cluster they may
//! lead nowhere, or to another store with the same node ids. So no call uses one before it has named the same store.

use std::time::Duration;

use futures::future::select_ok;
use tokio::time::timeout;

use super::channel::NodeChannel;
use super::endpoints::Endpoints;
use super::notices::Members;
use super::options::Options;
use crate::v1::{self, watch_health_response::Message};

/// Addresses at which a store may answer.
#[derive(Debug, Clone, Default)]
pub(super) struct Candidates {
    pub(super) cluster_id: String,
    pub(super) addresses: Vec<String>,
}

/// Never returns.
pub(super) async fn keep_searching(endpoints: &Endpoints, options: &Options) {
    let interval = options.rest_max.max(Options::REST_FIRST_DEFAULT);
    let leaving = async {
        loop {
            let members = endpoints.wait_for_fallbacks().await;
            if let Some((address, channel)) =
                find(endpoints, &members, options.attempt_timeout).await
            {
                endpoints.use_fallback(address, channel);
            }
        }
    };
    let returning = async {
        loop {
            tokio::time::sleep(interval).await;
            if let Some(configured) = endpoints.bypassed()
                && let Some((address, _)) =
                    find(endpoints, &configured, options.attempt_timeout).await
            {
                endpoints.return_to(address);
            }
        }
    };
    let ((), ()) = futures::future::join(leaving, returning).await;
}

/// The first candidate that passes [`check`]. There must be a candidate.
async fn find<'a>(
    endpoints: &Endpoints,
    candidates: &'a Candidates,
    limit: Duration,
) -> Option<(&'a String, NodeChannel)> {
    let checks = candidates.addresses.iter().map(|address| {
        Box::pin(async move {
            check(endpoints, &candidates.cluster_id, address)
                .await
                .map(|it| (address, it))
                .ok_or(())
        })
    });
    let (found, _) = timeout(limit, select_ok(checks)).await.ok()?.ok()?;
    Some(found)
}

/// Returns a channel if a node of this store answers at the address, and reaches a majority.
async fn check(endpoints: &Endpoints, cluster_id: &str, address: &str) -> Option<NodeChannel> {
    let channel = endpoints.channel(address).ok()?;
    let request = v1::WatchHealthRequest { client: true };
    let watch = super::health(channel.clone()).watch_health(request).await.ok()?;
    let first = watch.into_inner().message().await.ok()??.message?;
    let is_member = matches!(&first, Message::Current(view) if view.cluster_id == cluster_id);
    let mut members = Members::default();
    members.update(first);
    (is_member && members.has_majority()).then_some(channel)
}
