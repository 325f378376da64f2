//! The processes of a cluster, or of a store on loopback, on this machine. Each has a mark in its environment, which its child processes inherit.
//! The mark identifies all processes of the cluster. A list of process ids could be outdated or incomplete.

use std::{
    ffi::OsStr,
    fs::{self, File},
    os::{
        fd::OwnedFd,
        unix::{ffi::OsStrExt, process::CommandExt},
    },
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal},
};

/// The environment variable with the mark: `<folder of the cluster>#<name>`.
const MARK: &str = "RECKON_E2E_PROCESS";

/// Limit for the end of a killed process. A node ends when all its pods have ended, which usually takes less than a
/// second.
const EXIT_LIMIT: Duration = Duration::from_secs(20);

/// The processes of the cluster in one folder.
#[derive(Clone, Debug)]
pub struct Processes {
    folder: PathBuf,
}

impl Processes {
    /// The processes of the cluster in `folder`.
    #[must_use]
    pub fn of(folder: &Path) -> Self {
        Self { folder: folder.to_owned() }
    }

    /// Starts `command` as `name`. Its output goes to a log file. Ctrl-C in the terminal does not reach it.
    pub fn spawn(&self, name: &str, command: &mut Command) -> Result<()> {
        let log = self.log(name);
        fs::create_dir_all(log.parent().expect("the log file has a parent folder"))?;
        let output = File::options().create(true).append(true).open(&log)?;
        command
            .env(MARK, OsStr::from_bytes(&self.mark(name)))
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output)
            .process_group(0)
            .spawn()
            .with_context(|| format!("cannot start {name}"))?;
        Ok(())
    }

    /// The file with the output of `name`.
    #[must_use]
    pub fn log(&self, name: &str) -> PathBuf {
        self.folder.join("log").join(format!("{name}.log"))
    }

    /// Whether a process of `name` is running.
    #[must_use]
    pub fn alive(&self, name: &str) -> bool {
        !find_marked(&self.mark(name), true).is_empty()
    }

    /// The process of `name` that is PID 1 in its namespace, with its PID on this machine.
    pub fn init_of(&self, name: &str) -> Result<Pid> {
        let is_init = |pid: &Pid| {
            let status = fs::read_to_string(format!("/proc/{}/status", pid.as_raw_pid()));
            status.is_ok_and(|status| {
                status
                    .lines()
                    .find_map(|line| line.strip_prefix("NSpid:"))
                    .is_some_and(|pids| pids.split_whitespace().nth(1) == Some("1"))
            })
        };
        let Some(pid) = find_marked(&self.mark(name), true).into_iter().find(is_init) else {
            bail!("{name} is not running");
        };
        Ok(pid)
    }

    /// Kills `name` and waits until all processes in its namespaces have ended.
    pub fn kill(&self, name: &str) -> Result<()> {
        kill_marked(&self.mark(name), true)
    }

    /// Kills every process of the cluster.
    pub fn kill_all(&self) -> Result<()> {
        kill_marked(&self.mark(""), false)
    }

    fn mark(&self, name: &str) -> Vec<u8> {
        let mut mark = self.folder.as_os_str().as_bytes().to_vec();
        mark.push(b'#');
        mark.extend_from_slice(name.as_bytes());
        mark
    }
}

/// The processes whose mark equals `mark` if `exact`, or else starts with it. Processes that have ended but are not yet
/// reaped have no environment, and are not included.
fn find_marked(mark: &[u8], exact: bool) -> Vec<Pid> {
    let Ok(entries) = fs::read_dir("/proc") else { return Vec::new() };
    entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .filter_map(Pid::from_raw)
        .filter(|pid| has_mark(*pid, mark, exact))
        .collect()
}

fn has_mark(pid: Pid, mark: &[u8], exact: bool) -> bool {
    let Ok(environment) = fs::read(format!("/proc/{}/environ", pid.as_raw_pid())) else {
        return false;
    };
    environment.split(|byte| *byte == 0).any(|variable| {
        variable
            .strip_prefix(MARK.as_bytes())
            .and_then(|rest| rest.strip_prefix(b"="))
            .is_some_and(|value| if exact { value == mark } else { value.starts_with(mark) })
    })
}

fn kill_marked(mark: &[u8], exact: bool) -> Result<()> {
    let begun = Instant::now();
    loop {
        // A process can start another one while it is killed, so search again until none is left.
        let dying: Vec<(Pid, OwnedFd)> = find_marked(mark, exact)
            .into_iter()
            .filter_map(|pid| {
                let handle = pidfd_open(pid, PidfdFlags::empty()).ok()?;
                // The kernel may have reused the PID before the handle was opened, so check the mark again.
                has_mark(pid, mark, exact).then_some((pid, handle))
            })
            .collect();
        if dying.is_empty() {
            return Ok(());
        }
        for (_, handle) in &dying {
            // This fails only if the process has already ended.
            let _ended = pidfd_send_signal(handle, Signal::KILL);
        }
        for (pid, handle) in &dying {
            let left = EXIT_LIMIT.saturating_sub(begun.elapsed());
            let left = Timespec::try_from(left).expect("seconds fit");
            let mut events = [PollFd::new(handle, PollFlags::IN)];
            if poll(&mut events, Some(&left)).unwrap_or(0) == 0 {
                let read = |file: &str| fs::read_to_string(format!("/proc/{pid}/{file}"));
                bail!(
                    "the killed process {pid} ({}) has not ended after {} s; it waits in {}",
                    read("comm").unwrap_or_default().trim(),
                    EXIT_LIMIT.as_secs(),
                    read("wchan").unwrap_or_default()
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kill_ends_a_process_and_its_children() {
        let folder = tempfile::tempdir().unwrap();
        let processes = Processes::of(folder.path());
        processes.spawn("one", Command::new("sh").args(["-c", "sleep 600 & wait"])).unwrap();
        processes.spawn("other", Command::new("sleep").arg("600")).unwrap();
        while find_marked(&processes.mark("one"), true).len() < 2 {
            std::thread::yield_now();
        }
        processes.kill("one").unwrap();
        assert!(!processes.alive("one"));
        assert!(processes.alive("other"));
        processes.kill_all().unwrap();
        assert!(!processes.alive("other"));
    }
}
