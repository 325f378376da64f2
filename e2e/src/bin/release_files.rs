//! `cargo release-files`: makes all files of a release.

use std::{
    io::Write,
    path::{Path, PathBuf},
};

use anyhow::Result;
use clap::Parser;
use reckon_e2e::{
    images::{Profile, Programs, REGISTRY, workspace},
    progress::{Progress, Size},
    release::{Registry, ReleaseFiles},
};

/// Makes the files of a release: programs and images for the architecture of this machine, charts, install.yaml, client
/// packages and checksums. Needs Helm, Python and Node.js. Publishes nothing.
#[derive(Debug, Parser)]
#[command(name = "cargo release-files", bin_name = "cargo release-files", version)]
struct Arguments {
    /// A new or empty folder for the files. Default: `target/release-files`.
    folder: Option<PathBuf>,
    /// The registry that the images, the charts and install.yaml name, such as `registry.example.com/reckon`.
    #[arg(long, default_value = REGISTRY)]
    registry: Registry,
    /// Make only the files that depend on the architecture: programs and images. Needs none of the other tools.
    #[arg(long)]
    only_programs: bool,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { folder, registry, only_programs } = Arguments::parse();
    let folder = folder.unwrap_or_else(|| workspace().join("target/release-files"));
    let progress = Progress::start();
    let mut files = ReleaseFiles::begin(&folder, registry.clone(), progress)?;
    // First, so that a missing tool is reported before the long build.
    if !only_programs {
        files.add_charts(Path::new("helm"))?;
        files.add_clients().await?;
    }
    let programs =
        Programs::build_with_plugin(Profile::Released, registry.as_str(), progress).await?;
    files.add_programs(&programs).await?;
    for file in files.finish()? {
        writeln!(std::io::stdout(), "{}: {}", file.display(), Size(file.metadata()?.len()))?;
    }
    Ok(())
}
