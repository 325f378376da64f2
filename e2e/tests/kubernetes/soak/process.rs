//! Finds the processes of pods on this machine.

use std::{fs, path::PathBuf};

use anyhow::Result;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use rustix::process::{Pid, Signal, kill_process};

/// A running program of Reckon.
pub struct Process<'a> {
    pub pod: &'a Pod,
    pub program: String,
    pid: Pid,
}

impl<'a> Process<'a> {
    /// The programs of Reckon in these pods.
    pub fn list(pods: &'a [Pod]) -> Result<Vec<Self>> {
        let names = fs::read_dir("/proc")?.flatten().map(|entry| entry.file_name());
        let numbered = names.filter_map(|name| Pid::from_raw(name.to_str()?.parse().ok()?));
        Ok(numbered.filter_map(|pid| Self::find(pid, pods)).collect())
    }

    /// Its folder in `/proc`.
    pub fn folder(&self) -> PathBuf {
        folder(self.pid)
    }

    pub fn kill(&self) -> Result<()> {
        Ok(kill_process(self.pid, Signal::KILL)?)
    }

    fn find(pid: Pid, pods: &'a [Pod]) -> Option<Self> {
        let name = fs::read_to_string(folder(pid).join("comm")).ok();
        let program = name.filter(|name| name.starts_with("reckon"))?.trim_end().to_owned();
        let cgroups = fs::read_to_string(folder(pid).join("cgroup")).ok()?;
        let pod = pods.iter().find(|pod| pod.uid().is_some_and(|uid| cgroups.contains(&uid)))?;
        Some(Self { pod, program, pid })
    }
}

fn folder(pid: Pid) -> PathBuf {
    format!("/proc/{}", pid.as_raw_pid()).into()
}
