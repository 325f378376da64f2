//! `GetInfo` and `List`: the settings and the progress of groups.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::StateReader;
use reckon_kurrentdb_api::groups;
use tonic::{Request, Status};

use super::connection::{self, small};
use super::group::Group;
use super::name::GroupName;
use crate::source::{ALL, Source};
use crate::{Store, wire_position};

impl Store {
    /// Lists the groups of a source, or all. As in KurrentDB, a source without groups is refused.
    pub(super) async fn list_groups(
        &self,
        of_source: Option<GroupName>,
    ) -> Result<groups::ListResponse, Status> {
        let prefix = of_source.as_ref().map_or_default(GroupName::prefix);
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
        let source = group.source()?;
        let checkpoint = match done_below {
            // In `$all`, a checkpoint also passes the events that a filter excludes.
            Some(below) if !source.has_revisions() => below.checked_sub(1).map(wire_position),
            Some(below) => self.last_place(source.clone(), below).await?,
            None => None,
        };
        let last_known = match health.lag_events {
            0 => checkpoint,
            _ => checkpoint.max(self.last_place(source, u64::MAX).await?),
        };
        let text = |place: i64| {
            if group.name.stream == ALL {
                format!("C:{place}/P:{place}")
            } else {
                place.to_string()
            }
        };
        let optional = |place: Option<u64>| place.map(u64::cast_signed).map_or_default(text);
        let mut statuses = subscription.consumer_statuses.into_iter();
        let describe = |name| {
            connection::describe(name, statuses.next().unwrap_or_default(), group.extra_statistics)
        };
        let connections: Vec<_> = subscription.consumers.into_iter().map(describe).collect();
        Ok(groups::Info {
            status: if health.mode() == v1::SubscriptionMode::CatchingUp {
                "Behind"
            } else {
                "Live"
            }
            .to_owned(),
            items_per_second: connections
                .iter()
                .map(|it| it.items_per_second)
                .fold(0, i32::saturating_add),
            connections,
            total_items: health.delivered.cast_signed(),
            checkpoint: optional(checkpoint),
            last_known: optional(last_known),
            // Clients take the usual spelling for the start, and would find a setting that they have not given.
            start_from: if group.starts_at_origin {
                "C:00/P:00".to_owned()
            } else {
                text(group.start)
            },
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

    /// The revision or position of the last event of a source below a position of Reckon.
    async fn last_place(&self, source: Source, below: u64) -> Result<Option<u64>, Status> {
        let below = below.min(self.look_up_latest(StateReader::try_next_position).await?);
        if let Source::Stream(name) = source {
            return Ok(self
                .look_up(move |reader| reader.first_version_from(&name, below))
                .await?
                .checked_sub(1));
        }
        let Some(bound) = below.checked_sub(1) else { return Ok(None) };
        let has_revisions = source.has_revisions();
        let position = self.estimate_last(source, bound).await;
        Ok(if has_revisions { position } else { position.map(wire_position) })
    }
}
