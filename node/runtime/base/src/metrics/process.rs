//! Metrics of the process: processor time, memory, files and threads. All Prometheus clients use these names.

use std::fs;

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntCounter, IntGauge, Registry};
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};

use super::definition::Definition;

const CPU_SECONDS: Definition = Definition::counter(
    "process_cpu_seconds_total",
    &[],
    "Total user and system CPU time spent in seconds",
);
const OPEN_FILES: Definition =
    Definition::gauge("process_open_fds", &[], "Number of open file descriptors");
const OPEN_FILES_MAX: Definition =
    Definition::gauge("process_max_fds", &[], "Maximum number of open file descriptors");
const VIRTUAL_MEMORY: Definition =
    Definition::gauge("process_virtual_memory_bytes", &[], "Virtual memory size in bytes");
const RESIDENT_MEMORY: Definition =
    Definition::gauge("process_resident_memory_bytes", &[], "Resident memory size in bytes");
const START_TIME: Definition = Definition::gauge(
    "process_start_time_seconds",
    &[],
    "Start time of the process since unix epoch in seconds",
);
const THREADS: Definition =
    Definition::gauge("process_threads", &[], "Number of OS threads in the process");

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 7] = [
    &CPU_SECONDS,
    &OPEN_FILES,
    &OPEN_FILES_MAX,
    &VIRTUAL_MEMORY,
    &RESIDENT_MEMORY,
    &START_TIME,
    &THREADS,
];

/// Adds the metrics of this process to the registry. They are read when the metrics are scraped, and exist on Linux only.
pub(super) fn register(registry: &Registry) {
    let describe = |definition: &Definition| definition.create::<IntGauge>().desc()[0].clone();
    // The kernel derives this time from the clock, so a later value could look like a restart.
    let boot_seconds = read_boot_seconds();
    let collector = ProcessCollector { descriptions: ALL.map(describe), boot_seconds };
    registry.register(Box::new(collector)).expect("each metric is registered once");
}

struct ProcessCollector {
    descriptions: [Desc; ALL.len()],
    /// Since 1970.
    boot_seconds: Option<u64>,
}

impl Collector for ProcessCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.descriptions.iter().collect()
    }

    /// Omits the values that cannot be read.
    fn collect(&self) -> Vec<MetricFamily> {
        let line = fs::read("/proc/self/stat").unwrap_or_default();
        let Some(stat) = ProcessStat::parse(&String::from_utf8_lossy(&line)) else {
            return Vec::new();
        };
        let seconds = |ticks| ticks / clock_ticks_per_second();
        let cpu_seconds: IntCounter = CPU_SECONDS.create();
        cpu_seconds.inc_by(seconds(stat.cpu_ticks));
        let mut families = cpu_seconds.collect();
        for (definition, value) in [
            (OPEN_FILES, count_open_files()),
            (OPEN_FILES_MAX, getrlimit(Resource::Nofile).current),
            (VIRTUAL_MEMORY, Some(stat.virtual_bytes)),
            (RESIDENT_MEMORY, Some(stat.resident_pages * page_size() as u64)),
            (START_TIME, self.boot_seconds.map(|boot| boot + seconds(stat.start_ticks))),
            (THREADS, Some(stat.threads)),
        ] {
            let Some(value) = value else { continue };
            let gauge: IntGauge = definition.create();
            gauge.set(value.cast_signed());
            families.extend(gauge.collect());
        }
        families
    }
}

#[derive(Debug, PartialEq, Eq)]
struct ProcessStat {
    cpu_ticks: u64,
    threads: u64,
    /// Since the boot.
    start_ticks: u64,
    virtual_bytes: u64,
    resident_pages: u64,
}

impl ProcessStat {
    /// The numbers of the fields are those in `man proc_pid_stat`.
    fn parse(line: &str) -> Option<Self> {
        // Field 2 is the name of the program in brackets, and may contain spaces and brackets.
        let (_, from_third) = line.rsplit_once(") ")?;
        let field = |number: usize| from_third.split(' ').nth(number - 3)?.parse::<u64>().ok();
        Some(Self {
            cpu_ticks: field(14)? + field(15)?,
            threads: field(20)?,
            start_ticks: field(22)?,
            virtual_bytes: field(23)?,
            resident_pages: field(24)?,
        })
    }
}

fn read_boot_seconds() -> Option<u64> {
    let text = fs::read_to_string("/proc/stat").ok()?;
    text.lines().find_map(|line| line.strip_prefix("btime "))?.parse().ok()
}

fn count_open_files() -> Option<u64> {
    const FOLDER: &str = "/proc/self/fd";
    // Since Linux 6.2, the size of the folder is this number.
    match fs::metadata(FOLDER).ok()?.len() {
        0 => Some(fs::read_dir(FOLDER).ok()?.count() as u64),
        count => Some(count),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_the_program_shifts_no_field() {
        let line = "1 (a) b) S 4 5 6 7 -8 9 10 11 12 13 14 15 16 17 18 -19 20 21 22 23 24 25\n";
        let expected = ProcessStat {
            cpu_ticks: 29,
            threads: 20,
            start_ticks: 22,
            virtual_bytes: 23,
            resident_pages: 24,
        };
        assert_eq!(ProcessStat::parse(line), Some(expected));
        assert_eq!(ProcessStat::parse("1 (a) S 4"), None);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn constant_values_equal_those_of_the_library() {
        let registry = Registry::new();
        register(&registry);
        let ours = registry.gather();
        let theirs = prometheus::process_collector::ProcessCollector::for_self().collect();
        assert_eq!(ours.len(), theirs.len());
        for expected in &theirs {
            let found = ours.iter().find(|it| it.name() == expected.name()).unwrap();
            assert_eq!(found.get_field_type(), expected.get_field_type());
            if [START_TIME.name, OPEN_FILES_MAX.name].contains(&found.name()) {
                assert_eq!(found, expected);
            }
        }
    }
}
