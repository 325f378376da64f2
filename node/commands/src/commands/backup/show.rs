//! Prints backups and the results of their commands.

use reckon_api::v1;
use serde::Serialize;

use crate::failure::Failure;
use crate::output::{self, Output};

#[derive(Debug, Serialize)]
pub struct Printed<'a> {
    id: &'a str,
    cluster_id: &'a str,
    store_name: &'a str,
    epoch: u64,
    node_id: u64,
    node_name: &'a str,
    seal: u64,
    position: u64,
    events: u64,
    streams: u64,
    log_term: u64,
    log_index: u64,
    created_us: u64,
    last_event_us: u64,
    digest: &'a str,
    bytes: u64,
    files: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    uses_archives: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    increments: Option<PrintedIncrements<'a>>,
}

#[derive(Debug, Serialize)]
struct PrintedIncrements<'a> {
    count: u64,
    bytes: u64,
    last_id: &'a str,
    position: u64,
    last_event_us: u64,
    is_broken: bool,
    gaps: Vec<PrintedGap>,
}

#[derive(Debug, Serialize)]
struct PrintedGap {
    from_position: u64,
    to_position: u64,
    from_us: u64,
    to_us: u64,
}

impl From<&v1::PointGap> for PrintedGap {
    fn from(gap: &v1::PointGap) -> Self {
        let v1::PointGap { from_position, to_position, from_us, to_us } = *gap;
        Self { from_position, to_position, from_us, to_us }
    }
}

impl<'a> From<&'a v1::Backup> for Printed<'a> {
    fn from(backup: &'a v1::Backup) -> Self {
        Self {
            id: &backup.id,
            cluster_id: &backup.cluster_id,
            store_name: &backup.store_name,
            epoch: backup.epoch,
            node_id: backup.node_id,
            node_name: &backup.node_name,
            seal: backup.seal,
            position: backup.position,
            events: backup.events,
            streams: backup.streams,
            log_term: backup.log_term,
            log_index: backup.log_index,
            created_us: backup.created_us,
            last_event_us: backup.last_event_us,
            digest: &backup.digest,
            bytes: backup.bytes,
            files: backup.files,
            uses_archives: backup.uses_archives,
            increments: backup.increments.as_ref().map(|chain| PrintedIncrements {
                count: chain.count,
                bytes: chain.bytes,
                last_id: &chain.last_id,
                position: chain.position,
                last_event_us: chain.last_event_us,
                is_broken: chain.is_broken,
                gaps: chain.gaps.iter().map(PrintedGap::from).collect(),
            }),
        }
    }
}

#[derive(Debug, Serialize)]
struct PrintedCreated<'a> {
    #[serde(flatten)]
    backup: Printed<'a>,
    uploaded_bytes: u64,
    uploaded_files: u64,
}

/// Says that a backup lacks the archived events of its store.
pub fn report_archives(backup: &v1::Backup, output: &mut Output) -> Result<(), Failure> {
    let notice = "a backup contains no archived events; `reckon archive verify` checks them";
    output.notices((backup.uses_archives != Some(false)).then(|| notice.to_owned()))
}

pub fn print_created(created: &v1::CreatedBackup, output: &mut Output) -> Result<(), Failure> {
    let backup = created.backup.clone().unwrap_or_default();
    let v1::CreatedBackup { uploaded_bytes, uploaded_files, .. } = *created;
    report_archives(&backup, output)?;
    if output.is_json() {
        let backup = Printed::from(&backup);
        return output.json(&PrintedCreated { backup, uploaded_bytes, uploaded_files });
    }
    output.line(&format!(
        "{}: all events below position {}, {} bytes in {} files; {uploaded_bytes} bytes were uploaded",
        backup.id, backup.position, backup.bytes, backup.files
    ))
}

#[derive(Debug, Serialize)]
struct PrintedUnreadable<'a> {
    id: &'a str,
    error: &'a str,
}

pub fn print_list(listed: &v1::ListBackupsResponse, output: &mut Output) -> Result<(), Failure> {
    let v1::ListBackupsResponse { cluster_id, successor, .. } = listed;
    if !successor.is_empty() {
        output.notice(&format!("the store {successor} has replaced the store {cluster_id}"))?;
    }
    if output.is_json() {
        for backup in &listed.backups {
            output.json(&Printed::from(backup))?;
        }
        for (id, error) in &listed.unreadable {
            output.json(&PrintedUnreadable { id, error })?;
        }
        return Ok(());
    }
    let rows = listed.backups.iter().map(|backup| {
        vec![
            backup.id.clone(),
            output::time(backup.created_us),
            backup.position.to_string(),
            backup.events.to_string(),
            last_event(backup.last_event_us),
            backup.bytes.to_string(),
            backup.node_name.clone(),
        ]
    });
    let rows: Vec<_> = rows.collect();
    output.table(
        &["ID", "CREATED", "POSITION", "EVENTS", "LAST EVENT", "BYTES", "BY"],
        &["POSITION", "EVENTS", "BYTES"],
        rows,
    )?;
    for backup in &listed.backups {
        let Some(chain) = &backup.increments else { continue };
        let end = if chain.is_broken {
            "; the next one is missing, so later ones cannot be restored"
        } else {
            ""
        };
        output.line(&format!(
            "{} continues with {} increments up to position {}, last event {}{end}",
            backup.id,
            chain.count,
            chain.position,
            last_event(chain.last_event_us)
        ))?;
        for gap in &chain.gaps {
            output.line(&format!(
                "  no point between position {} (last event {}) and position {} (last event {})",
                gap.from_position,
                last_event(gap.from_us),
                gap.to_position,
                last_event(gap.to_us)
            ))?;
        }
    }
    for (id, error) in &listed.unreadable {
        output.line(&format!("{id} cannot be read: {}", output::escape_control(error)))?;
    }
    Ok(())
}

/// Rounds up, so that a restore to this time can include the event.
pub fn last_event(time_us: u64) -> String {
    if time_us == 0 { "-".to_owned() } else { output::time(time_us.saturating_add(999)) }
}

/// The continuous backup in the status of a leader.
#[derive(Debug, Serialize)]
pub struct PrintedContinuous<'a> {
    interval_ms: u64,
    lag_ms: u64,
    seal: u64,
    position: u64,
    oldest_us: u64,
    newest_us: u64,
    makes_backup: bool,
    error: &'a str,
}

impl<'a> From<&'a v1::ContinuousBackupStatus> for PrintedContinuous<'a> {
    fn from(status: &'a v1::ContinuousBackupStatus) -> Self {
        let v1::ContinuousBackupStatus {
            interval_ms,
            lag_ms,
            seal,
            position,
            oldest_us,
            newest_us,
            makes_backup,
            ref error,
        } = *status;
        Self { interval_ms, lag_ms, seal, position, oldest_us, newest_us, makes_backup, error }
    }
}

impl PrintedContinuous<'_> {
    pub fn line(&self) -> String {
        let mut parts = vec![format!("continuous backup: lag {} ms", self.lag_ms)];
        if self.seal > 0 {
            let (position, newest) = (self.position, last_event(self.newest_us));
            parts.push(format!("it has all events below position {position}, last event {newest}"));
        }
        if self.makes_backup {
            parts.push("the leader makes a backup first".to_owned());
        } else if !self.error.is_empty() {
            parts.push(format!("the last attempt failed: {}", output::escape_control(self.error)));
        }
        parts.join("; ")
    }
}

#[derive(Debug, Serialize)]
struct PrintedRemoved<'a> {
    removed: &'a [String],
    #[serde(skip_serializing_if = "Option::is_none")]
    kept: Option<u64>,
    removed_files: u64,
    removed_bytes: u64,
}

pub fn print_removed(
    answer: &v1::PruneBackupsResponse,
    kept: Option<u64>,
    dry_run: bool,
    output: &mut Output,
) -> Result<(), Failure> {
    let v1::PruneBackupsResponse { removed, removed_files, removed_bytes, .. } = answer;
    if output.is_json() {
        return output.json(&PrintedRemoved {
            removed,
            kept,
            removed_files: *removed_files,
            removed_bytes: *removed_bytes,
        });
    }
    for id in removed {
        output.line(id)?;
    }
    let kept = kept.map_or_default(|kept| format!(", {kept} kept"));
    let (removal, rest) = if dry_run {
        ("would be removed", "would not be needed any more")
    } else {
        ("removed", "are not needed any more")
    };
    let count = removed.len();
    output.line(&format!(
        "{count} {removal}{kept}; {removed_files} files with {removed_bytes} bytes {rest}"
    ))
}

#[derive(Debug, Serialize)]
pub struct PrintedRestored<'a> {
    node_id: u64,
    cluster_id: &'a str,
    epoch: u64,
    from_cluster_id: &'a str,
    backup_id: &'a str,
    position: u64,
    last_event_us: u64,
    notices: &'a [String],
}

impl<'a> From<&'a v1::RestoredStore> for PrintedRestored<'a> {
    fn from(restored: &'a v1::RestoredStore) -> Self {
        Self {
            node_id: restored.node_id,
            cluster_id: &restored.cluster_id,
            epoch: restored.epoch,
            from_cluster_id: &restored.from_cluster_id,
            backup_id: &restored.backup_id,
            position: restored.position,
            last_event_us: restored.last_event_us,
            notices: &restored.notices,
        }
    }
}

/// Says that a new store needs the archives of its origin, and what it lacks.
pub fn report_origin(restored: &v1::RestoredStore, output: &mut Output) -> Result<(), Failure> {
    let notice =
        "archived events are not in the backup: the store needs the archive.url of its origin";
    output.notices(restored.uses_archives.then(|| notice.to_owned()))?;
    output.notices(restored.notices.iter().cloned())
}

pub fn print_restored(restored: &v1::RestoredStore, output: &mut Output) -> Result<(), Failure> {
    report_origin(restored, output)?;
    if output.is_json() {
        return output.json(&PrintedRestored::from(restored));
    }
    output.line(&format!(
        "the store {} is restored from backup {}: all events below position {}, the last one from {}",
        restored.cluster_id,
        restored.backup_id,
        restored.position,
        last_event(restored.last_event_us)
    ))
}

pub fn print_plan(plan: v1::PlanRestoreResponse, output: &mut Output) -> Result<(), Failure> {
    #[derive(Serialize)]
    struct PrintedPlan<'a> {
        #[serde(flatten)]
        point: Printed<'a>,
        notices: &'a [String],
    }

    let point = plan.point.unwrap_or_default();
    report_archives(&point, output)?;
    output.notices(plan.notices.iter().cloned())?;
    if output.is_json() {
        return output.json(&PrintedPlan { point: Printed::from(&point), notices: &plan.notices });
    }
    output.line(&format!(
        "{} would be restored: all events below position {}, the last one from {}; {} bytes",
        point.id,
        point.position,
        last_event(point.last_event_us),
        point.bytes
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    #[test]
    fn unreadable_backups_are_listed_below_the_table() {
        let backup = v1::Backup {
            id: "1-2".to_owned(),
            created_us: 1_700_000_000_000_000,
            position: 12,
            events: 9,
            bytes: 4_096,
            node_name: "orders-1".to_owned(),
            ..v1::Backup::default()
        };
        let listed = v1::ListBackupsResponse {
            backups: vec![backup],
            unreadable: [("1-3".to_owned(), "it is damaged".to_owned())].into(),
            ..v1::ListBackupsResponse::default()
        };
        let (mut output, written) = Output::to_memory(Format::Text);
        print_list(&listed, &mut output).unwrap();
        assert_eq!(
            written.text(),
            "ID   CREATED                   POSITION  EVENTS  LAST EVENT  BYTES  BY\n\
             1-2  2023-11-14T22:13:20.000Z        12       9  -            4096  orders-1\n\
             1-3 cannot be read: it is damaged\n"
        );
        let (mut output, written) = Output::to_memory(Format::Json);
        print_list(&listed, &mut output).unwrap();
        let lines: Vec<serde_json::Value> =
            written.text().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!(lines[0]["position"], 12);
        assert_eq!(lines[1]["error"], "it is damaged");
    }

    #[test]
    fn printed_time_includes_the_last_event() {
        assert_eq!(last_event(1_700_000_000_803_124), "2023-11-14T22:13:20.804Z");
        assert_eq!(last_event(1_700_000_000_803_000), "2023-11-14T22:13:20.803Z");
    }

    #[test]
    fn dry_run_reports_no_removal() {
        let pruned = v1::PruneBackupsResponse {
            removed: vec!["1-2".to_owned()],
            kept: 7,
            removed_files: 3,
            removed_bytes: 4_096,
        };
        for (dry_run, expected) in [
            (false, "1 removed, 7 kept; 3 files with 4096 bytes are not needed any more"),
            (
                true,
                "1 would be removed, 7 kept; 3 files with 4096 bytes would not be needed any more",
            ),
        ] {
            let (mut output, written) = Output::to_memory(Format::Text);
            print_removed(&pruned, Some(pruned.kept), dry_run, &mut output).unwrap();
            assert_eq!(written.text(), format!("1-2\n{expected}\n"));
        }
    }
}
