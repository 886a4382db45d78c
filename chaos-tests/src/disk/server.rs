//! Serves the kernel's FUSE requests for a mounted disk.

use std::{
    collections::BTreeMap,
    ffi::{OsStr, OsString},
    sync::Arc,
    time::{Duration, SystemTime},
};

use fuser::{
    Errno, FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    LockOwner, Mode, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory,
    ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, Request, SecurityContext, SetAttr,
    WriteFlags,
};
use parking_lot::Mutex;

use super::{
    calls::Action,
    model::{Attributes, Disk, Kind},
};

/// The kernel may cache names and attributes: every change goes through it.
const REMEMBERED: Duration = Duration::from_secs(3_600);

const BLOCK_BYTES: u32 = 4_096;

/// `fallocate` with this flag reserves space and leaves the length.
const KEEP_SIZE: FallocateFlags = FallocateFlags::FALLOC_FL_KEEP_SIZE;

/// With these it makes a hole. Here a hole is zeros, and frees no space.
const PUNCH_HOLE: FallocateFlags = FallocateFlags::FALLOC_FL_PUNCH_HOLE.union(KEEP_SIZE);

/// What a directory had when it was opened: names that are removed meanwhile must not hide others.
type Listing = Vec<(u64, Kind, OsString)>;

#[derive(Debug)]
pub(super) struct Server {
    pub(super) disk: Arc<Mutex<Disk>>,
    /// How long a sync takes, as on disks that do what they say.
    pub(super) sync_takes: Arc<Mutex<Duration>>,
    pub(super) listings: Mutex<BTreeMap<u64, Listing>>,
    /// Whom everything belongs to.
    pub(super) owner: Owner,
}

impl Server {
    fn shown(&self, attributes: &Attributes) -> FileAttr {
        let epoch = SystemTime::UNIX_EPOCH;
        FileAttr {
            ino: INodeNo(attributes.inode),
            size: attributes.length,
            blocks: attributes.length.div_ceil(512),
            atime: epoch,
            mtime: epoch,
            ctime: epoch,
            crtime: epoch,
            kind: file_type(attributes.kind),
            perm: attributes.permissions,
            nlink: u32::try_from(attributes.links).unwrap_or(u32::MAX),
            uid: self.owner.uid,
            gid: self.owner.gid,
            rdev: 0,
            blksize: BLOCK_BYTES,
            flags: 0,
        }
    }

    fn entry(&self, result: Result<Attributes, Errno>, reply: ReplyEntry) {
        match result {
            Ok(attributes) => reply.entry(&REMEMBERED, &self.shown(&attributes), Generation(0)),
            Err(error) => reply.error(error),
        }
    }
}

fn file_type(kind: Kind) -> FileType {
    match kind {
        Kind::File => FileType::RegularFile,
        Kind::Directory => FileType::Directory,
    }
}

fn permissions(mode: Mode, umask: Mode) -> u16 {
    mode.difference(umask).bits()
}

/// Without `FOPEN_KEEP_CACHE` an open drops the file's cached pages. A read can then overtake a write that is still on its way
/// here, and leave the old page in the cache for good.
fn open_flags(disk: &Disk, inode: u64) -> FopenFlags {
    if disk.is_uncached(inode) { FopenFlags::FOPEN_DIRECT_IO } else { FopenFlags::FOPEN_KEEP_CACHE }
}

fn done(result: Result<(), Errno>, reply: ReplyEmpty) {
    match result {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(error),
    }
}

impl Filesystem for Server {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        self.entry(self.disk.lock().lookup(parent.0, name), reply);
    }

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match self.disk.lock().attributes(inode.0) {
            Ok(attributes) => reply.attr(&REMEMBERED, &self.shown(&attributes)),
            Err(error) => reply.error(error),
        }
    }

    fn setattr(
        &self,
        _: &Request,
        inode: INodeNo,
        changes: SetAttr,
        _: Option<FileHandle>,
        _kill_suid_gid: bool,
        reply: ReplyAttr,
    ) {
        let SetAttr { size, mode, .. } = changes;
        let mut disk = self.disk.lock();
        let set = size.map_or(Ok(()), |size| disk.set_length(inode.0, size));
        let set = set.and_then(|()| mode.map_or(Ok(()), |mode| disk.set_permissions(inode.0, mode.bits())));
        match set.and_then(|()| disk.attributes(inode.0)) {
            Ok(attributes) => reply.attr(&REMEMBERED, &self.shown(&attributes)),
            Err(error) => reply.error(error),
        }
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let permissions = permissions(mode, umask);
        self.entry(self.disk.lock().create(parent.0, name, Kind::Directory, permissions), reply);
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        _: OpenFlags,
        _kill_suid_gid: bool,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let mut disk = self.disk.lock();
        let created = disk.create(parent.0, name, Kind::File, permissions(mode, umask));
        match created.and_then(|created| disk.open(created.inode).map(|()| created)) {
            Ok(created) => {
                let shown = self.shown(&created);
                reply.created(
                    &REMEMBERED,
                    &shown,
                    Generation(0),
                    FileHandle(0),
                    open_flags(&disk, created.inode),
                );
            }
            Err(error) => reply.error(error),
        }
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        done(self.disk.lock().remove(parent.0, name), reply);
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        done(self.disk.lock().remove(parent.0, name), reply);
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        if !flags.is_empty() {
            return reply.error(Errno::EINVAL);
        }
        done(self.disk.lock().rename((parent.0, name), (new_parent.0, new_name)), reply);
    }

    fn link(&self, _: &Request, inode: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        self.entry(self.disk.lock().link(inode.0, parent.0, name), reply);
    }

    fn open(&self, _: &Request, inode: INodeNo, _: OpenFlags, _kill_suid_gid: bool, reply: ReplyOpen) {
        let mut disk = self.disk.lock();
        match disk.attempt(Action::Open, inode.0, None).and_then(|()| disk.open(inode.0)) {
            Ok(()) => reply.opened(FileHandle(0), open_flags(&disk, inode.0)),
            Err(error) => reply.error(error),
        }
    }

    fn release(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _flush: bool,
        reply: ReplyEmpty,
    ) {
        self.disk.lock().close(inode.0);
        reply.ok();
    }

    fn read(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        match self.disk.lock().read(inode.0, offset, size) {
            Ok(bytes) => reply.data(&bytes),
            Err(error) => reply.error(error),
        }
    }

    fn write(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        bytes: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        match self.disk.lock().write(inode.0, offset, bytes) {
            Ok(()) => reply.written(u32::try_from(bytes.len()).expect("a request is smaller than 4 GiB")),
            Err(error) => reply.error(error),
        }
    }

    fn fallocate(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let (mut disk, end) = (self.disk.lock(), offset + length);
        let result = match mode {
            _ if mode.is_empty() => disk.attributes(inode.0).and_then(|attributes| {
                if attributes.length < end { disk.set_length(inode.0, end) } else { Ok(()) }
            }),
            KEEP_SIZE => disk.reserve(inode.0, end),
            PUNCH_HOLE => disk.attributes(inode.0).and_then(|attributes| {
                let zeros = vec![0; end.min(attributes.length).saturating_sub(offset) as usize];
                disk.write(inode.0, offset.min(attributes.length), &zeros)
            }),
            _ => Err(Errno::EOPNOTSUPP),
        };
        done(result, reply);
    }

    fn fsync(&self, _: &Request, inode: INodeNo, _: FileHandle, _datasync: bool, reply: ReplyEmpty) {
        let began = self.disk.lock().begin_sync(inode.0);
        let takes = *self.sync_takes.lock();
        std::thread::sleep(takes);
        done(began.and_then(|began| self.disk.lock().sync(inode.0, began)), reply);
    }

    fn fsyncdir(&self, _: &Request, inode: INodeNo, _: FileHandle, _datasync: bool, reply: ReplyEmpty) {
        let takes = *self.sync_takes.lock();
        std::thread::sleep(takes);
        done(self.disk.lock().sync_directory(inode.0), reply);
    }

    fn opendir(&self, _: &Request, inode: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let mut disk = self.disk.lock();
        match disk.attempt(Action::Open, inode.0, None).and_then(|()| disk.list(inode.0)) {
            Ok(listing) => {
                let mut listings = self.listings.lock();
                let handle = listings.last_key_value().map_or(0, |(last, _)| last + 1);
                listings.insert(handle, listing);
                reply.opened(FileHandle(handle), FopenFlags::empty());
            }
            Err(error) => reply.error(error),
        }
    }

    fn readdir(&self, _: &Request, _: INodeNo, handle: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let listings = self.listings.lock();
        let entries = listings.get(&handle.0).into_iter().flatten();
        for (next, (inode, kind, name)) in (1..).zip(entries).skip(usize::try_from(offset).unwrap_or(0)) {
            if reply.add(INodeNo(*inode), next, file_type(*kind), name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.listings.lock().remove(&handle.0);
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let blocks = |bytes: u64| bytes / u64::from(BLOCK_BYTES);
        match self.disk.lock().space() {
            Ok((all, free)) => {
                let (all, free) = (blocks(all), blocks(free));
                reply.statfs(all, free, free, 0, 0, BLOCK_BYTES, 255, BLOCK_BYTES);
            }
            Err(error) => reply.error(error),
        }
    }
}
