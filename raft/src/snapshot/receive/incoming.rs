//! The files of a snapshot on their way into the fresh directory. A complete one is called `HASH-NAME`. The functions block on disk.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use tidemark_proto::peer::FilePiece;
use tidemark_storage::Error;

use super::{refused, storage};
use crate::{
    database::Databases,
    peer::PeerError,
    snapshot::send_files::hash_of,
    vfs::{Access, Vfs, VfsFile},
};

const PARTIAL: &str = "partial";

/// A file is synced in steps of this size. One sync of all of it would stall the log.
const SYNC_BYTES: u64 = 1 << 20;

/// The hashes of the complete files, by name.
pub(super) fn kept(vfs: &dyn Vfs, dir: &Path) -> io::Result<BTreeMap<String, Bytes>> {
    let parse = |stored: &String| {
        let (hash, name) = stored.split_once('-')?;
        Some((name.to_owned(), Bytes::copy_from_slice(blake3::Hash::from_hex(hash).ok()?.as_bytes())))
    };
    Ok(if vfs.exists(dir)? { vfs.list(dir)?.iter().filter_map(parse).collect() } else { BTreeMap::new() })
}

pub(super) struct Incoming {
    vfs: Arc<dyn Vfs>,
    databases: Arc<Databases>,
    dir: PathBuf,
    /// From earlier attempts, and not confirmed by this one yet.
    kept: BTreeMap<String, Bytes>,
    complete: BTreeMap<String, Bytes>,
    partial: Option<(Arc<dyn VfsFile>, Box<blake3::Hasher>)>,
}

/// What a piece has added.
pub(super) enum Added {
    Sent(u64),
    Kept(u64),
}

impl Incoming {
    /// Removes all files but those with the `wanted` names, which are sorted. Returns their size, too.
    pub(super) fn open(
        vfs: Arc<dyn Vfs>,
        databases: Arc<Databases>,
        wanted: &[String],
    ) -> Result<(Self, u64), PeerError> {
        let dir = databases.incoming_dir();
        let mut incoming =
            Self { vfs, databases, dir, kept: BTreeMap::new(), complete: BTreeMap::new(), partial: None };
        let bytes = incoming.keep_only(wanted).map_err(|error| incoming.failed(error))?;
        Ok((incoming, bytes))
    }

    fn keep_only(&mut self, wanted: &[String]) -> io::Result<u64> {
        self.vfs.create_directory(&self.dir)?;
        self.kept = kept(&*self.vfs, &self.dir)?;
        self.kept.retain(|name, _| wanted.binary_search(name).is_ok());
        let mut bytes = 0;
        for stored in self.vfs.list(&self.dir)? {
            let (path, name) = (self.dir.join(&stored), stored.split_once('-').unwrap_or_default().1);
            if self.kept.get(name).is_some_and(|hash| self.path(name, hash) == path) {
                bytes += self.vfs.open(&path, Access::Read)?.length()?;
            } else {
                self.vfs.unlink(&path)?;
            }
        }
        Ok(bytes)
    }

    pub(super) fn add(&mut self, piece: FilePiece) -> Result<Added, PeerError> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        if !(1..=100).contains(&piece.name.len())
            || piece.name.starts_with('.')
            || !piece.name.bytes().all(is_plain)
        {
            return Err(refused("a file with an invalid name in a snapshot"));
        }
        let added = self.store(&piece).map_err(|error| self.failed(error))?;
        let added =
            added.ok_or_else(|| refused(format!("a snapshot whose file {} arrived damaged", piece.name)))?;
        if !piece.hash.is_empty() {
            // The decoded hash shares the buffer of its whole message, which must not stay in memory for each file.
            self.complete.insert(piece.name, Bytes::copy_from_slice(&piece.hash));
        }
        Ok(added)
    }

    /// Nothing if the file does not have its hash.
    fn store(&mut self, FilePiece { name, data, hash, is_kept }: &FilePiece) -> io::Result<Option<Added>> {
        if let Some(kept) = self.kept.remove(name) {
            let path = self.path(name, &kept);
            let file = self.vfs.open(&path, Access::ReadWrite)?;
            if *is_kept && hash_of(&*file)? == *hash && kept == *hash {
                return file.length().map(|bytes| Some(Added::Kept(bytes)));
            }
            self.vfs.unlink(&path)?;
        }
        if *is_kept {
            return Ok(None);
        }
        let partial = self.dir.join(PARTIAL);
        let (file, mut hasher) = match self.partial.take() {
            Some(open) => open,
            None => (self.vfs.create(&partial)?, Box::default()),
        };
        let offset = hasher.count();
        file.write_at(offset, data)?;
        hasher.update(data);
        if hash.is_empty() {
            if hasher.count() / SYNC_BYTES > offset / SYNC_BYTES {
                file.sync_data()?;
            }
            self.partial = Some((file, hasher));
        } else if hasher.finalize() == hash[..] {
            file.sync_all()?;
            self.vfs.rename(&partial, &self.path(name, hash))?;
        } else {
            return Ok(None);
        }
        Ok(Some(Added::Sent(data.len() as u64)))
    }

    /// Moves the files into the fresh directory, which must be absent, durably.
    pub(super) fn finish(self, count: u64) -> Result<(), PeerError> {
        if self.complete.len() as u64 != count || self.partial.is_some() {
            return Err(refused(format!("a snapshot with {} of its {count} files", self.complete.len())));
        }
        let fresh = self.databases.fresh_dir();
        let moved = || {
            self.vfs.create_directory(&fresh)?;
            for (name, hash) in &self.complete {
                self.vfs.rename(&self.path(name, hash), &fresh.join(name))?;
            }
            self.vfs.sync_directory(&fresh)?;
            self.vfs.sync_directory(&self.dir)
        };
        moved().map_err(|error| self.failed(error))?;
        self.databases.destroy_incoming().map_err(storage)
    }

    fn path(&self, name: &str, hash: &[u8]) -> PathBuf {
        self.dir.join(format!("{}-{name}", hex::encode(hash)))
    }

    fn failed(&self, error: io::Error) -> PeerError {
        let error = Error::io("store a snapshot in", &self.dir, error);
        self.databases.report(&error);
        storage(error)
    }
}
