//! jemalloc, the allocator of the node. The system's allocator took an eighth of the processor time of appends.
//!
//! jemalloc keeps freed memory for reuse, and by default returns it to the system only as a part of later allocations.
//! So an idle node would keep it. Threads of jemalloc therefore return it in the background, and the node requests it
//! at once when memory is short.

#![expect(unsafe_code, reason = "jemalloc is controlled by a function of C")]

use std::ffi::{CStr, c_int};
use std::ptr::null_mut;

use tikv_jemalloc_sys::mallctl;
use tikv_jemallocator::Jemalloc;

#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;

/// Purges all arenas: `MALLCTL_ARENAS_ALL` in jemalloc's header is 4096.
const PURGE: &CStr = c"arena.4096.purge";
const BACKGROUND_THREAD: &CStr = c"background_thread";

/// Starts the threads that return freed memory to the system some seconds after it was freed.
pub fn start_background_threads() {
    let mut enabled = true;
    // SAFETY: the option is a `bool`, which jemalloc reads during the call.
    let code = unsafe {
        mallctl(
            BACKGROUND_THREAD.as_ptr(),
            null_mut(),
            null_mut(),
            (&raw mut enabled).cast(),
            size_of::<bool>(),
        )
    };
    log_failure(BACKGROUND_THREAD, code);
}

/// Returns freed memory to the system now. Takes some milliseconds for each 100 MiB. jemalloc skips an arena that a
/// background thread is purging, so the monitor of memory repeats this call at each check while memory is short.
pub fn release() {
    // SAFETY: this command has neither input nor output.
    let code = unsafe { mallctl(PURGE.as_ptr(), null_mut(), null_mut(), null_mut(), 0) };
    log_failure(PURGE, code);
}

/// A failure costs memory but no correctness.
fn log_failure(command: &CStr, code: c_int) {
    if code != 0 {
        tracing::warn!(?command, code, "jemalloc has refused a command");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn freed_memory_is_returned_to_the_system() {
        const BYTES: usize = 256 << 20;
        let resident = || {
            let status = std::fs::read_to_string("/proc/self/status").unwrap();
            let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
            line.trim().trim_end_matches(" kB").parse::<usize>().unwrap() << 10
        };
        let parts: Vec<Vec<u8>> = (0..BYTES / 10_000).map(|_| vec![1; 10_000]).collect();
        let full = resident();
        drop(parts);
        release();
        assert!(resident() + BYTES / 2 < full, "{} of {full} bytes are resident", resident());
    }
}
