//! How strict a store is, and the phases in which a plain store becomes strict without a failed call.

use reckon_crds::{
    AccessMode, EventStoreSpec, MemberTls, PlainText, SecurityStatus, UnspecifiedSecurity,
};
use serde::{Deserialize, Serialize};

use super::limits::FEATURE_LEVEL_OF_TLS;

/// The settings that a store keeps while its specification does not name them. They are recorded in the files of the
/// nodes, in the status and on the volume claims, so that no lost object opens a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    pub members: MemberTls,
    pub plain_text: PlainText,
    pub mode: AccessMode,
}

/// How much of a store exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Nothing.
    New,
    /// Only volumes of an earlier store of this name.
    Volumes,
    /// Pods or their `StatefulSet`, but no cluster id.
    Forming,
    /// The store has a cluster id.
    Formed,
}

/// What the pods report about the current files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loading {
    /// A node reads no security files.
    Unsupported,
    /// A pod is missing, does not answer, or has other files.
    Incomplete,
    /// All pods have loaded them.
    Complete,
}

impl Settings {
    /// Accepts every call that a store without security accepts.
    pub const OPEN: Self = Self {
        members: MemberTls::Accept,
        plain_text: PlainText::Allowed,
        mode: AccessMode::Optional,
    };

    /// Requires TLS and credentials.
    pub const STRICT: Self = Self {
        members: MemberTls::Required,
        plain_text: PlainText::Refused,
        mode: AccessMode::Required,
    };

    /// The settings in a status.
    pub fn of_status(status: &SecurityStatus) -> Self {
        Self { members: status.members, plain_text: status.plain_text, mode: status.mode }
    }

    /// The settings of a store that has none recorded.
    pub fn initial(spec: &EventStoreSpec, stage: Stage, secure_new_stores: bool) -> Self {
        let without_phases = Self { members: MemberTls::Required, ..Self::OPEN };
        match stage {
            Stage::New if secure_new_stores => Self::STRICT,
            Stage::New => without_phases,
            Stage::Volumes if !without_phases.with_spec(spec).accepts_old_clients() => {
                without_phases
            }
            Stage::Volumes | Stage::Forming | Stage::Formed => Self::OPEN,
        }
    }

    /// The settings after at most one phase.
    pub fn advance(
        self,
        spec: &EventStoreSpec,
        stage: Stage,
        loading: Loading,
        level: u32,
    ) -> Self {
        let next = match (self.members, loading) {
            // A new store with an old version is plain. Its upgrade needs all phases.
            (_, Loading::Unsupported) if stage != Stage::Formed => Self::OPEN,
            (MemberTls::Accept, Loading::Complete) if level >= FEATURE_LEVEL_OF_TLS => {
                Self { members: MemberTls::Dial, ..self }
            }
            (MemberTls::Dial, Loading::Complete) => Self { members: MemberTls::Required, ..self },
            _ => self,
        };
        next.with_spec(spec)
    }

    /// The settings after the removal of a field from the specification. A removal never opens a store.
    pub fn revert_to(self, earlier: UnspecifiedSecurity) -> Self {
        let plain_text = self.plain_text.max(earlier.plain_text);
        Self { plain_text, mode: self.mode.max(earlier.mode), ..self }
    }

    /// Remembers each setting while the specification does not name it.
    pub fn unspecified(
        self,
        spec: &EventStoreSpec,
        earlier: UnspecifiedSecurity,
    ) -> UnspecifiedSecurity {
        UnspecifiedSecurity {
            plain_text: spec.tls.plain_text.map_or(self.plain_text, |_| earlier.plain_text),
            mode: spec.access.mode.map_or(self.mode, |_| earlier.mode),
        }
    }

    /// Whether clients without TLS and credentials are served.
    pub fn accepts_old_clients(self) -> bool {
        self.plain_text == PlainText::Allowed && self.mode != AccessMode::Required
    }

    /// Members forward calls to the client port. So it stays open until all members connect with TLS.
    fn with_spec(self, spec: &EventStoreSpec) -> Self {
        let plain_text = spec.tls.plain_text.unwrap_or(self.plain_text);
        match (self.members, spec.access.mode.unwrap_or(self.mode)) {
            (MemberTls::Required, mode) => Self { plain_text, mode, ..self },
            (members, AccessMode::Required) => Self { members, ..Self::OPEN },
            (members, mode) => Self { members, mode, ..Self::OPEN },
        }
    }
}
