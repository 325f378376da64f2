//! Runs cargo from programs that cargo has started.

pub mod ports;
pub mod tour;

use std::process::Command;

/// The environment variable that selects an existing cluster: the name of a context in the kubeconfig.
pub const CONTEXT_VARIABLE: &str = "RECKON_E2E_CONTEXT";

/// The arguments of cargo that build programs, named with `--bin`, exactly as `cargo test --workspace` does. Cargo
/// selects the features of tests only if it builds a test, and `receiver` is the smallest one.
pub const BUILD_AS_TESTED: [&str; 3] = ["build", "--workspace", "--test=receiver"];

/// The prefixes of the environment variables with which cargo describes the package of a running program.
const PACKAGE_VARIABLE_PREFIXES: [&str; 5] =
    ["CARGO_PKG_", "CARGO_MANIFEST_", "CARGO_BIN_", "CARGO_CRATE_", "OUT_DIR"];

/// A call of the cargo that has started this program. It does not inherit the variables that describe this program:
/// build scripts that watch them would run again, and cargo would build all packages that depend on these again.
#[must_use]
pub fn cargo() -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    for (name, _) in std::env::vars_os() {
        let variable = name.to_string_lossy();
        if PACKAGE_VARIABLE_PREFIXES.iter().any(|prefix| variable.starts_with(prefix)) {
            command.env_remove(&name);
        }
    }
    command
}
