//! Creates one cgroup for each node. Its kubelet uses this cgroup as the parent of all pod cgroups. Supports cgroups v1
//! and v2.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};

use super::journal::{Change, Journal, remove_cgroup_tree};

const MOUNT: &str = "/sys/fs/cgroup";
const FOLDER: &str = "reckon-e2e";

/// The controllers that a kubelet needs with cgroups v2.
const CONTROLLERS: [&str; 5] = ["cpu", "cpuset", "io", "memory", "pids"];

/// The cgroup of a node, in the form of the kubelet setting `cgroupRoot`.
#[must_use]
pub fn root_of(node: &str) -> String {
    format!("/{FOLDER}/{node}")
}

/// Returns a reason if this machine has no usable cgroups.
#[must_use]
pub fn missing() -> Option<String> {
    match hierarchies() {
        Ok(found) if !found.is_empty() => None,
        _ => Some(format!("there are no cgroups in {MOUNT}")),
    }
}

/// Creates the parent of the cgroups of all nodes.
pub fn make_parent(journal: &Journal) -> Result<()> {
    for hierarchy in hierarchies()? {
        let folder = hierarchy.join(FOLDER);
        if is_version_2() {
            delegate(journal, &hierarchy)?;
        }
        journal.make(&Change::CgroupTree { path: folder.clone() }, || {
            Ok(fs::create_dir_all(&folder)?)
        })?;
        if is_version_2() {
            delegate(journal, &folder)?;
        }
    }
    Ok(())
}

/// Creates the empty cgroup of a node. Removes the cgroups that the pods of a crashed node left: the next kubelet would
/// spend seconds on each of them before it is ready.
pub fn make_empty(node: &str) -> Result<()> {
    for hierarchy in hierarchies()? {
        let folder = hierarchy.join(FOLDER).join(node);
        remove_cgroup_tree(&folder)?;
        fs::create_dir_all(&folder)?;
    }
    Ok(())
}

/// Enables all controllers that a kubelet needs for the children of `folder`.
fn delegate(journal: &Journal, folder: &Path) -> Result<()> {
    let path = folder.join("cgroup.subtree_control");
    let enabled = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    for controller in CONTROLLERS {
        if enabled.split_whitespace().any(|it| it == controller) {
            continue;
        }
        let change = Change::Setting { path: path.clone(), restore: format!("-{controller}") };
        journal.make(&change, || Ok(fs::write(&path, format!("+{controller}"))?))?;
    }
    Ok(())
}

fn is_version_2() -> bool {
    Path::new(MOUNT).join("cgroup.controllers").exists()
}

/// The cgroup hierarchies: one with v2, one for each controller with v1.
fn hierarchies() -> Result<Vec<PathBuf>> {
    if is_version_2() {
        return Ok(vec![PathBuf::from(MOUNT)]);
    }
    let mut found = Vec::new();
    for entry in fs::read_dir(MOUNT).with_context(|| MOUNT.to_owned())? {
        let path = entry?.path();
        // `cpu` and `cpuacct` are often links to the same folder.
        if path.is_dir() && !path.is_symlink() {
            found.push(path);
        }
    }
    if found.is_empty() {
        bail!("there are no cgroups in {MOUNT}");
    }
    Ok(found)
}
