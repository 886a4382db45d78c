//! Creates and removes segment files durably, and tracks the active segment.

use std::{path::PathBuf, sync::Arc};

use super::{Action, Error, LogIdentity, record::Salt, segment};
use crate::vfs::{Vfs, VfsFile};

/// The segment that records are appended to.
#[derive(Debug)]
pub(super) struct Active {
    pub sequence: u64,
    pub file: Arc<dyn VfsFile>,
    pub salt: Salt,
    /// The size with which this process has created the file; 0 if it has not.
    pub created_bytes: u64,
    /// Where the next record goes; multiples of 8.
    pub end: u64,
    /// Up to here it is durable.
    pub synced: u64,
    /// Where the last record ends that is not a marker.
    pub content_end: u64,
    /// As much of `content_end` as is durable.
    pub content_synced: u64,
    /// The largest synced offset that a record carries: damage before it can be told from a torn write.
    pub noted: u64,
    /// Up to here this process has written zeros ahead of the records.
    pub zeroed: u64,
    /// Whether the last record is a closing one.
    pub ends_with_closing: bool,
}

/// What the writer writes with.
pub(super) struct Files {
    pub vfs: Arc<dyn Vfs>,
    pub directory: PathBuf,
    pub identity: LogIdentity,
    pub segment_bytes: u64,
}

impl Files {
    /// Creates a segment of `bytes`; when this returns, its file, header and name are durable.
    pub(super) fn create(&self, header: &segment::Header, bytes: u64) -> Result<Active, Error> {
        let sequence = header.sequence;
        let path = segment::path(&self.directory, sequence);
        let failed = |action| Error::write(action, &path, bytes, &*self.vfs);
        let file = self.vfs.create(&path).map_err(failed(Action::Create))?;
        file.preallocate(bytes).map_err(failed(Action::Preallocate))?;
        file.write_at(0, &header.encode()).map_err(failed(Action::Write))?;
        file.sync_all().map_err(failed(Action::Sync))?;
        self.vfs.sync_directory(&self.directory).map_err(Error::io(Action::Sync, &self.directory))?;
        let end = segment::HEADER_BYTES;
        Ok(Active {
            sequence,
            file,
            salt: segment::salt(&self.identity, sequence),
            created_bytes: bytes,
            end,
            synced: end,
            content_end: end,
            content_synced: end,
            noted: 0,
            zeroed: 0,
            ends_with_closing: false,
        })
    }

    /// Removes a segment; when this returns, that is durable. One at a time, so that no crash leaves a gap.
    pub(super) fn remove(&self, sequence: u64) -> Result<(), Error> {
        let path = segment::path(&self.directory, sequence);
        self.vfs.unlink(&path).map_err(Error::io(Action::Remove, &path))?;
        self.vfs.sync_directory(&self.directory).map_err(Error::io(Action::Sync, &self.directory))
    }

    /// Path of the segment that records are appended to.
    pub(super) fn path_of(&self, active: &Active) -> PathBuf {
        segment::path(&self.directory, active.sequence)
    }
}
