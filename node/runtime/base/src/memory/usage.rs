//! Memory usage of the node relative to its limit.
//!
//! In a container, the limit is that of the control group, version 2 or 1; without a limit, the machine's memory
//! counts. Clean file cache does not count as used, because the kernel takes it back when memory is short. That
//! includes the active part: a store that reads its files repeatedly would look full otherwise.

use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

/// The folder in which a container sees its control group.
pub const CGROUP: &str = "/sys/fs/cgroup";
const MEMINFO: &str = "/proc/meminfo";
const HIGH: &str = "memory.high";
const KIB: u64 = 1024;

/// Memory in use and the memory limit, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryUsage {
    /// Memory in use that the kernel cannot take back.
    pub used: u64,
    /// The limit, never zero.
    pub total: u64,
}

impl MemoryUsage {
    /// Memory in use divided by the limit.
    #[expect(clippy::cast_precision_loss, reason = "a ratio needs no more than 15 digits")]
    pub fn ratio(self) -> f64 {
        self.used as f64 / self.total as f64
    }
}

/// Why the memory usage is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MemoryError {
    #[error("{file} cannot be read: {why}")]
    Unreadable { file: String, why: String },
    #[error("{file} has no number for `{field}`")]
    Invalid { file: String, field: &'static str },
}

/// The memory of the node.
pub trait MemorySource: fmt::Debug + Send + Sync {
    /// The memory limit in bytes. `None`: unknown.
    fn limit(&self) -> Option<u64>;

    /// Reads the current usage.
    fn usage(&self) -> Result<MemoryUsage, MemoryError>;

    /// Returns freed memory that the allocator keeps for reuse to the system. May take some milliseconds.
    fn release(&self);
}

/// Reads the memory usage from the files of the kernel.
#[derive(Debug, Clone)]
pub struct SystemMemory {
    cgroup: PathBuf,
    meminfo: PathBuf,
    release: fn(),
}

impl SystemMemory {
    /// `cgroup` is the folder of the control group. `release` returns freed memory to the system.
    pub fn new(cgroup: PathBuf, release: fn()) -> Self {
        Self { cgroup, meminfo: PathBuf::from(MEMINFO), release }
    }

    /// The files of the control group and its limit, if it has one. A limit above the machine's memory has no effect.
    fn group(&self, machine_total: u64) -> Result<Option<(&'static GroupFiles, u64)>, MemoryError> {
        for files in &GROUP_FILES {
            let Some(text) = read_if_exists(&self.cgroup.join(files.limit))? else { continue };
            let mut limit = files.parse_limit(&text)?;
            // Above this one, the kernel throttles the group until it is useless.
            if let Some(text) = read_if_exists(&self.cgroup.join(HIGH))? {
                limit = limit.into_iter().chain(files.parse_limit(&text)?).min();
            }
            return Ok(limit.filter(|&limit| limit < machine_total).map(|limit| (files, limit)));
        }
        // The root group of a machine has no such file.
        if self.cgroup == Path::new(CGROUP) {
            return Ok(None);
        }
        let file = self.cgroup.join(GROUP_FILES[0].limit).display().to_string();
        let why = "node.cgroup_dir is no control group with a memory controller".to_owned();
        Err(MemoryError::Unreadable { file, why })
    }
}

impl Default for SystemMemory {
    /// The control group of the container. Freed memory stays with the allocator.
    fn default() -> Self {
        Self::new(PathBuf::from(CGROUP), || {})
    }
}

impl MemorySource for SystemMemory {
    fn limit(&self) -> Option<u64> {
        let machine = Machine::parse(&read(&self.meminfo).ok()?).ok()?;
        let group = self.group(machine.total).ok().flatten();
        Some(group.map_or(machine.total, |(_, limit)| limit))
    }

    fn usage(&self) -> Result<MemoryUsage, MemoryError> {
        let machine = Machine::parse(&read(&self.meminfo)?)?;
        let Some((files, total)) = self.group(machine.total)? else {
            let used = machine.total.saturating_sub(machine.available);
            return Ok(MemoryUsage { used, total: machine.total });
        };
        let usage = read(&self.cgroup.join(files.usage))?;
        let stat = read(&self.cgroup.join(files.stat))?;
        Ok(MemoryUsage { used: files.parse_used(&usage, &stat)?, total })
    }

    fn release(&self) {
        (self.release)();
    }
}

/// The memory of the machine, in bytes.
#[derive(Debug, PartialEq, Eq)]
struct Machine {
    total: u64,
    available: u64,
}

impl Machine {
    /// Parses the text of `/proc/meminfo`.
    fn parse(meminfo: &str) -> Result<Self, MemoryError> {
        let bytes = |name| field(meminfo, name).ok_or_else(|| invalid(MEMINFO, name));
        let (total, available) = (bytes("MemTotal:")? * KIB, bytes("MemAvailable:")? * KIB);
        if total == 0 {
            return Err(invalid(MEMINFO, "MemTotal:"));
        }
        Ok(Self { total, available })
    }
}

/// The files of one version of control groups, and the names of the lines in `stat`.
#[derive(Debug)]
struct GroupFiles {
    limit: &'static str,
    usage: &'static str,
    stat: &'static str,
    /// File cache: its active and its inactive part.
    cache: [&'static str; 2],
    /// The parts of the file cache that must be written before the kernel can take them back.
    unwritten: [&'static str; 2],
}

const GROUP_FILES: [GroupFiles; 3] = [
    GroupFiles {
        limit: "memory.max",
        usage: "memory.current",
        stat: "memory.stat",
        cache: ["active_file", "inactive_file"],
        unwritten: ["file_dirty", "file_writeback"],
    },
    GroupFiles {
        limit: "memory/memory.limit_in_bytes",
        usage: "memory/memory.usage_in_bytes",
        stat: "memory/memory.stat",
        cache: ["total_active_file", "total_inactive_file"],
        unwritten: ["total_dirty", "total_writeback"],
    },
    // The folder of one group in the memory hierarchy of version 1.
    GroupFiles {
        limit: "memory.limit_in_bytes",
        usage: "memory.usage_in_bytes",
        stat: "memory.stat",
        cache: ["total_active_file", "total_inactive_file"],
        unwritten: ["total_dirty", "total_writeback"],
    },
];

impl GroupFiles {
    /// `None`: the group has no limit.
    fn parse_limit(&self, text: &str) -> Result<Option<u64>, MemoryError> {
        match text.trim() {
            "max" => Ok(None),
            number => match number.parse() {
                Ok(limit) => Ok(Some(limit).filter(|&limit| limit > 0)),
                Err(_) => Err(invalid(self.limit, "limit")),
            },
        }
    }

    /// Memory in use that the kernel cannot take back.
    fn parse_used(&self, usage: &str, stat: &str) -> Result<u64, MemoryError> {
        let usage: u64 = usage.trim().parse().map_err(|_| invalid(self.usage, "usage"))?;
        let mut cache = 0;
        for name in self.cache {
            cache += field(stat, name).ok_or_else(|| invalid(self.stat, name))?;
        }
        // Kernels that do not count these per group have no such lines.
        let unwritten: u64 = self.unwritten.iter().filter_map(|name| field(stat, name)).sum();
        Ok(usage.saturating_sub(cache.saturating_sub(unwritten)))
    }
}

fn invalid(file: &str, field: &'static str) -> MemoryError {
    MemoryError::Invalid { file: file.to_owned(), field }
}

fn read(file: &Path) -> Result<String, MemoryError> {
    fs::read_to_string(file).map_err(|error| unreadable(file, &error))
}

fn read_if_exists(file: &Path) -> Result<Option<String>, MemoryError> {
    match fs::read_to_string(file) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unreadable(file, &error)),
    }
}

fn unreadable(file: &Path, error: &io::Error) -> MemoryError {
    MemoryError::Unreadable { file: file.display().to_string(), why: error.to_string() }
}

/// The number after a name in a file of `name number` lines.
fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        let mut words = line.split_ascii_whitespace();
        (words.next() == Some(name)).then(|| words.next()?.parse().ok()).flatten()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE: &str = "MemTotal:       1000 kB\nMemFree: 1 kB\nMemAvailable:    250 kB\n";
    const V2: &GroupFiles = &GROUP_FILES[0];
    const V1: &GroupFiles = &GROUP_FILES[1];

    /// The source over a folder with these files.
    fn source(cgroup: &[(&str, &str)]) -> (tempfile::TempDir, SystemMemory) {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("memory")).unwrap();
        for (name, text) in cgroup {
            fs::write(folder.path().join(name), text).unwrap();
        }
        let meminfo = folder.path().join("meminfo");
        fs::write(&meminfo, MACHINE).unwrap();
        let source = SystemMemory { meminfo, ..SystemMemory::new(folder.path().into(), || {}) };
        (folder, source)
    }

    fn usage(cgroup: &[(&str, &str)]) -> Result<MemoryUsage, MemoryError> {
        source(cgroup).1.usage()
    }

    #[test]
    fn lower_of_max_and_high_is_the_limit() {
        for (max, high, limit) in [("max", "500", 500), ("400", "500", 400), ("400", "max", 400)] {
            let (_folder, source) = source(&[("memory.max", max), ("memory.high", high)]);
            assert_eq!(source.limit(), Some(limit), "{max} {high}");
        }
    }

    #[test]
    fn clean_file_cache_does_not_count() {
        let stat =
            "anon 1\nfile 9\nactive_file 50\ninactive_file 200\nfile_dirty 20\nfile_writeback 4\n";
        assert_eq!(V2.parse_used("300\n", stat), Ok(300 - 250 + 24));
        let stat = "active_file 9\ninactive_file 9\ndirty 9\nwriteback 9\n\
                    total_active_file 50\ntotal_inactive_file 200\ntotal_dirty 20\ntotal_writeback 4\n";
        assert_eq!(V1.parse_used("300\n", stat), Ok(300 - 250 + 24));
    }

    #[test]
    fn missing_lines_are_errors_unless_optional() {
        assert_eq!(V2.parse_used("300", "active_file 50\ninactive_file 200\n"), Ok(50));
        assert_eq!(
            V2.parse_used("300", "active_file 50\n"),
            Err(invalid("memory.stat", "inactive_file"))
        );
        assert_eq!(
            V2.parse_used("300", "active_file\ninactive_file 1\n"),
            Err(invalid("memory.stat", "active_file"))
        );
        assert_eq!(V2.parse_used("", ""), Err(invalid("memory.current", "usage")));
        assert_eq!(Machine::parse("MemTotal: 3 kB\n"), Err(invalid(MEMINFO, "MemAvailable:")));
    }

    #[test]
    fn cache_above_usage_counts_as_nothing_used() {
        // The kernel updates the two files at different times.
        assert_eq!(V2.parse_used("100", "active_file 50\ninactive_file 80\n"), Ok(0));
    }

    #[test]
    fn limit_may_be_absent() {
        assert_eq!(V2.parse_limit("500000\n"), Ok(Some(500_000)));
        assert_eq!(V2.parse_limit("max\n"), Ok(None));
        assert_eq!(V2.parse_limit("0\n"), Ok(None));
        assert_eq!(V2.parse_limit("much\n"), Err(invalid("memory.max", "limit")));
    }

    #[test]
    fn container_limit_applies_in_both_versions() {
        let expected = MemoryUsage { used: 100_000, total: 500_000 };
        let found = usage(&[
            ("memory.max", "500000\n"),
            ("memory.current", "300000\n"),
            ("memory.stat", "active_file 150000\ninactive_file 50000\n"),
        ]);
        assert_eq!(found, Ok(expected));
        assert!((expected.ratio() - 0.2).abs() < 1e-9);
        let found = usage(&[
            ("memory/memory.limit_in_bytes", "500000\n"),
            ("memory/memory.usage_in_bytes", "300000\n"),
            ("memory/memory.stat", "total_active_file 150000\ntotal_inactive_file 50000\n"),
        ]);
        assert_eq!(found, Ok(expected));
    }

    #[test]
    fn machine_memory_is_the_limit_without_container_limit() {
        let machine = Ok(MemoryUsage { used: 750 * KIB, total: 1000 * KIB });
        assert_eq!(usage(&[("memory.max", "max\n")]), machine);
        // Version 1 has no word for an absent limit.
        assert_eq!(usage(&[("memory/memory.limit_in_bytes", "9223372036854771712\n")]), machine);
    }

    #[test]
    fn configured_folder_must_be_a_control_group() {
        let found = usage(&[
            ("memory.limit_in_bytes", "500000\n"),
            ("memory.usage_in_bytes", "300000\n"),
            ("memory.stat", "total_active_file 0\ntotal_inactive_file 0\n"),
        ]);
        assert_eq!(found, Ok(MemoryUsage { used: 300_000, total: 500_000 }));
        assert!(usage(&[]).unwrap_err().to_string().contains("node.cgroup_dir"));
    }

    #[test]
    fn limit_is_known_without_usage() {
        let (_folder, source) = source(&[("memory.max", "500000\n")]);
        assert_eq!(source.limit(), Some(500_000));
        assert!(matches!(source.usage(), Err(MemoryError::Unreadable { .. })));
    }
}
