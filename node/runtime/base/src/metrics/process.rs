//! Metrics of the process: processor time, memory, files and threads. All Prometheus clients use these names.

use prometheus::Registry;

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

/// These metrics in the order of the reference. The collector has its own definitions; a test compares them.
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
#[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
pub(super) fn register(registry: &Registry) {
    #[cfg(target_os = "linux")]
    registry
        .register(Box::new(prometheus::process_collector::ProcessCollector::for_self()))
        .expect("each metric is registered once");
}
