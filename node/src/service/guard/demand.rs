//! The rights that each request needs. Pure. `docs/rights.md` describes them for users.

use reckon_api::v1;
use reckon_security::right::Action::{
    self, BackupCreate, BackupDelete, BackupRead, ClusterAdmin, ClusterRead, SecurityRevoke,
    SnapshotRead, SnapshotWrite, StreamAppend, StreamDelete, StreamRead, StreamSubscribe,
    SubscriptionConsume, SubscriptionCreate, SubscriptionDelete, SubscriptionList,
};
use reckon_security::right::Resource::{Store, Stream, Subscription, SubscriptionPrefix};
use tonic::Streaming;

use super::holder::{Checked, Holder};
use crate::engine::links::link_stream;
use crate::links::definition::source_selector;

/// A request that needs rights. A method whose request does not implement this cannot be served.
pub trait Demand {
    /// Returns the first right that the holder lacks for this request.
    fn check(&self, holder: Holder<'_>) -> Checked;
}

/// Demands an action on at least one resource.
#[derive(Debug, Clone, Copy)]
pub struct Somewhere(pub Action);

impl Demand for Somewhere {
    fn check(&self, holder: Holder<'_>) -> Checked {
        holder.require_somewhere(self.0)
    }
}

impl Demand for Streaming<v1::AppendBatchRequest> {
    fn check(&self, holder: Holder<'_>) -> Checked {
        holder.require_somewhere(StreamAppend)
    }
}

impl Demand for Streaming<v1::ConsumeRequest> {
    fn check(&self, holder: Holder<'_>) -> Checked {
        holder.require_somewhere(SubscriptionConsume)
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

demands! {
    CheckExpressionRequest, VerifyTokenRequest, AuthorizeRequest => |_, _| Ok(());
    // Without `client`, the call shows the memory and takes one of the few slots of administrators.
    WatchHealthRequest
        => |request, holder| if request.client { Ok(()) } else { holder.require(ClusterRead, Store) };

    ImportRequest => |request, holder| {
        if request.preserve {
            holder.require(ClusterAdmin, Store)?;
        }
        if request.events.is_empty() {
            holder.require_prefix(StreamAppend, "", false)?;
        }
        request.events.iter().try_for_each(|event| holder.require(StreamAppend, Stream(&event.stream_id)))
    };
    AppendRequest => |request, holder| {
        for append in &request.appends {
            holder.require(StreamAppend, Stream(&append.stream_id))?;
        }
        // The outcome of a condition shows whether any stream has a matching event.
        if request.condition.is_some() {
            holder.require_prefix(StreamRead, "", false)?;
        }
        Ok(())
    };
    ReadRequest, GetStreamRequest, VersionAtRequest
        => |request, holder| holder.require(StreamRead, Stream(&request.stream_id));
    ReadAllRequest, CountRequest, AnyRequest => |request, holder| {
        holder.require_selected(StreamRead, None, request.filter.as_ref(), request.include_system)
    };
    ListStreamsRequest => |request, holder| {
        holder.require_listed(StreamRead, &request.prefix, &request.pattern, request.include_system)
    };
    HasEventsRequest, EffectsRequest, CauseRequest, ChainRequest, CorrelatedRequest, GraphRequest
        => |request, holder| holder.require_prefix(StreamRead, "", request.include_system);
    // The service hides the events of other streams.
    GetEventRequest => |_, holder| holder.require_somewhere(StreamRead);
    WatchRequest => |request, holder| check_watch(request, holder);
    AggregateRequest => |request, holder| {
        holder.require_source(StreamRead, request.events.as_ref())?;
        if request.from_snapshot {
            holder.require_source(SnapshotRead, request.events.as_ref())?;
        }
        Ok(())
    };
    SumRequest, StatisticsRequest
        => |request, holder| holder.require_source(StreamRead, request.events.as_ref());

    DeleteRequest, TombstoneRequest, TruncateRequest
        => |request, holder| holder.require(StreamDelete, Stream(&request.stream_id));
    ScavengeRequest => |request, holder| check_scavenge(request, holder);
    // The request replaces the rules of all streams.
    SetRetentionRequest => |_, holder| holder.require_prefix(StreamDelete, "", false);

    CheckArchiveSupportRequest => |_, _| Ok(());
    ListArchivesRequest, ExistsArchiveRequest, ReadArchiveRequest, VerifyArchivesRequest
        => |request, holder| holder.require(StreamRead, Stream(&request.stream_id));
    DeleteArchivesRequest => |request, holder| holder.require(StreamDelete, Stream(&request.stream_id));
    RestoreArchiveRequest => |request, holder| {
        holder.require(StreamAppend, Stream(&request.target_stream_id))?;
        // The service refuses an empty name.
        if !request.stream_id.is_empty() {
            holder.require(StreamRead, Stream(&request.stream_id))?;
        }
        Ok(())
    };

    LoadSnapshotRequest, ListSnapshotsRequest, ExistsSnapshotRequest
        => |request, holder| holder.require(SnapshotRead, Stream(&request.stream_id));
    SaveSnapshotRequest, DeleteSnapshotsRequest
        => |request, holder| holder.require(SnapshotWrite, Stream(&request.stream_id));

    // The events are those in the requests: no stream is read.
    GetSchemaRequest, ListSchemasRequest, GetSchemaVersionRequest, ValidateEventRequest, UpcastEventRequest
        => |_, holder| holder.require(Action::SchemaRead, Store);
    RegisterSchemaRequest, UnregisterSchemaRequest, SetEnforcementRequest
        => |_, holder| holder.require(Action::SchemaWrite, Store);

    FollowRequest => |request, holder| {
        let (selector, filter) = (request.selector.as_ref(), request.filter.as_ref());
        holder.require_selected(StreamSubscribe, selector, filter, request.include_system)
    };
    // An update cannot change the selector, so the one in the request is that of the subscription.
    CreateSubscriptionRequest, UpdateSubscriptionRequest => |request, holder| {
        let Some(definition) = &request.definition else {
            return holder.require_subscription(SubscriptionCreate, None);
        };
        holder.require(SubscriptionCreate, Subscription(&definition.name))?;
        holder.require_selected(StreamSubscribe, definition.selector.as_ref(), None, false)
    };
    ResetSubscriptionRequest, ReplayParkedRequest, DiscardParkedRequest
        => |request, holder| holder.require_subscription(SubscriptionCreate, request.subscription.as_ref());
    OpenConsumer
        => |request, holder| holder.require_subscription(SubscriptionConsume, request.subscription.as_ref());
    AckRequest => |request, holder| {
        holder.require_subscription(SubscriptionConsume, request.subscription.as_ref())?;
        // The answer shows whether this event exists, also if the subscription does not select it.
        if let Some(v1::ack_request::Upto::StreamVersion(event)) = &request.upto {
            holder.require(StreamRead, Stream(&event.stream_id))?;
        }
        Ok(())
    };
    GetSubscriptionRequest, ExistsSubscriptionRequest, SubscriptionHealthRequest, ListParkedRequest
        => |request, holder| holder.require_subscription(SubscriptionList, request.subscription.as_ref());
    ListSubscriptionsRequest
        => |request, holder| holder.require(SubscriptionList, SubscriptionPrefix(&request.prefix));
    DeleteSubscriptionRequest
        => |request, holder| holder.require_subscription(SubscriptionDelete, request.subscription.as_ref());

    StatusRequest, DiscoverRequest, MemoryStatsRequest, CheckMemoryRequest, MembersRequest,
    ListSetAsideRequest, HoldsRequest, HoldingsRequest, HealthRequest, ProbeNowRequest,
    CheckNowRequest, ConsistencyRequest, WatchStatusRequest, GetRetentionRequest
        => |_, holder| holder.require(ClusterRead, Store);
    InitialiseRequest, ActivateRequest, JoinRequest, AddLearnerRequest, PromoteRequest, RemoveRequest,
    TransferLeaderRequest, RaiseFeatureLevelRequest, CheckpointRequest, FenceRequest, RecoverRequest,
    SetAsideRequest, DeleteSetAsideRequest, ConfigureHealthRequest, RestoreRequest
        => |_, holder| holder.require(ClusterAdmin, Store);
    AllocateNodeIdRequest => |_, holder| holder.require_member();

    GetLinkRequest, ListLinksRequest, LinkInfoRequest => |_, holder| holder.require(Action::LinkRead, Store);
    StartLinkRequest, StopLinkRequest => |_, holder| holder.require(Action::LinkWrite, Store);
    CreateLinkRequest => |request, holder| {
        holder.require(Action::LinkWrite, Store)?;
        // The service refuses a link without a source.
        if let Some(source) = request.definition.as_ref().and_then(|link| link.source.as_ref()) {
            holder.require_selected(StreamRead, Some(&source_selector(source)), None, false)?;
        }
        Ok(())
    };
    DeleteLinkRequest => |request, holder| {
        holder.require(Action::LinkWrite, Store)?;
        if request.delete_stream {
            holder.require(StreamDelete, Stream(&link_stream(&request.name)))?;
        }
        Ok(())
    };

    ListEncryptionRulesRequest, GetKeyRequest, ListKeysRequest, KeyStatusRequest
        => |_, holder| holder.require(Action::KeyRead, Store);
    EncryptRequest, RemoveEncryptionRuleRequest, RenewKeyRequest
        => |_, holder| holder.require(Action::KeyWrite, Store);
    // Erasures do not reach a forgotten location.
    EraseRequest, ForgetLocationRequest => |_, holder| holder.require(Action::KeyErase, Store);

    ListBackupsRequest, VerifyBackupRequest => |_, holder| holder.require(BackupRead, Store);
    CreateBackupRequest => |_, holder| holder.require(BackupCreate, Store);
    DeleteBackupRequest, PruneBackupsRequest => |_, holder| holder.require(BackupDelete, Store);

    RevokeRequest, ListRevocationsRequest, CheckRevocationRequest, UndoRevocationRequest
        => |_, holder| holder.require(SecurityRevoke, Store);
}

fn check_watch(request: &v1::WatchRequest, holder: Holder<'_>) -> Checked {
    let check_feature = |feature: v1::Feature| match feature {
        v1::Feature::Streams | v1::Feature::Unspecified => {
            holder.require_prefix(StreamRead, "", request.include_system)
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
    match &request.streams {
        Some(Streams::StreamId(stream)) => holder.require(StreamDelete, Stream(stream)),
        Some(Streams::Pattern(pattern)) => holder.require_listed(StreamDelete, "", pattern, false),
        None => holder.require_prefix(StreamDelete, "", false),
    }
}
