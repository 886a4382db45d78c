//! A file system that forgets what was not synced when its power is cut. Real processes run on it, by way of FUSE.
//!
//! It promises as little as POSIX allows. A write is durable after a sync of its file; a name (created, linked, renamed,
//! removed) after a sync of its directory, and not with its file, as on ext4. Of everything else any part may survive, in
//! any order: sectors of 512 bytes, lengths, names. Only a rename happens whole or not at all.
//!
//! The simulation has a disk of its own (`tidemark_raft::vfs`), which our code calls without a kernel between them.

pub(crate) mod calls;
mod content;
mod file;
mod model;
mod names;
mod server;

use std::{
    fs::File,
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use fuser::{BackgroundSession, INodeNo, MountOption, Owner};
use parking_lot::{Mutex, MutexGuard};

pub use self::model::Disk;
use self::server::Server;

/// What a mount needs.
const DEVICE: &str = "/dev/fuse";

/// Requests of different files do not wait for each other's syncs.
const THREADS: usize = 4;

/// The duration of a sync, typical of a server disk.
const SYNC_TAKES: Duration = Duration::from_millis(1);

/// Why a disk could not be mounted.
#[derive(Debug, thiserror::Error)]
pub enum MountError {
    /// The kernel has no FUSE, or hides it from this process.
    #[error("{DEVICE} cannot be opened: disks that lose power need Linux with FUSE")]
    NoFuse,
    /// It refused.
    #[error("mount a disk on {}: {source}; without root that needs `fusermount3`", path.display())]
    Mount {
        /// Where.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Something still uses it.
    #[error("unmount the disk on {}: {source}", path.display())]
    Unmount {
        /// Where.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

/// A disk on which processes work. It is unmounted, and gone, when this is dropped.
#[derive(Debug)]
pub struct MountedDisk {
    disk: Arc<Mutex<Disk>>,
    sync_takes: Arc<Mutex<Duration>>,
    path: PathBuf,
    session: Option<BackgroundSession>,
}

impl MountedDisk {
    /// Whether this machine can mount one.
    pub fn is_possible() -> bool {
        File::options().read(true).write(true).open(DEVICE).is_ok()
    }

    /// Mounts a disk on a directory.
    ///
    /// # Errors
    ///
    /// [`MountError`].
    pub fn mount(disk: Disk, path: &Path) -> Result<Self, MountError> {
        if !Self::is_possible() {
            return Err(MountError::NoFuse);
        }
        let mut mounted = Self {
            disk: Arc::new(Mutex::new(disk)),
            path: path.to_owned(),
            sync_takes: Arc::new(Mutex::new(SYNC_TAKES)),
            session: None,
        };
        mounted.connect()?;
        Ok(mounted)
    }

    fn connect(&mut self) -> Result<(), MountError> {
        let failed = |source| MountError::Mount { path: self.path.clone(), source };
        let below = self.path.metadata().map_err(failed)?;
        let server = Server {
            disk: Arc::clone(&self.disk),
            sync_takes: Arc::clone(&self.sync_takes),
            listings: Mutex::default(),
            owner: Owner { uid: below.uid(), gid: below.gid(), supplementary_gid: None },
        };
        let mut config = fuser::Config::default();
        config.mount_options =
            vec![MountOption::FSName("tidemark-chaos".to_owned()), MountOption::DefaultPermissions];
        config.n_threads = Some(THREADS);
        self.session = Some(fuser::spawn_mount(server, &self.path, &config).map_err(failed)?);
        Ok(())
    }

    /// The disk itself. Requests wait while it is held.
    pub fn disk(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock()
    }

    /// Answers no request for this long.
    pub(crate) async fn stall(&self, lasts: Duration) {
        let disk = Arc::clone(&self.disk);
        let stalled = tokio::task::spawn_blocking(move || {
            let _held = disk.lock();
            std::thread::sleep(lasts);
        });
        stalled.await.expect("sleeping does not panic");
    }

    pub(crate) async fn slow_down(&self, sync_takes: Duration, lasts: Duration) {
        *self.sync_takes.lock() = sync_takes;
        tokio::time::sleep(lasts).await;
        *self.sync_takes.lock() = SYNC_TAKES;
    }

    /// Forgets what was not synced, apart from what survives by chance, and works again. Nothing may use the disk meanwhile.
    ///
    /// # Errors
    ///
    /// When it is still in use, or cannot be mounted again.
    pub fn lose_power(&mut self) -> Result<(), MountError> {
        // Writes from the kernel's cache must fail now, and the cache must not survive the cut.
        self.disk().fail();
        if let Some(session) = self.session.take() {
            let unmounted = session.umount_and_join();
            unmounted.map_err(|source| MountError::Unmount { path: self.path.clone(), source })?;
        }
        self.disk().lose_power();
        self.connect()
    }

    /// Flips a bit of the file at `path`, which is relative to the disk. Whether there is such a file.
    ///
    /// # Errors
    ///
    /// When the kernel cannot be told to forget what it has read of the file.
    pub fn flip_bit(&self, path: &Path, byte: u64, bit: u8) -> io::Result<bool> {
        let Some(inode) = self.disk().flip_bit(path, byte, bit) else { return Ok(false) };
        let Some(session) = &self.session else { return Ok(true) };
        match session.notifier().inval_inode(INodeNo(inode), 0, 0) {
            // It has read nothing of it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
            told => told.map(|()| true),
        }
    }
}
