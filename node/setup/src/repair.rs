//! A damaged data folder: the remedy that the refusal names, and `reckon-node repair`.

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use futures::executor::block_on;
use reckon_base::environment::Environment;
use reckon_base::limits;
use reckon_engine::storage::{self, ASIDE_FOLDER, Fence, LOG_FOLDER, Store};
use reckon_log::files::Directory;
use reckon_log::salvage::Salvage;
use reckon_log::{LogStore, OpenError, Options};
use reckon_member::node;
use reckon_raft::member::StartError;
use reckon_raft::snapshot;
use rustix::fs::{CWD, RenameFlags, renameat_with};

const RESTORE: &str = "run `reckon restore` on an empty node";

/// Adds the remedy to an error that reports a damaged data folder of the member `name`.
pub fn with_remedy(error: anyhow::Error, folder: &Path, name: &str) -> anyhow::Error {
    let (damage, without_others) = match (error.downcast_ref(), error.downcast_ref()) {
        (Some(node::OpenError::Member(StartError::Log(log @ OpenError::Foreign))), _) => (
            log.to_string(),
            format!("put back the store.redb and the log that belong together, or {RESTORE}"),
        ),
        (Some(node::OpenError::Member(StartError::Log(log))), _) if log.is_damage() => (
            log.to_string(),
            format!(
                "run `reckon-node repair --data-dir {}`, which gives up the events behind the damage",
                folder.display()
            ),
        ),
        (Some(it @ node::OpenError::Gap(_)), _) => (it.to_string(), RESTORE.to_owned()),
        (_, Some(storage::OpenError::Catalogue(it))) if it.is_damage() => {
            (it.to_string(), RESTORE.to_owned())
        }
        _ => return error,
    };
    anyhow::anyhow!(
        "{damage}. If the data folder is an incomplete copy, copy it again. If the other voters have a quorum, start \
         this node with an empty data folder and run `reckon members replace {name}`; on Kubernetes, delete its claim \
         and its pod instead. Otherwise {without_others}"
    )
}

/// Whether an error reports that store.redb is damaged or does not fit the log. Without it, a member has no identity.
pub fn has_lost_catalogue(error: &anyhow::Error) -> bool {
    use node::OpenError::{Gap, Member};
    matches!(error.downcast_ref(), Some(Gap(_) | Member(StartError::Log(OpenError::Foreign))))
        || matches!(error.downcast_ref(), Some(storage::OpenError::Catalogue(it)) if it.is_damage())
}

/// Replaces a damaged log by its usable entries, and fences the member. Returns the report for the user.
pub fn repair_log(folder: &Path) -> anyhow::Result<String> {
    // Opening would turn any folder into a data folder.
    ensure!(
        folder.join(storage::CATALOGUE_FILE).exists(),
        "--data-dir is {}, must be a folder with {}",
        folder.display(),
        storage::CATALOGUE_FILE
    );
    let store = Store::open_folder(folder, &storage::Options::default(), uuid::Uuid::new_v4)
        .map_err(|error| with_remedy(error.into(), folder, "NAME"))?;
    let identity = store.identity().context("the data folder belongs to no member")?;
    let log_folder = folder.join(LOG_FOLDER);
    let disk = Arc::new(Directory::open(&log_folder)?);
    let options = Options {
        file_bytes: limits::LOG_FILE_BYTES_MIN,
        owner: Some(store.volume_id().as_u128()),
        ..Options::default()
    };
    let existing = Options { must_exist: true, ..options.clone() };
    let damage = match LogStore::open_driven(disk.clone(), existing) {
        Ok((log, _driver)) => {
            node::check_continuity(&store, &log)
                .map_err(|error| with_remedy(error.into(), folder, "NAME"))?;
            return Ok("The log is intact, and needs no repair.".to_owned());
        }
        // With the catalogue of another volume, the next start would remove the sealed files of this one.
        Err(error @ OpenError::Foreign) => bail!(
            "{error}. Nothing was changed. If you are sure that store.redb belongs to this volume, move {} away and \
             repeat this command",
            log_folder.display()
        ),
        Err(error) if error.is_damage() => error,
        Err(error) => return Err(error.into()),
    };
    let place = log_folder.symlink_metadata()?;
    ensure!(
        place.is_dir() && place.dev() == folder.metadata()?.dev(),
        "{} is a link or a mount: copy the log into the data folder for the repair, and back afterwards",
        log_folder.display()
    );
    let checkpoint = store.checkpoint().map(|it| snapshot::log_id(it.applied));
    let salvage = Salvage::after(&damage, &*disk, checkpoint)?;
    let Some(last) = salvage.last_log_id() else {
        bail!("the data folder has neither a checkpoint nor the start of its log: {RESTORE}");
    };
    let highest = salvage.highest_index().max(last.index);

    let at_us = (Environment::system().clock)();
    let nonce = format!("damaged-log-{at_us}");
    let aside = folder.join(ASIDE_FOLDER).join(&nonce);
    let log = LogStore::open(Arc::new(Directory::open(&aside)?), options)?;
    block_on(salvage.write(log, identity.node_id)).context("the new log cannot be written")?;
    // The fence comes first, so that Raft never runs with the shorter log, also after a crash.
    let older_copy = store.member_fence().is_some_and(|known| known.older_copy);
    let reason = format!("its log was repaired, and may lack entries ({damage})");
    store.fence_member(Fence { nonce, reason, at_us, older_copy })?;
    renameat_with(CWD, &aside, CWD, &log_folder, RenameFlags::EXCHANGE).with_context(|| {
        format!("{} and {} cannot be exchanged", aside.display(), log_folder.display())
    })?;
    for changed in [&folder.join(ASIDE_FOLDER), folder] {
        File::open(changed)?.sync_all()?;
    }
    Ok(format!(
        "The log now ends at index {}. The damaged log has readable entries up to index {highest}, and is in {}.\n\
         The member is fenced. Start the node. If the other voters have a quorum, replace the member:\n  \
         reckon aside set -e ADDRESS    # then start the node again\n  \
         reckon members replace id={}\n\
         Otherwise see which events it has, and continue the store with it:\n  \
         reckon recover -e ADDRESS",
        last.index,
        aside.display(),
        identity.node_id
    ))
}
