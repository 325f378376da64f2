//! Keeps a node from exposing its events by accident: to the network, or to other users of its machine.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use reckon_base::private_folder;
use reckon_net::security::find_folder;
use rustix::fs::Mode;
use rustix::process::umask;

use crate::config::Config;

/// An empty file in the data folder of a node that has had a security folder.
const SECURED_FILE: &str = "secured";

/// Why a node without a security folder does not start.
#[derive(Debug, thiserror::Error)]
pub enum ExposureError {
    #[error(
        "{field} is {address}, but without security every caller could read and delete all events: run `reckon \
         security init secrets --audience reckon://NAMESPACE/STORE --node HOST,…`, and set security.dir to the folder \
         of this node in secrets/nodes. To stay open, use a loopback address, or pass --insecure"
    )]
    NotLocal { field: &'static str, address: SocketAddr },
    #[error(
        "this store was secured, but the node has no security folder: set security.dir. To open the store to every \
         caller, delete the file {}", .0.display()
    )]
    WasSecured(PathBuf),
}

/// Checks that a node without a security folder is meant to be open.
pub fn check(config: &Config) -> Result<(), ExposureError> {
    if find_folder(&config.security.dir).is_some() {
        return Ok(());
    }
    let marker = config.node.data_dir.join(SECURED_FILE);
    if marker.exists() {
        return Err(ExposureError::WasSecured(marker));
    }
    let ports = [("listen.client", config.listen.client), ("listen.peer", config.listen.peer)];
    for (field, address) in ports {
        if !address.ip().is_loopback() && !config.security.insecure {
            return Err(ExposureError::NotLocal { field, address });
        }
    }
    Ok(())
}

/// Closes all files that this process creates to users outside their group.
pub fn close_new_files() {
    let inherited = umask(Mode::RWXO);
    umask(inherited | Mode::RWXO);
}

/// Closes an opened data folder to other users, and records whether its node has a security folder.
pub fn protect_data(folder: &Path, is_secured: bool) -> io::Result<()> {
    private_folder::close(folder);
    let marker = folder.join(SECURED_FILE);
    if is_secured && !marker.exists() {
        File::create(marker)?.sync_all()?;
        File::open(folder)?.sync_all()?;
    }
    Ok(())
}
