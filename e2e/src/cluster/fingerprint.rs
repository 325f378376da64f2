//! Records the state of the machine that a cluster could change. The difference between two records, from before and
//! after a cluster, shows what the cluster left behind.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

use anyhow::Result;

use crate::command::run;

/// Kernel settings that change without a cluster.
const VOLATILE_SETTINGS: [&str; 11] = [
    "fs/aio-nr",
    "fs/dentry-state",
    "fs/file-nr",
    "fs/inode-nr",
    "fs/inode-state",
    "fs/quota",
    "kernel/ns_last_pid",
    "kernel/pty/nr",
    "kernel/random",
    // The kernel generates it when any program first uses TCP Fast Open.
    "net/ipv4/tcp_fastopen_key",
    "net/netfilter/nf_conntrack_count",
];

/// The default folders of Kubernetes and its components.
const DEFAULT_FOLDERS: [&str; 13] = [
    "/etc/cni",
    "/etc/containerd",
    "/etc/kubernetes",
    "/opt/cni",
    "/opt/containerd",
    "/run/containerd",
    "/run/netns",
    "/tmp/hostpath_pv",
    "/usr/libexec/kubernetes",
    "/var/lib/cni",
    "/var/lib/containerd",
    "/var/lib/kubelet",
    "/var/log/pods",
];

/// The state of a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fingerprint {
    parts: BTreeMap<&'static str, BTreeSet<String>>,
    settings: BTreeMap<String, String>,
}

impl Fingerprint {
    /// Records the current state of the machine. Processes that run programs from `cache` count as processes of the
    /// cluster.
    pub fn take(cache: &Path) -> Result<Self> {
        let lines = |text: String| -> BTreeSet<String> {
            text.lines()
                .map(|line| line.trim().to_owned())
                .filter(|line| !line.is_empty())
                .collect()
        };
        let parts = BTreeMap::from([
            ("links", lines(run("ip", &["-oneline", "-brief", "link", "show"])?)),
            ("addresses", lines(run("ip", &["-oneline", "-brief", "address", "show"])?)),
            ("routes", lines(run("ip", &["route", "show", "table", "all"])?)),
            ("IPv6 routes", lines(run("ip", &["-6", "route", "show", "table", "all"])?)),
            ("routing rules", lines(run("ip", &["rule", "show"])?)),
            ("network namespaces", lines(run("ip", &["netns", "list"])?)),
            ("packet filter tables", lines(run("nft", &["list", "tables"])?)),
            ("mounts", mounts()?),
            ("cgroups", cgroups()?),
            ("processes", processes(cache)?),
            ("default folders", existing_default_folders()),
        ]);
        let mut settings = BTreeMap::new();
        for area in ["fs", "kernel", "net", "user", "vm"] {
            read_settings(&Path::new("/proc/sys").join(area), area, &mut settings);
        }
        Ok(Self { parts, settings })
    }

    /// Compares this state with a `later` one and returns one line for each difference.
    #[must_use]
    pub fn differences(&self, later: &Self) -> Vec<String> {
        let mut differences = Vec::new();
        for (name, before) in &self.parts {
            let after = &later.parts[name];
            differences.extend(after.difference(before).map(|it| format!("{name}: new: {it}")));
            differences.extend(before.difference(after).map(|it| format!("{name}: gone: {it}")));
        }
        for (name, before) in &self.settings {
            // Ignore new settings: the kernel adds them when it loads a module, and unloading a module is not safe.
            if let Some(after) = later.settings.get(name).filter(|after| *after != before) {
                differences.push(format!("setting {name}: {before:?} became {after:?}"));
            }
        }
        differences
    }
}

/// The mount point, type and source of each mount. Mount ids are left out, because unrelated mounts change them.
fn mounts() -> Result<BTreeSet<String>> {
    let text = fs::read_to_string("/proc/self/mountinfo")?;
    Ok(text
        .lines()
        .filter_map(|line| {
            let (own, source) = line.split_once(" - ")?;
            let mount_point = own.split(' ').nth(4)?;
            Some(format!(
                "{mount_point} {}",
                source.split(' ').take(2).collect::<Vec<_>>().join(" ")
            ))
        })
        .collect())
}

/// The cgroups of the top level, and all cgroups of this project and of kubelets. Other cgroups come and go with the
/// services of the machine.
fn cgroups() -> Result<BTreeSet<String>> {
    let found = run("find", &["/sys/fs/cgroup", "-type", "d"])?;
    let root = Path::new("/sys/fs/cgroup").components().count();
    Ok(found
        .lines()
        .filter(|line| {
            let depth = Path::new(line).components().count() - root;
            depth <= 1 || line.contains("reckon") || line.contains("kubepods")
        })
        .map(str::to_owned)
        .collect())
}

/// The command lines of processes that run programs of the cluster, have its mark in their environment, or run in other
/// namespaces than this process. Process ids are left out.
fn processes(cache: &Path) -> Result<BTreeSet<String>> {
    let own = namespaces("self");
    let cache = cache.display().to_string();
    let mut found = BTreeSet::new();
    for entry in fs::read_dir("/proc")? {
        let name = entry?.file_name();
        let Some(pid) = name.to_str().filter(|it| it.bytes().all(|byte| byte.is_ascii_digit()))
        else {
            continue;
        };
        let command = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        if command.is_empty() {
            continue; // a kernel thread, or a process that has ended
        }
        let command = String::from_utf8_lossy(&command).replace('\0', " ");
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        let marked = String::from_utf8_lossy(&environment).contains("RECKON_E2E_PROCESS=");
        let elsewhere = namespaces(pid);
        if marked || command.contains(&cache) || (!elsewhere.is_empty() && elsewhere != own) {
            found.insert(command);
        }
    }
    Ok(found)
}

fn namespaces(pid: &str) -> Vec<String> {
    ["net", "mnt", "pid"]
        .iter()
        .filter_map(|kind| fs::read_link(format!("/proc/{pid}/ns/{kind}")).ok())
        .map(|link| link.display().to_string())
        .collect()
}

fn existing_default_folders() -> BTreeSet<String> {
    DEFAULT_FOLDERS.iter().filter(|it| Path::new(it).exists()).map(ToString::to_string).collect()
}

fn read_settings(folder: &Path, name: &str, settings: &mut BTreeMap<String, String>) {
    let Ok(entries) = fs::read_dir(folder) else { return };
    for entry in entries.flatten() {
        let name = format!("{name}/{}", entry.file_name().to_string_lossy());
        if VOLATILE_SETTINGS.contains(&name.as_str()) {
            continue;
        }
        if entry.path().is_dir() {
            read_settings(&entry.path(), &name, settings);
        } else if let Ok(value) = fs::read_to_string(entry.path()) {
            settings.insert(name, value.trim().to_owned());
        }
    }
}
