//! Converts backups, their progress and their errors to the messages of the protocol.

use reckon_api::{Reason, v1};
use reckon_backup::{BackupError, Chain, Manifest, Phase};
use reckon_base::limits;
use tonic::Status;

/// Tells clients that a retry cannot help, although it often does for the reason.
const LASTING: (&str, &str) = ("lasting", "true");

pub(super) const fn name_of(phase: Phase) -> &'static str {
    match phase {
        Phase::Preparing => "preparing",
        Phase::Uploading => "uploading",
        Phase::Fetching => "fetching",
        Phase::Verifying => "verifying",
    }
}

pub(super) fn describe_backup(id: String, manifest: &Manifest) -> v1::Backup {
    v1::Backup {
        id,
        cluster_id: manifest.cluster_id.clone(),
        store_name: manifest.store_name.clone(),
        epoch: manifest.epoch,
        node_id: manifest.node_id,
        node_name: manifest.node_name.clone(),
        seal: manifest.seal,
        position: manifest.position,
        events: manifest.events,
        streams: manifest.streams,
        log_term: manifest.last_log.term,
        log_index: manifest.last_log.index,
        created_us: manifest.created_us,
        last_event_us: manifest.last_event_us,
        digest: manifest.digest.clone(),
        bytes: manifest.bytes(),
        files: manifest.objects().count() as u64,
        uses_archives: manifest.uses_archives,
        increments: None,
    }
}

pub(super) fn describe_chain(backup: &v1::Backup, chain: &Chain) -> Option<v1::Increments> {
    let last = chain.increments.last();
    let gaps = chain.gaps(backup.seal, backup.last_event_us).map(|(earlier, later)| v1::PointGap {
        from_position: earlier.map_or(backup.position, |it| it.position),
        to_position: later.position,
        from_us: earlier.map_or(backup.last_event_us, |it| it.last_event_us),
        to_us: later.last_event_us,
    });
    (last.is_some() || chain.is_broken).then(|| v1::Increments {
        count: chain.increments.len() as u64,
        bytes: chain.increments.iter().map(|increment| increment.bytes).sum(),
        last_id: last.map_or(&backup.id, |last| &last.id).clone(),
        position: last.map_or(backup.position, |last| last.position),
        last_event_us: last.map_or(backup.last_event_us, |last| last.last_event_us),
        is_broken: chain.is_broken,
        gaps: gaps.take(limits::LISTED_GAPS_MAX).collect(),
    })
}

/// Converts the error of a job to a status.
pub(super) fn job_error_status(error: &BackupError) -> Status {
    let message = error.to_string();
    match error {
        BackupError::Url(_) => Reason::InvalidArgument.status(message, [("field", "url")]),
        BackupError::SameStore(_) => {
            Reason::InvalidArgument.status(message, [("field", "cluster_id")])
        }
        BackupError::Ambiguous(cluster_ids) => Reason::InvalidArgument.status(
            message,
            [("field", "cluster_id".to_owned()), ("known", cluster_ids.join(","))],
        ),
        BackupError::NotFound(_) => Reason::BackupNotFound.plain(message),
        BackupError::Incomplete { id, .. } => {
            Reason::BackupIncomplete.status(message, [("backup_id", id)])
        }
        BackupError::Damaged { object, .. } => {
            Reason::BackupDamaged.status(message, [("object", object)])
        }
        BackupError::Version { .. } => Reason::BackupFailed.status(message, [LASTING]),
        BackupError::Level { needed, known, .. } => Reason::FeatureLevel
            .status(message, [("needed", needed.to_string()), ("known", known.to_string())]),
        BackupError::Foreign { owner, own, .. } => {
            Reason::BackupForeign.status(message, [("value", owner), ("own", own)])
        }
        BackupError::OtherHistory { .. }
        | BackupError::Tidied { .. }
        | BackupError::Promoted { .. }
        | BackupError::LostErasures { .. } => Reason::BackupForeign.plain(message),
        BackupError::Read(error) => reckon_requests::wire::read_failed(error),
        BackupError::MasterKey(_) => Reason::KeyUnavailable.status(message, [LASTING]),
        BackupError::Busy(_) => Reason::BackupBusy.plain(message),
        BackupError::OwnFile { file } => Reason::Damaged.status(message, [("file", file)]),
        BackupError::NoSpace { needed, available } => Reason::DiskFull
            .status(message, [("minimum", needed.to_string()), ("value", available.to_string())]),
        BackupError::Repository { .. } if error.is_misconfiguration() => {
            Reason::BackupFailed.status(message, [LASTING])
        }
        BackupError::Repository { .. }
        | BackupError::AwaitsBackup
        | BackupError::LockLost
        | BackupError::Empty
        | BackupError::Cancelled
        | BackupError::Start(_) => Reason::BackupFailed.plain(message),
        BackupError::Store(error) if error.retryable() => Reason::BackupFailed.plain(message),
        BackupError::Store(_) => Reason::Internal.plain(message),
    }
}
