//! `reckon`: the command line of a store, also installed as `kubectl reckon`.
//!
//! Its code is in `reckon-commands`, so that a release can optimise that for size, and link this program at level 1.

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// A fast allocator, so that `reckon bench` measures the store and not the system's allocator.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    reckon_nss::use_built_in_services();
    reckon_commands::run()
}
