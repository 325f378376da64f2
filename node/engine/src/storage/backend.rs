//! Lets the catalogue's database use a file of a volume.

use std::sync::Arc;

use redb::{BackendError, StorageBackend};

use super::volume::VolumeFile;

/// Does not lock the file: the volume is locked as a whole.
#[derive(Debug)]
pub(super) struct VolumeBackend(pub Arc<dyn VolumeFile>);

impl StorageBackend for VolumeBackend {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.bytes()?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.0.read_at(offset, out)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.0.set_bytes(len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.0.sync_data()?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.0.write_at(offset, data)?)
    }
}
