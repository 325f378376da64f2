//! The guardian: a process that removes the cluster if its owner ends without removing it, for example after a panic or
//! a signal.

use std::{
    io::{ErrorKind, Read, Write},
    os::unix::process::CommandExt,
    process::{Child, ChildStdin, Stdio},
};

use anyhow::{Context, Result};

use super::{machine, roles};
use crate::{cache::Cache, progress::Progress};

/// The byte that the owner sends if the cluster is to keep running or is already removed.
const DISMISSAL: u8 = b'.';

/// The owner's end of the pipe to the guardian. The kernel closes the pipe when the owner ends.
#[derive(Debug)]
pub struct Guardian {
    pipe: ChildStdin,
    child: Child,
}

impl Guardian {
    /// Starts the guardian in a process group of its own, so that Ctrl-C does not reach it.
    pub fn start() -> Result<Self> {
        let mut child = roles::guardian()?
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .process_group(0)
            .spawn()
            .context("cannot start the guardian")?;
        let pipe = child.stdin.take().expect("standard input is piped");
        Ok(Self { pipe, child })
    }

    /// Ends the guardian. It does not remove the cluster.
    pub fn dismiss(mut self) {
        drop(self.pipe.write_all(&[DISMISSAL]));
        drop(self.pipe);
        drop(self.child.wait());
    }
}

/// Runs the guardian: waits until the owner dismisses it or ends, and removes the cluster if the owner has ended.
pub fn run() -> Result<()> {
    let mut message = [0];
    let dismissed = loop {
        match std::io::stdin().read(&mut message) {
            Ok(read) => break read == 1 && message[0] == DISMISSAL,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(_) => break false,
        }
    };
    if dismissed {
        return Ok(());
    }
    let progress = Progress::start();
    let cache = Cache::locate()?;
    let _lock = cache.lock(|| ())?;
    progress.print("the owner of the cluster has ended: removing the cluster");
    machine::remove_all(&cache)
}
