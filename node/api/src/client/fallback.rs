//! Moves a client to another member when all of its configured endpoints fail.
//!
//! The [health watch](super::notices) names the members. Their addresses are only hints: outside the cluster they may
//! lead nowhere, or to another program. So no call uses one before it has answered as that member.

use std::time::Duration;

use futures::future::select_ok;

use super::channel::NodeChannel;
use super::endpoints::Endpoints;
use super::notices::Members;
use crate::v1::{self, watch_health_response::Message};

/// Never returns.
pub(super) async fn keep_searching(endpoints: &Endpoints, timeout: Duration) {
    loop {
        let members = endpoints.wait_for_fallbacks().await;
        let checks = members.iter().map(|(node_id, address)| {
            Box::pin(async move {
                check(endpoints, *node_id, address).await.map(|it| (address, it)).ok_or(())
            })
        });
        let found = tokio::time::timeout(timeout, select_ok(checks)).await;
        if let Ok(Ok(((address, channel), _))) = found {
            endpoints.use_fallback(address, channel);
        }
    }
}

/// Returns a channel if this member answers at the address, and reaches a majority.
async fn check(endpoints: &Endpoints, node_id: u64, address: &str) -> Option<NodeChannel> {
    let channel = endpoints.channel(address).ok()?;
    let request = v1::WatchHealthRequest { client: true };
    let watch = super::health(channel.clone()).watch_health(request).await.ok()?;
    let first = watch.into_inner().message().await.ok()??.message?;
    let is_member = matches!(&first, Message::Current(view) if view.node_id == node_id);
    let mut members = Members::default();
    members.update(first);
    (is_member && members.has_majority()).then_some(channel)
}
