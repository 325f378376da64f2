//! Installs what a cluster needs on this machine. If no cluster can run here, gives a reason of one line.

use std::path::Path;

use anyhow::Result;

use super::{binaries::Binaries, cgroups, network};
use crate::{cache::Cache, command::run, progress::Progress};

/// The minor version of Go 1 that the modules in `e2e` require.
const GO_MINOR_MIN: u32 = 27;

/// A required program or file, and the Debian package that contains it.
struct Needed {
    /// The name of a program on the `PATH`, or an absolute path.
    file: &'static str,
    package: &'static str,
    /// Whether it is needed only to build the binaries.
    to_build: bool,
}

const NEEDED: [Needed; 8] = [
    Needed {
        file: "/etc/ssl/certs/ca-certificates.crt",
        package: "ca-certificates",
        to_build: false,
    },
    Needed { file: "ip", package: "iproute2", to_build: false },
    Needed { file: "nft", package: "nftables", to_build: false },
    Needed { file: "nsenter", package: "util-linux", to_build: false },
    Needed { file: "unshare", package: "util-linux", to_build: false },
    Needed { file: "gcc", package: "gcc", to_build: true },
    Needed { file: "pkg-config", package: "pkg-config", to_build: true },
    Needed { file: "/usr/include/seccomp.h", package: "libseccomp-dev", to_build: true },
];

/// Installs missing Debian packages. Returns a reason if this number of clusters cannot run on this machine.
pub fn install(cache: &Cache, clusters: usize, progress: Progress) -> Result<Option<String>> {
    if !rustix::process::geteuid().is_root() {
        return Ok(Some(
            "a cluster on this machine needs root (use --context for an existing cluster)".into(),
        ));
    }
    let cached = Binaries::are_cached(cache)?;
    if let Some(reason) = install_packages(cached, progress).or_else(|| (!cached).then(check_go)?) {
        return Ok(Some(reason));
    }
    if let Err(error) =
        run("unshare", &["--mount", "--net", "--pid", "--uts", "--ipc", "--fork", "true"])
    {
        return Ok(Some(format!("cannot create namespaces: {error:#}")));
    }
    if let Some(reason) = cgroups::missing() {
        return Ok(Some(reason));
    }
    network::conflict(clusters)
}

fn install_packages(cached: bool, progress: Progress) -> Option<String> {
    let missing = || {
        let mut packages: Vec<&str> = NEEDED
            .iter()
            .filter(|needed| (!needed.to_build || !cached) && !exists(needed.file))
            .map(|needed| needed.package)
            .collect();
        packages.dedup();
        packages
    };
    let packages = missing();
    if packages.is_empty() {
        return None;
    }
    let named = packages.join(" ");
    if !exists("apt-get") {
        return Some(format!("these Debian packages or their equivalents are missing: {named}"));
    }
    progress.print(format_args!("installing {named}"));
    let install = format!(
        "export DEBIAN_FRONTEND=noninteractive; apt-get update -q && \
         apt-get install -q -y --no-install-recommends {named}"
    );
    match run("sh", &["-c", &install]) {
        Ok(_) if missing().is_empty() => None,
        Ok(_) => Some(format!(
            "these Debian packages were installed, but their files are still missing: {}",
            missing().join(" ")
        )),
        Err(error) => Some(format!("cannot install {named}: {error:#}")),
    }
}

fn check_go() -> Option<String> {
    let advice = format!("building the cluster needs Go 1.{GO_MINOR_MIN} or later");
    let Ok(version) = run("go", &["env", "GOVERSION"]) else {
        return Some(format!("{advice}, but Go is not installed"));
    };
    let minor = version.trim().strip_prefix("go1.").and_then(|rest| {
        let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
        digits.parse::<u32>().ok()
    });
    match minor {
        Some(minor) if minor < GO_MINOR_MIN => {
            Some(format!("{advice}, but {} is installed", version.trim()))
        }
        // Accept development versions, whose names have another format.
        _ => None,
    }
}

fn exists(file: &str) -> bool {
    if file.starts_with('/') {
        return Path::new(file).exists();
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    // The `PATH` of an ordinary user may lack the folders with programs for root.
    std::env::split_paths(&path)
        .chain(["/usr/sbin".into(), "/sbin".into()])
        .any(|folder| folder.join(file).exists())
}
