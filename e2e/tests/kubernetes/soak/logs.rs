//! Reads the logs of all containers from the disks of the nodes. Unlike `kubectl logs`, that also gets the last lines
//! of a deleted pod, and those of a disconnected node.

use std::{
    collections::{HashMap, HashSet, hash_map::Entry},
    fs::{self, File},
    io::{BufRead, BufReader},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use reckon_e2e::cluster::{Cluster, Node};

use super::observer::Finding;

/// The level of an error as text and as JSON, and the message of a panic.
const MARKS: [&str; 3] = [" ERROR ", r#""level":"ERROR""#, "panicked"];

pub struct Logs {
    /// Each has a folder `NAMESPACE_POD_UID/CONTAINER` for each container.
    folders: Vec<PathBuf>,
    /// By inode: the kubelet renames a full file. An open file stays readable after its deletion.
    files: HashMap<u64, LogFile>,
}

struct LogFile {
    /// The name of the pod's folder.
    pod: String,
    reader: BufReader<File>,
    /// The beginning of a line that is still being written.
    line: Vec<u8>,
    lines: usize,
    errors: Vec<Finding>,
}

impl Logs {
    pub fn new(cluster: &Cluster) -> Self {
        let folders = cluster.nodes().iter().map(Node::logs_of_pods).collect();
        Self { folders, files: HashMap::new() }
    }

    /// Reads the lines that are new since the last call.
    pub fn read(&mut self) -> Result<()> {
        for pod in self.folders.iter().flat_map(|folder| list(folder)) {
            let paths = list(&pod).into_iter().flat_map(|container| list(&container));
            let uncompressed = paths.filter(|path| path.extension().is_some_and(|it| it == "log"));
            for file in uncompressed.filter_map(|path| File::open(path).ok()) {
                if let Entry::Vacant(new) = self.files.entry(file.metadata()?.ino()) {
                    new.insert(LogFile {
                        pod: pod.file_name().unwrap_or_default().display().to_string(),
                        reader: BufReader::new(file),
                        line: Vec::new(),
                        lines: 0,
                        errors: Vec::new(),
                    });
                }
            }
        }
        self.files.values_mut().try_for_each(LogFile::read)
    }

    pub fn lines(&self) -> usize {
        self.files.values().map(|file| file.lines).sum()
    }

    /// The errors of all pods except those with these UIDs.
    pub fn errors(&self, except: &HashSet<String>) -> impl Iterator<Item = &Finding> {
        let counts = |file: &&LogFile| !except.iter().any(|uid| file.pod.ends_with(uid));
        self.files.values().filter(counts).flat_map(|file| &file.errors)
    }
}

impl LogFile {
    fn read(&mut self) -> Result<()> {
        while self.reader.read_until(b'\n', &mut self.line)? > 0 && self.line.ends_with(b"\n") {
            let line = String::from_utf8_lossy(&self.line);
            if MARKS.iter().any(|mark| line.contains(mark)) {
                // The container runtime begins each line with its time.
                let (time, text) = line.split_once(' ').context("a line has no time")?;
                let text = format!("{}: {}", self.pod, text.trim_end());
                self.errors.push(Finding { at: time.parse()?, text });
            }
            self.lines += 1;
            self.line.clear();
        }
        Ok(())
    }
}

/// Empty if the folder was deleted meanwhile.
fn list(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}
