//! `cargo images`: builds the images of Reckon as archives, without a container engine.

use std::{
    io::Write,
    path::{Path, PathBuf},
};

use anyhow::Result;
use clap::Parser;
use reckon_e2e::{
    images::{Built, Profile, Programs, workspace},
    progress::{Progress, Size},
};

/// Builds the images of Reckon for the architecture of this machine, without a container engine.
#[derive(Debug, Parser)]
#[command(name = "cargo images", bin_name = "cargo images", version)]
struct Arguments {
    /// The folder for the archives. Default: `target/images`.
    folder: Option<PathBuf>,
}

#[tokio::main]
async fn main() -> Result<()> {
    let folder = Arguments::parse().folder.unwrap_or_else(|| workspace().join("target/images"));
    let programs = Programs::build(Profile::Released, Progress::start()).await?;
    print(&programs.images(&folder)?, &folder)?;
    Ok(())
}

/// Prints the archives and the commands that load them.
fn print(images: &[Built], folder: &Path) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    for image in images {
        writeln!(
            out,
            "{} {}: {}",
            image.archive.display(),
            image.reference,
            Size(image.size_bytes)
        )?;
    }
    let archive = folder.join("node.tar");
    let archive = archive.display();
    writeln!(out, "\nLoad each archive in one of these ways:\n")?;
    writeln!(out, "  docker load --input {archive}")?;
    writeln!(out, "  ctr --namespace k8s.io images import {archive}   # on each Kubernetes node")?;
    writeln!(out, "  skopeo copy oci-archive:{archive} docker://REGISTRY/node:TAG")
}
