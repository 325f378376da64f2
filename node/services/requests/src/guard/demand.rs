//! The rights that each request needs. Pure. `docs/rights.md` describes them for users.
//!
//! The action of a request, `Self::ACTION`, is the option `right` of its method in the protocol. This file names the
//! resources, and the further rights that some fields need. The demands for actions on the store are generated.

use reckon_api::v1;
use reckon_delivery::links::definition::source_selector;
use reckon_engine::engine::links::link_stream;
use reckon_security::right::Action::{
    self, ClusterAdmin, ClusterRead, SnapshotRead, StreamAppend, StreamDelete, StreamRead,
    StreamSubscribe, SubscriptionList,
};
use reckon_security::right::Resource::{Store, Stream, Subscription, SubscriptionPrefix};
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Request, Streaming};

use super::holder::{Checked, Holder};

/// A request that needs rights. A method whose request does not implement this cannot be served.
pub trait Demand: Send {
    /// Returns the first right that the holder lacks for this request.
    fn check(&self, holder: Holder<'_>) -> Checked;
}

/// A request with any message that needs rights.
pub trait GuardedRequest: Send {
    fn demand(&self) -> &dyn Demand;
    fn metadata(&self) -> &MetadataMap;
    fn extensions(&self) -> &Extensions;
    fn extensions_mut(&mut self) -> &mut Extensions;
}

impl<M: Demand> GuardedRequest for Request<M> {
    fn demand(&self) -> &dyn Demand {
        self.get_ref()
    }

    fn metadata(&self) -> &MetadataMap {
        self.metadata()
    }

    fn extensions(&self) -> &Extensions {
        self.extensions()
    }

    fn extensions_mut(&mut self) -> &mut Extensions {
        self.extensions_mut()
    }
}

/// Demands an action on at least one resource.
#[derive(Debug, Clone, Copy)]
pub struct Somewhere(pub Action);

impl Demand for Somewhere {
    fn check(&self, holder: Holder<'_>) -> Checked {
        holder.require_somewhere(self.0)
    }
}

/// A request whose method has an action as its option `right`.
pub trait HasAction {
    const ACTION: Action;
}

/// The handler of a stream of requests checks each of them.
impl<M: HasAction> Demand for Streaming<M> {
    fn check(&self, holder: Holder<'_>) -> Checked {
        holder.require_somewhere(M::ACTION)
    }
}

/// Each item needs the rights of its own method.
impl Demand for Streaming<v1::MultiplexRequest> {
    fn check(&self, holder: Holder<'_>) -> Checked {
        v1::MultiplexRequest::default().check(holder)
    }
}

macro_rules! demands {
    ($($($message:ident),+ => |$request:pat_param, $holder:pat_param| $check:expr;)+) => {$($(
        impl Demand for v1::$message {
            fn check(&self, $holder: Holder<'_>) -> Checked {
                let $request = self;
                $check
            }
        }
    )+)+};
}

include!("../../generated/rights.rs");

demands! {
    ReadRequest, GetStreamRequest, VersionAtRequest, DeleteRequest, TombstoneRequest, TruncateRequest,
    ListHoldersRequest, ReleaseRequest, GetRetentionRuleRequest,
    ListArchivesRequest, ExistsArchiveRequest, ReadArchiveRequest, VerifyArchivesRequest, DeleteArchivesRequest,
    LoadSnapshotRequest, ListSnapshotsRequest, ExistsSnapshotRequest, SaveSnapshotRequest, DeleteSnapshotsRequest
        => |request, holder| holder.require(Self::ACTION, Stream(&request.stream_id));
    // Without `client`, the call shows the memory and takes one of the few slots of administrators.
    WatchHealthRequest
        => |request, holder| if request.client { Ok(()) } else { holder.require(ClusterRead, Store) };

    ImportRequest => |request, holder| {
        if request.preserve {
            holder.require(ClusterAdmin, Store)?;
        }
        if request.events.is_empty() {
            holder.require_prefix(Self::ACTION, "", false)?;
        }
        request.events.iter().try_for_each(|event| holder.require(Self::ACTION, Stream(&event.stream_id)))
    };
    AppendRequest => |request, holder| {
        for append in &request.appends {
            holder.require(Self::ACTION, Stream(&append.stream_id))?;
        }
        // The outcome of a condition shows whether any stream has a matching event.
        if request.condition.is_some() {
            holder.require_prefix(StreamRead, "", false)?;
        }
        Ok(())
    };
    ReadAllRequest, CountRequest, AnyRequest => |request, holder| {
        holder.require_selected(Self::ACTION, None, request.filter.as_ref(), request.include_system)
    };
    ListStreamsRequest => |request, holder| {
        holder.require_listed(Self::ACTION, &request.prefix, &request.pattern, request.include_system)
    };
    HasEventsRequest, EffectsRequest, CauseRequest, ChainRequest, CorrelatedRequest, GraphRequest
        => |request, holder| holder.require_prefix(Self::ACTION, "", request.include_system);
    ReadFencedRequest => |_, holder| {
        holder.require_prefix(Self::ACTION, "", false)?;
        holder.require(ClusterAdmin, Store)
    };
    ListTypesRequest => |_, holder| holder.require_prefix(Self::ACTION, "", false);
    // The service hides the events of other streams.
    GetEventRequest => |_, holder| holder.require_somewhere(Self::ACTION);
    WatchRequest => |request, holder| check_watch(request, holder);
    AggregateRequest => |request, holder| {
        holder.require_source(Self::ACTION, request.events.as_ref())?;
        if request.from_snapshot {
            holder.require_source(SnapshotRead, request.events.as_ref())?;
        }
        Ok(())
    };
    SumRequest, StatisticsRequest
        => |request, holder| holder.require_source(Self::ACTION, request.events.as_ref());

    ScavengeRequest => |request, holder| check_scavenge(request, holder);
    // The request replaces the rules of all streams.
    SetRetentionRequest => |_, holder| holder.require_prefix(Self::ACTION, "", false);
    RestoreArchiveRequest => |request, holder| {
        holder.require(Self::ACTION, Stream(&request.target_stream_id))?;
        // The service refuses an empty name.
        if !request.stream_id.is_empty() {
            holder.require(StreamRead, Stream(&request.stream_id))?;
        }
        Ok(())
    };

    FollowRequest => |request, holder| {
        let (selector, filter) = (request.selector.as_ref(), request.filter.as_ref());
        holder.require_selected(Self::ACTION, selector, filter, request.include_system)
    };
    // An update cannot change the selector, so the one in the request is that of the subscription.
    CreateSubscriptionRequest, UpdateSubscriptionRequest => |request, holder| {
        let Some(definition) = &request.definition else {
            return holder.require_subscription(Self::ACTION, None);
        };
        holder.require(Self::ACTION, Subscription(&definition.name))?;
        holder.require_selected(StreamSubscribe, definition.selector.as_ref(), None, false)
    };
    GetSubscriptionRequest, ExistsSubscriptionRequest, SubscriptionHealthRequest, ListParkedRequest,
    DeleteSubscriptionRequest, ResetSubscriptionRequest, ReplayParkedRequest, DiscardParkedRequest,
    FollowChangesRequest, ListErasedKeysRequest, ReportReaderRequest
        => |request, holder| holder.require_subscription(Self::ACTION, request.subscription.as_ref());
    OpenConsumer
        => |request, holder| holder.require_subscription(v1::ConsumeRequest::ACTION, request.subscription.as_ref());
    AckRequest => |request, holder| {
        holder.require_subscription(Self::ACTION, request.subscription.as_ref())?;
        // The answer shows whether this event exists, also if the subscription does not select it.
        if let Some(v1::ack_request::Upto::StreamVersion(event)) = &request.upto {
            holder.require(StreamRead, Stream(&event.stream_id))?;
        }
        Ok(())
    };
    ListSubscriptionsRequest
        => |request, holder| holder.require(Self::ACTION, SubscriptionPrefix(&request.prefix));

    CreateLinkRequest, UpdateLinkRequest => |request, holder| {
        holder.require(Self::ACTION, Store)?;
        // The service refuses a link without a definition or a source.
        let Some(link) = &request.definition else { return Ok(()) };
        if let Some(source) = &link.source {
            holder.require_selected(StreamRead, Some(&source_selector(source)), None, false)?;
        }
        if link.age_ms_max > 0 || link.events_max > 0 {
            holder.require(StreamDelete, Stream(&link_stream(&link.name)))?;
        }
        holder.require(StreamAppend, Stream(&link_stream(&link.name)))
    };
    StartLinkRequest, StopLinkRequest, SkipLinkEventRequest => |request, holder| {
        holder.require(Self::ACTION, Store)?;
        holder.require(StreamAppend, Stream(&link_stream(&request.name)))
    };
    DeleteLinkRequest => |request, holder| {
        holder.require(Self::ACTION, Store)?;
        let action = if request.delete_stream { StreamDelete } else { StreamAppend };
        holder.require(action, Stream(&link_stream(&request.name)))
    };
}

fn check_watch(request: &v1::WatchRequest, holder: Holder<'_>) -> Checked {
    let check_feature = |feature: v1::Feature| match feature {
        v1::Feature::Streams | v1::Feature::Unspecified => {
            holder.require_prefix(v1::WatchRequest::ACTION, "", request.include_system)
        }
        v1::Feature::Subscriptions => holder.require_subscription(SubscriptionList, None),
        v1::Feature::Snapshots => holder.require_prefix(SnapshotRead, "", request.include_system),
        v1::Feature::Links => holder.require(Action::LinkRead, Store),
        v1::Feature::Schemas => holder.require(Action::SchemaRead, Store),
    };
    if request.features.is_empty() {
        check_feature(v1::Feature::Streams)?;
        check_feature(v1::Feature::Subscriptions)?;
    }
    for number in &request.features {
        check_feature(v1::Feature::try_from(*number).unwrap_or_default())?;
    }
    Ok(())
}

fn check_scavenge(request: &v1::ScavengeRequest, holder: Holder<'_>) -> Checked {
    use v1::scavenge_request::Streams;
    let action = v1::ScavengeRequest::ACTION;
    match &request.streams {
        Some(Streams::StreamId(stream)) => holder.require(action, Stream(stream)),
        Some(Streams::Pattern(pattern)) => holder.require_listed(action, "", pattern, false),
        None => holder.require_prefix(action, "", false),
    }
}
