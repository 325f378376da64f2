//! Changes of definitions, and their conversion from the specification.

use std::fmt;

use reckon_api::v1;
use reckon_api::v1::encryption_rule::Streams;
use reckon_api::v1::link_definition::Source;
use reckon_crds::{EncryptionRule, Enforcement, LinkSpec, SchemaSpec, SchemaVersion};

use crate::store::observe::milliseconds;

/// One call that changes a definition. It is safe to repeat.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    Encrypt(v1::EncryptionRule),
    RegisterSchema(v1::RegisterSchemaRequest),
    SetEnforcement(v1::SetEnforcementRequest),
    CreateLink { definition: v1::LinkDefinition, start: bool, accept_incomplete: bool },
    UpdateLink(v1::LinkDefinition),
    StartLink(String),
    StopLink(String),
    DeleteLink(String),
}

impl Change {
    pub fn register(event_type: &str, spec: &SchemaVersion) -> Self {
        let upcasts = spec.upcasts.iter().map(|step| v1::UpcastStep {
            from_version: step.from_version.unsigned_abs(),
            transform: step.transform.clone(),
        });
        let definition = v1::SchemaDefinition {
            description: spec.description.clone(),
            json_schema: spec.json_schema.as_ref().map_or_default(ToString::to_string),
            rules: spec.rules.clone(),
            upcasts: upcasts.collect(),
        };
        Self::RegisterSchema(v1::RegisterSchemaRequest {
            event_type: event_type.to_owned(),
            version: spec.version.unsigned_abs(),
            definition: Some(definition),
            enforcement: v1::Enforcement::Unspecified.into(),
        })
    }

    /// The name of the action in metrics and events.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Encrypt(_) => "Encrypt",
            Self::RegisterSchema(_) => "RegisterSchema",
            Self::SetEnforcement(_) => "SetEnforcement",
            Self::CreateLink { .. } => "CreateLink",
            Self::UpdateLink(_) => "UpdateLink",
            Self::StartLink(_) => "StartLink",
            Self::StopLink(_) => "StopLink",
            Self::DeleteLink(_) => "DeleteLink",
        }
    }
}

/// The text differs for all changes that one specification can cause, so it also identifies them.
impl fmt::Display for Change {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Encrypt(rule) => match &rule.streams {
                Some(Streams::StreamId(stream)) => write!(out, "encrypt stream `{stream}`"),
                Some(Streams::Prefix(prefix)) => write!(out, "encrypt prefix `{prefix}`"),
                None => write!(out, "encrypt streams"),
            },
            Self::RegisterSchema(it) => {
                write!(out, "register version {} of `{}`", it.version, it.event_type)
            }
            Self::SetEnforcement(it) => write!(out, "set the enforcement of `{}`", it.event_type),
            Self::CreateLink { definition, .. } => write!(out, "create link `{}`", definition.name),
            Self::UpdateLink(definition) => write!(out, "update link `{}`", definition.name),
            Self::StartLink(name) => write!(out, "start link `{name}`"),
            Self::StopLink(name) => write!(out, "stop link `{name}`"),
            Self::DeleteLink(name) => write!(out, "delete link `{name}`"),
        }
    }
}

pub fn convert_rule(spec: &EncryptionRule) -> v1::EncryptionRule {
    let prefix = spec.prefix.clone().map(Streams::Prefix);
    v1::EncryptionRule {
        streams: spec.stream.clone().map(Streams::StreamId).or(prefix),
        key: spec.key.clone().unwrap_or_default(),
    }
}

/// The name of a rule's key. Empty: each stream of a prefix has its own key.
pub fn key_of(rule: &v1::EncryptionRule) -> &str {
    match &rule.streams {
        Some(Streams::StreamId(stream)) if rule.key.is_empty() => stream,
        _ => &rule.key,
    }
}

pub fn convert_enforcement(spec: &SchemaSpec) -> v1::Enforcement {
    match spec.enforcement {
        Enforcement::None => v1::Enforcement::None,
        Enforcement::Warn => v1::Enforcement::Warn,
        Enforcement::Reject => v1::Enforcement::Reject,
    }
}

pub fn convert_link(spec: &LinkSpec) -> v1::LinkDefinition {
    let source = match (&spec.stream, &spec.pattern) {
        (Some(stream), _) => Source::StreamId(stream.clone()),
        (None, Some(pattern)) => Source::Pattern(pattern.clone()),
        (None, None) => Source::All(true),
    };
    v1::LinkDefinition {
        name: spec.name.clone(),
        source: Some(source),
        filter: spec.filter.clone(),
        transform: spec.transform.clone(),
        backfill: spec.backfill,
        age_ms_max: spec.max_age.map_or(0, milliseconds),
        events_max: spec.max_events.map_or(0, i64::unsigned_abs),
        skip_failed: spec.skip_failed,
        accept_uncovered: spec.accept_uncovered,
    }
}
