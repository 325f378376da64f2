//! The fields of requests that the audit log records. Each one is listed, so that no secret is recorded by accident.

use reckon_api::v1;
use serde_json::{Value, json};
use url::Url;

use super::demand::Demand;

/// A request that is written to the audit log also if it is permitted.
pub trait Audited: Demand {
    fn describe(&self) -> Value;
}

/// A field is recorded as it is, or as the result of the function after its colon.
macro_rules! audited {
    ($($message:ident { $($field:ident $(: $convert:ident)?),* })+) => {$(
        impl Audited for v1::$message {
            fn describe(&self) -> Value {
                object(vec![$((stringify!($field), field!(self.$field $(, $convert)?))),*])
            }
        }
    )+};
}

macro_rules! field {
    ($value:expr) => {
        json!($value)
    };
    ($value:expr, $convert:ident) => {
        $convert($value.as_ref())
    };
}

audited! {
    DeleteRequest {}
    TombstoneRequest {}
    ReleaseRequest {}
    ImportRequest { preserve, allow_plain, accept_incomplete }
    TruncateRequest { before_version }
    DeleteSnapshotsRequest { which: as_text, force }
    ScavengeRequest {
        streams: as_text, before_time_us, before_version, keep_versions, require_snapshot,
        ignore_subscriptions, dry_run, archive
    }
    SetRetentionRequest { retention: as_text }
    DeleteArchivesRequest { before_version }
    RestoreArchiveRequest { stream_id, key, target_stream_id }

    RegisterSchemaRequest { event_type, version, enforcement }
    UnregisterSchemaRequest { event_type }
    SetEnforcementRequest { event_type, enforcement }

    CreateSubscriptionRequest { definition: without_sink_secrets, accept_incomplete }
    UpdateSubscriptionRequest { definition: without_sink_secrets }
    DeleteSubscriptionRequest { subscription: as_text }
    ResetSubscriptionRequest { subscription: as_text, to, accept_incomplete }
    ReplayParkedRequest { subscription: as_text }
    DiscardParkedRequest { subscription: as_text, all }

    CreateLinkRequest { definition: without_expressions, start, accept_incomplete }
    UpdateLinkRequest { definition: without_expressions }
    SkipLinkEventRequest { name, position }
    StartLinkRequest { name }
    StopLinkRequest { name }
    DeleteLinkRequest { name, delete_stream }

    InitialiseRequest { cluster_id, volume_id }
    ActivateRequest { cluster_id }
    JoinRequest { cluster_id, volume_id }
    AllocateNodeIdRequest { volume_id }
    AddLearnerRequest { node_id, name, peer_address, read_replica }
    PromoteRequest { node_id }
    RemoveRequest { node_id }
    TransferLeaderRequest { to_node_id }
    RaiseFeatureLevelRequest {}
    CheckpointRequest {}
    SetLogLevelRequest { level }
    FenceRequest { volume_id, reason }
    RecoverRequest { volume_id, last_log_term, last_log_index }
    ReadFencedRequest { volume_id, from_position }
    SetAsideRequest { volume_id }
    DeleteSetAsideRequest { volume_id, name }
    ConfigureHealthRequest {
        probe_interval_ms, probe_timeout_ms, probe_failures, probe_type, consistency_interval_ms,
        memory_interval_ms, memory_elevated_percent, memory_critical_percent
    }

    EncryptRequest { rule: as_text }
    RemoveEncryptionRuleRequest { rule: as_text }
    RenewKeyRequest { key }
    EraseRequest { target: as_text, accept_uncovered }
    ForgetLocationRequest { url: without_credentials }

    CreateBackupRequest { url: without_credentials }
    VerifyBackupRequest { url: without_credentials, backup_id }
    DeleteBackupRequest { url: without_credentials, backup_id }
    PruneBackupsRequest { url: without_credentials, keep_last, keep_within_ms, dry_run, window_ms }
    TidyBackupsRequest { url: without_credentials, cluster_id, dry_run, discard_lost_events }
    TakeOverRequest { url: without_credentials }
    RestoreRequest { url: without_credentials, from_cluster_id, point: as_text, accept_incomplete }
    FollowBackupsRequest { url: without_credentials, from_cluster_id }
    PromoteStandbyRequest { approve_loss, is_only_founder }

    RevokeRequest { target: without_token, reason }
    UndoRevocationRequest { target: without_token }
}

fn object(fields: Vec<(&str, Value)>) -> Value {
    fields.into_iter().filter(|(_, value)| !value.is_null()).collect()
}

fn as_text(value: Option<&impl std::fmt::Debug>) -> Value {
    value.map(|value| format!("{value:?}")).into()
}

fn without_credentials(url: &str) -> Value {
    let Ok(url) = Url::parse(url) else { return Value::Null };
    // `user:password@host` parses as a scheme and a path.
    let path = if url.cannot_be_a_base() { "" } else { url.path() };
    format!("{}://{}{path}", url.scheme(), url.host_str().unwrap_or_default()).into()
}

/// The filter and the transform of a link can contain values of events.
fn without_expressions(definition: Option<&v1::LinkDefinition>) -> Value {
    let Some(definition) = definition else { return Value::Null };
    let source = as_text(definition.source.as_ref());
    json!({
        "name": definition.name,
        "source": source,
        "skip_failed": definition.skip_failed,
        "accept_uncovered": definition.accept_uncovered,
    })
}

/// The headers of a sink, and the path of its URL, often contain a secret.
fn without_sink_secrets(definition: Option<&v1::SubscriptionDefinition>) -> Value {
    let Some(definition) = definition else { return Value::Null };
    let sink = definition.sink.as_ref().and_then(|sink| Url::parse(&sink.url).ok());
    let selector = definition.selector.as_ref().and_then(|selector| selector.kind.as_ref());
    let host = sink.as_ref().and_then(Url::host_str);
    object(vec![("selector", selector.map(without_values).into()), ("sink_host", host.into())])
}

/// Conditions, fields and tags contain values of events.
fn without_values(selector: &v1::selector::Kind) -> String {
    use v1::event_pattern::Kind::Fields;
    use v1::selector::Kind;
    match selector {
        Kind::EventPattern(v1::EventPattern { kind: Some(Fields(_)) }) => "Fields".to_owned(),
        Kind::EventPayload(_) => "EventPayload".to_owned(),
        Kind::Tags(_) => "Tags".to_owned(),
        names => format!("{names:?}"),
    }
}

/// A caller may send a whole token by mistake. Unlike a token, an id has no dot, and an issuer has a colon
/// or is shorter than a signature.
fn without_token(target: Option<&v1::RevocationTarget>) -> Value {
    use v1::revocation_target::Kind;
    const SIGNATURE_CHARS_MIN: usize = 43;
    match target.and_then(|target| target.kind.as_ref()) {
        Some(Kind::TokenId(id)) if !id.contains('.') => json!({"token_id": id}),
        Some(Kind::Issuer(issuer))
            if issuer.contains(':') || issuer.len() < SIGNATURE_CHARS_MIN =>
        {
            json!({"issuer": issuer})
        }
        Some(Kind::IssuedBeforeUs(time_us)) => json!({"issued_before_us": time_us}),
        _ => Value::Null,
    }
}
