//! `GetInfo` and `List`: the settings and the progress of groups.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_kurrentdb_api::groups;
use tonic::{Request, Status};

use super::group::Group;
use super::name::GroupName;
use crate::Store;
use crate::source::{ALL, Source};

impl Store {
    /// Lists the groups of a source, or all. As in KurrentDB, a source without groups is refused.
    pub(super) async fn list_groups(
        &self,
        of_source: Option<GroupName>,
    ) -> Result<groups::ListResponse, Status> {
        let prefix = of_source.as_ref().map(GroupName::to_string).unwrap_or_default();
        let (mut found, mut page_token) = (Vec::new(), Some(String::new()));
        while let Some(token) = page_token {
            let request = v1::ListSubscriptionsRequest {
                page_size: limits::SUBSCRIPTIONS_PAGE_MAX,
                page_token: token,
                prefix: prefix.clone(),
                r#type: String::new(),
            };
            let page = self.subscriptions.list(Request::new(request)).await?;
            found.extend(
                page.subscriptions.into_iter().filter_map(|it| Some((Group::stored_in(&it)?, it))),
            );
            page_token = Some(page.next_page_token).filter(|token| !token.is_empty());
        }
        if let Some(name) = of_source {
            found.retain(|(group, _)| group.name.stream == name.stream);
            if found.is_empty() {
                return Err(name.not_found());
            }
        }
        let described = stream::iter(found).map(|(group, subscription)| async {
            match self.describe_group(group, subscription).await {
                Err(status) if Reason::of(&status) == Some(Reason::SubscriptionNotFound) => {
                    Ok(None)
                }
                described => described.map(Some),
            }
        });
        let infos: Vec<_> =
            described.buffered(limits::KURRENTDB_DESCRIPTIONS_MAX).try_collect().await?;
        Ok(groups::ListResponse { infos: infos.into_iter().flatten().collect() })
    }

    pub(super) async fn describe_group(
        &self,
        group: Group,
        subscription: v1::Subscription,
    ) -> Result<groups::Info, Status> {
        let request = v1::SubscriptionHealthRequest { subscription: group.name.reference() };
        let health = self
            .subscriptions
            .health(Request::new(request))
            .await?
            .subscriptions
            .pop()
            .unwrap_or_default();
        let checkpoint = subscription.checkpoint.filter(|it| it.at_us > 0);
        let done_below =
            checkpoint.map(|it| it.pending.iter().copied().fold(it.next_position, u64::min));
        let (checkpoint, end) = self.last_places(group.source()?, done_below).await?;
        let last_known = if health.lag_events == 0 { checkpoint } else { end };
        let text = |place: i64| {
            if group.name.stream == ALL {
                format!("C:{place}/P:{place}")
            } else {
                place.to_string()
            }
        };
        let optional =
            |place: Option<u64>| place.map(u64::cast_signed).map(text).unwrap_or_default();
        let small = |number: u64| i32::try_from(number).unwrap_or(i32::MAX);
        Ok(groups::Info {
            status: if health.mode() == v1::SubscriptionMode::CatchingUp {
                "Behind"
            } else {
                "Live"
            }
            .to_owned(),
            connections: subscription
                .consumers
                .into_iter()
                .map(|name| groups::Connection { name })
                .collect(),
            total_items: health.delivered.cast_signed(),
            checkpoint: optional(checkpoint),
            last_known: optional(last_known),
            start_from: text(group.start),
            buffered: small(health.buffered),
            waiting: health.lag_events.saturating_sub(health.in_flight).cast_signed(),
            in_flight: small(health.in_flight),
            outstanding: small(health.in_flight),
            parked: subscription.parked.cast_signed(),
            resolve_links: group.resolve_links,
            message_timeout_ms: group.message_timeout_ms,
            extra_statistics: group.extra_statistics,
            max_retry_count: group.max_retry_count,
            live_buffer_size: group.live_buffer_size,
            history_buffer_size: group.history_buffer_size,
            read_batch_size: group.read_batch_size,
            checkpoint_after_ms: group.checkpoint_after_ms,
            min_checkpoint_count: group.min_checkpoint_count,
            max_checkpoint_count: group.max_checkpoint_count,
            max_subscriber_count: group.max_subscriber_count,
            strategy: group.strategy,
            source: group.name.stream,
            group: group.name.group,
        })
    }

    /// The last revision or position of a source below a position of Reckon, and its last one of all.
    async fn last_places(
        &self,
        source: Source,
        below: Option<u64>,
    ) -> Result<(Option<u64>, Option<u64>), Status> {
        self.look_up_latest(move |reader| {
            let last_below = |position: u64| match &source {
                Source::Stream(name) => {
                    reader.first_version_from(name, position).map(|next| next.checked_sub(1))
                }
                Source::View { .. } => Ok(position.checked_sub(1)),
                Source::Indexed(_) | Source::All(_) => {
                    Ok(position.checked_sub(1).map(crate::wire_position))
                }
            };
            Ok((
                below.map(last_below).transpose()?.flatten(),
                last_below(reader.try_next_position()?)?,
            ))
        })
        .await
    }
}
