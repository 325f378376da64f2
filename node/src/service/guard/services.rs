//! Implements each service for [`Guarded`]. A new method does not compile until it is listed here and its request
//! implements `Demand`.

use reckon_api::v1;
use tonic::{Request, Response, Status, Streaming};

use super::Guarded;
use super::job::limit_job;
use super::permit::{finish_act, limit_answer};
use crate::service::aggregates::AggregatesService;
use crate::service::answer::Pages;
use crate::service::archives::ArchivesService;
use crate::service::backups::BackupsService;
use crate::service::causation::CausationService;
use crate::service::cluster::ClusterService;
use crate::service::health::HealthService;
use crate::service::keys::KeysService;
use crate::service::links::LinksService;
use crate::service::scavenge::ScavengeService;
use crate::service::schemas::SchemasService;
use crate::service::security::SecurityService;
use crate::service::snapshots::SnapshotsService;
use crate::service::streams::StreamsService;
use crate::service::subscriptions::SubscriptionsService;
use crate::service::transfer::TransferService;

/// Executes a permitted call, by the kind of its method.
macro_rules! execute {
    // One request and one answer.
    (call, $permit:ident, $request:ident, $answer:expr) => {{
        drop($permit);
        $answer
    }};
    // The same, with lines in the audit log before and after.
    (act, $permit:ident, $request:ident, $answer:expr) => {{
        let act = $permit.begin_act($request.get_ref());
        let answer = $answer;
        finish_act(act, answer.as_ref().err());
        answer
    }};
    // A streamed answer, which ends when the permit lapses.
    (stream, $permit:ident, $request:ident, $answer:expr) => {{
        let lapse = $permit.lapse(Clone::clone($request.get_ref()));
        Ok(limit_answer($answer?, lapse))
    }};
    // The progress of audited work, which continues after its token has expired.
    (job, $permit:ident, $request:ident, $answer:expr) => {{
        let act = $permit.begin_act($request.get_ref());
        let lapse = $permit.lapse_of_job(Clone::clone($request.get_ref()));
        limit_job($answer, lapse, act)
    }};
    // A stream of requests. The service checks them with the permit, and ends the call when it lapses.
    (duplex, $permit:ident, $request:ident, $answer:expr) => {{
        $request.extensions_mut().insert($permit);
        $answer
    }};
}

macro_rules! guarded {
    (
        $module:ident::$service:ident for $inner:ty;
        $($kind:ident $name:ident $method:ident($request:ty) -> $response:ty $(as $stream:ident)?;)+
    ) => {
        #[tonic::async_trait]
        impl v1::$module::$service for Guarded<$inner> {$(
            $(type $stream = $response;)?

            async fn $method(&self, request: Request<$request>) -> Result<Response<$response>, Status> {
                let (inner, mut request) = (&self.inner, request);
                let path = concat!("/reckon.v1.", stringify!($service), "/", stringify!($name));
                let Some(permit) = self.guard.admit(path, &mut request).await? else {
                    return v1::$module::$service::$method(inner, request).await;
                };
                execute!($kind, permit, request, v1::$module::$service::$method(inner, request).await)
            }
        )+}
    };
}

guarded! {
    aggregates_server::Aggregates for AggregatesService;
    call Aggregate aggregate(v1::AggregateRequest) -> v1::AggregateResponse;
    call Sum sum(v1::SumRequest) -> v1::SumResponse;
    call Statistics statistics(v1::StatisticsRequest) -> v1::StatisticsResponse;
}

guarded! {
    archives_server::Archives for ArchivesService;
    call CheckSupport check_support(v1::CheckArchiveSupportRequest) -> v1::CheckArchiveSupportResponse;
    call List list(v1::ListArchivesRequest) -> v1::ListArchivesResponse;
    call Exists exists(v1::ExistsArchiveRequest) -> v1::ExistsArchiveResponse;
    stream Read read(v1::ReadArchiveRequest) -> Pages<v1::ReadArchiveResponse> as ReadStream;
    call Verify verify(v1::VerifyArchivesRequest) -> v1::VerifyArchivesResponse;
    act Delete delete(v1::DeleteArchivesRequest) -> v1::DeleteArchivesResponse;
    act Restore restore(v1::RestoreArchiveRequest) -> v1::RestoreArchiveResponse;
}

guarded! {
    backups_server::Backups for BackupsService;
    job Create create(v1::CreateBackupRequest) -> Pages<v1::CreateBackupResponse> as CreateStream;
    call List list(v1::ListBackupsRequest) -> v1::ListBackupsResponse;
    job Verify verify(v1::VerifyBackupRequest) -> Pages<v1::VerifyBackupResponse> as VerifyStream;
    act Delete delete(v1::DeleteBackupRequest) -> v1::DeleteBackupResponse;
    act Prune prune(v1::PruneBackupsRequest) -> v1::PruneBackupsResponse;
    job Restore restore(v1::RestoreRequest) -> Pages<v1::RestoreResponse> as RestoreStream;
}

guarded! {
    causation_server::Causation for CausationService;
    call Effects effects(v1::EffectsRequest) -> v1::EffectsResponse;
    call Cause cause(v1::CauseRequest) -> v1::CauseResponse;
    call Chain chain(v1::ChainRequest) -> v1::ChainResponse;
    call Correlated correlated(v1::CorrelatedRequest) -> v1::CorrelatedResponse;
    call Graph graph(v1::GraphRequest) -> v1::GraphResponse;
}

guarded! {
    cluster_server::Cluster for ClusterService;
    act Initialise initialise(v1::InitialiseRequest) -> v1::InitialiseResponse;
    act Activate activate(v1::ActivateRequest) -> v1::ActivateResponse;
    act Join join(v1::JoinRequest) -> v1::JoinResponse;
    act AllocateNodeId allocate_node_id(v1::AllocateNodeIdRequest) -> v1::AllocateNodeIdResponse;
    call Status status(v1::StatusRequest) -> v1::StatusResponse;
    call Discover discover(v1::DiscoverRequest) -> v1::DiscoverResponse;
    call MemoryStats memory_stats(v1::MemoryStatsRequest) -> v1::MemoryStatsResponse;
    call CheckMemory check_memory(v1::CheckMemoryRequest) -> v1::CheckMemoryResponse;
    call Members members(v1::MembersRequest) -> v1::MembersResponse;
    act AddLearner add_learner(v1::AddLearnerRequest) -> v1::MembershipResponse;
    act Promote promote(v1::PromoteRequest) -> v1::MembershipResponse;
    act Remove remove(v1::RemoveRequest) -> v1::MembershipResponse;
    act TransferLeader transfer_leader(v1::TransferLeaderRequest) -> v1::TransferLeaderResponse;
    act RaiseFeatureLevel raise_feature_level(v1::RaiseFeatureLevelRequest) -> v1::RaiseFeatureLevelResponse;
    act Checkpoint checkpoint(v1::CheckpointRequest) -> v1::CheckpointResponse;
    act Fence fence(v1::FenceRequest) -> v1::FenceResponse;
    act Recover recover(v1::RecoverRequest) -> v1::RecoverResponse;
    act SetAside set_aside(v1::SetAsideRequest) -> v1::SetAsideResponse;
    call ListSetAside list_set_aside(v1::ListSetAsideRequest) -> v1::ListSetAsideResponse;
    act DeleteSetAside delete_set_aside(v1::DeleteSetAsideRequest) -> v1::DeleteSetAsideResponse;
    call Holds holds(v1::HoldsRequest) -> v1::HoldsResponse;
    call Holdings holdings(v1::HoldingsRequest) -> v1::HoldingsResponse;
}

guarded! {
    health_server::Health for HealthService;
    call Health health(v1::HealthRequest) -> v1::HealthResponse;
    call ProbeNow probe_now(v1::ProbeNowRequest) -> v1::ProbeNowResponse;
    stream WatchHealth watch_health(v1::WatchHealthRequest) -> Pages<v1::WatchHealthResponse> as WatchHealthStream;
    act ConfigureHealth configure_health(v1::ConfigureHealthRequest) -> v1::ConfigureHealthResponse;
    call CheckNow check_now(v1::CheckNowRequest) -> v1::CheckNowResponse;
    call Consistency consistency(v1::ConsistencyRequest) -> v1::ConsistencyResponse;
    stream WatchStatus watch_status(v1::WatchStatusRequest) -> Pages<v1::WatchStatusResponse> as WatchStatusStream;
}

guarded! {
    links_server::Links for LinksService;
    act Create create(v1::CreateLinkRequest) -> v1::CreateLinkResponse;
    call Get get(v1::GetLinkRequest) -> v1::GetLinkResponse;
    call List list(v1::ListLinksRequest) -> v1::ListLinksResponse;
    act Start start(v1::StartLinkRequest) -> v1::StartLinkResponse;
    act Stop stop(v1::StopLinkRequest) -> v1::StopLinkResponse;
    act Delete delete(v1::DeleteLinkRequest) -> v1::DeleteLinkResponse;
    call Info info(v1::LinkInfoRequest) -> v1::LinkInfoResponse;
}

guarded! {
    keys_server::Keys for KeysService;
    act Encrypt encrypt(v1::EncryptRequest) -> v1::EncryptResponse;
    act RemoveRule remove_rule(v1::RemoveEncryptionRuleRequest) -> v1::RemoveEncryptionRuleResponse;
    call ListRules list_rules(v1::ListEncryptionRulesRequest) -> v1::ListEncryptionRulesResponse;
    call Get get(v1::GetKeyRequest) -> v1::GetKeyResponse;
    call List list(v1::ListKeysRequest) -> v1::ListKeysResponse;
    act Renew renew(v1::RenewKeyRequest) -> v1::RenewKeyResponse;
    call Status status(v1::KeyStatusRequest) -> v1::KeyStatusResponse;
    act ForgetLocation forget_location(v1::ForgetLocationRequest) -> v1::ForgetLocationResponse;
}

guarded! {
    scavenge_server::Scavenge for ScavengeService;
    act Run run(v1::ScavengeRequest) -> v1::ScavengeResponse;
    act SetRetention set_retention(v1::SetRetentionRequest) -> v1::SetRetentionResponse;
    call GetRetention get_retention(v1::GetRetentionRequest) -> v1::GetRetentionResponse;
}

guarded! {
    schemas_server::Schemas for SchemasService;
    act Register register(v1::RegisterSchemaRequest) -> v1::RegisterSchemaResponse;
    act Unregister unregister(v1::UnregisterSchemaRequest) -> v1::UnregisterSchemaResponse;
    act SetEnforcement set_enforcement(v1::SetEnforcementRequest) -> v1::SetEnforcementResponse;
    call Get get(v1::GetSchemaRequest) -> v1::GetSchemaResponse;
    call List list(v1::ListSchemasRequest) -> v1::ListSchemasResponse;
    call GetVersion get_version(v1::GetSchemaVersionRequest) -> v1::GetSchemaVersionResponse;
    call Validate validate(v1::ValidateEventRequest) -> v1::ValidateEventResponse;
    call Upcast upcast(v1::UpcastEventRequest) -> v1::UpcastEventResponse;
}

guarded! {
    security_server::Security for SecurityService;
    call Verify verify(v1::VerifyTokenRequest) -> v1::VerifyTokenResponse;
    call Authorize authorize(v1::AuthorizeRequest) -> v1::AuthorizeResponse;
    act Revoke revoke(v1::RevokeRequest) -> v1::RevokeResponse;
    call ListRevocations list_revocations(v1::ListRevocationsRequest) -> v1::ListRevocationsResponse;
    call CheckRevocation check_revocation(v1::CheckRevocationRequest) -> v1::CheckRevocationResponse;
    act UndoRevocation undo_revocation(v1::UndoRevocationRequest) -> v1::UndoRevocationResponse;
}

guarded! {
    snapshots_server::Snapshots for SnapshotsService;
    call Save save(v1::SaveSnapshotRequest) -> v1::SaveSnapshotResponse;
    call Load load(v1::LoadSnapshotRequest) -> v1::LoadSnapshotResponse;
    call List list(v1::ListSnapshotsRequest) -> v1::ListSnapshotsResponse;
    call Exists exists(v1::ExistsSnapshotRequest) -> v1::ExistsSnapshotResponse;
    act Delete delete(v1::DeleteSnapshotsRequest) -> v1::DeleteSnapshotsResponse;
}

guarded! {
    streams_server::Streams for StreamsService;
    call Append append(v1::AppendRequest) -> v1::AppendResponse;
    duplex AppendBatch append_batch(Streaming<v1::AppendBatchRequest>) -> Pages<v1::AppendBatchResponse> as AppendBatchStream;
    stream Read read(v1::ReadRequest) -> Pages<v1::ReadResponse> as ReadStream;
    stream ReadAll read_all(v1::ReadAllRequest) -> Pages<v1::ReadAllResponse> as ReadAllStream;
    call Count count(v1::CountRequest) -> v1::CountResponse;
    call Any any(v1::AnyRequest) -> v1::AnyResponse;
    call CheckExpression check_expression(v1::CheckExpressionRequest) -> v1::CheckExpressionResponse;
    call GetStream get_stream(v1::GetStreamRequest) -> v1::GetStreamResponse;
    call ListStreams list_streams(v1::ListStreamsRequest) -> v1::ListStreamsResponse;
    call VersionAt version_at(v1::VersionAtRequest) -> v1::VersionAtResponse;
    call HasEvents has_events(v1::HasEventsRequest) -> v1::HasEventsResponse;
    call GetEvent get_event(v1::GetEventRequest) -> v1::GetEventResponse;
    act Delete delete(v1::DeleteRequest) -> v1::DeleteResponse;
    act Tombstone tombstone(v1::TombstoneRequest) -> v1::TombstoneResponse;
    act Truncate truncate(v1::TruncateRequest) -> v1::TruncateResponse;
    act Erase erase(v1::EraseRequest) -> v1::EraseResponse;
    stream Watch watch(v1::WatchRequest) -> Pages<v1::WatchResponse> as WatchStream;
}

guarded! {
    subscriptions_server::Subscriptions for SubscriptionsService;
    act Create create(v1::CreateSubscriptionRequest) -> v1::CreateSubscriptionResponse;
    act Update update(v1::UpdateSubscriptionRequest) -> v1::UpdateSubscriptionResponse;
    call Get get(v1::GetSubscriptionRequest) -> v1::GetSubscriptionResponse;
    call List list(v1::ListSubscriptionsRequest) -> v1::ListSubscriptionsResponse;
    act Delete delete(v1::DeleteSubscriptionRequest) -> v1::DeleteSubscriptionResponse;
    call Exists exists(v1::ExistsSubscriptionRequest) -> v1::ExistsSubscriptionResponse;
    act Reset reset(v1::ResetSubscriptionRequest) -> v1::ResetSubscriptionResponse;
    call Ack ack(v1::AckRequest) -> v1::AckResponse;
    duplex Consume consume(Streaming<v1::ConsumeRequest>) -> Pages<v1::ConsumeResponse> as ConsumeStream;
    stream Follow follow(v1::FollowRequest) -> Pages<v1::FollowResponse> as FollowStream;
    call ListParked list_parked(v1::ListParkedRequest) -> v1::ListParkedResponse;
    act ReplayParked replay_parked(v1::ReplayParkedRequest) -> v1::ReplayParkedResponse;
    act DiscardParked discard_parked(v1::DiscardParkedRequest) -> v1::DiscardParkedResponse;
    call Health health(v1::SubscriptionHealthRequest) -> v1::SubscriptionHealthResponse;
}

guarded! {
    transfer_server::Transfer for TransferService;
    act Import import(v1::ImportRequest) -> v1::ImportResponse;
}
