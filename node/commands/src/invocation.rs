//! Tells `kubectl reckon` from `reckon`.

use std::path::Path;

/// The program name by which `kubectl` finds the plugin `reckon`.
const KUBECTL_PLUGIN: &str = "kubectl-reckon";

/// Whether this process was called as the `kubectl` plugin.
pub fn runs_as_plugin() -> bool {
    std::env::args_os().next().is_some_and(|program| is_plugin(program.as_ref()))
}

/// Whether the program name is that of the `kubectl` plugin.
pub fn is_plugin(program: &Path) -> bool {
    program.file_stem().is_some_and(|name| name == KUBECTL_PLUGIN)
}
