//! The disk as a data structure: files and names, each as a process sees it and as it is after a power cut.

use std::{
    collections::BTreeMap,
    ffi::{OsStr, OsString},
    path::Path,
};

use fuser::Errno;
use rand::{SeedableRng, rngs::SmallRng};

use super::{
    calls::{Action, Calls, Failure},
    file::{File, Moment},
    names::{Names, ROOT},
};

/// Large enough for everything that a test writes.
const CAPACITY_BYTES: u64 = 1 << 40;

type Result<T> = std::result::Result<T, Errno>;

/// A disk that is not mounted, or is used by what mounts it.
#[derive(Clone, Debug)]
pub struct Disk {
    random: SmallRng,
    names: Names,
    inodes: BTreeMap<u64, Inode>,
    next: u64,
    capacity_bytes: u64,
    fails: bool,
    /// None until `watch` is called.
    calls: Option<Calls>,
}

#[derive(Clone, Debug)]
struct Inode {
    permissions: u16,
    /// Of a directory, nothing: its names are elsewhere.
    file: Option<File>,
    /// Handles; a file without a name lives until the last one is closed.
    opened: usize,
}

/// What is being created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    File,
    Directory,
}

/// What a process may ask about a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Attributes {
    pub(super) inode: u64,
    pub(super) kind: Kind,
    pub(super) permissions: u16,
    pub(super) length: u64,
    pub(super) links: usize,
}

impl Disk {
    /// An empty one; `seed` decides what survives each power cut.
    pub fn new(seed: u64) -> Self {
        let root = Inode { permissions: 0o755, file: None, opened: 0 };
        Self {
            random: SmallRng::seed_from_u64(seed),
            names: Names::default(),
            inodes: BTreeMap::from([(ROOT, root)]),
            next: ROOT + 1,
            capacity_bytes: CAPACITY_BYTES,
            fails: false,
            calls: None,
        }
    }

    /// From now on everything fails with EIO.
    pub fn fail(&mut self) {
        self.fails = true;
    }

    /// Forgets what was not synced, apart from what survives by chance, and works again.
    pub fn lose_power(&mut self) {
        let is_directory = |inode| self.inodes.get(&inode).is_some_and(|inode| inode.file.is_none());
        self.names.lose_power(&mut self.random, is_directory);
        self.inodes.values_mut().for_each(|inode| inode.opened = 0);
        self.forget_unnamed();
        for file in self.inodes.values_mut().filter_map(|inode| inode.file.as_mut()) {
            file.lose_power(&mut self.random);
        }
        self.fails = false;
    }

    /// From now on nothing can grow: ENOSPC.
    pub fn fill(&mut self) {
        self.capacity_bytes = self.used_bytes();
    }

    /// From now on files can grow by `bytes` together.
    pub fn leave_free(&mut self, bytes: u64) {
        self.capacity_bytes = self.used_bytes() + bytes;
    }

    /// Counts calls anew and lets `failure` happen. Gives the calls so far.
    pub(crate) fn watch(&mut self, failure: Option<Failure>) -> Calls {
        self.calls.replace(Calls { failure, ..Calls::default() }).unwrap_or_default()
    }

    /// Whether a failure is still to happen.
    pub(crate) fn is_to_fail(&self) -> bool {
        self.calls.as_ref().is_some_and(|calls| calls.failure.is_some())
    }

    /// Whether the kernel must pass on each read of a file, so that it can fail. Files that are mapped need the kernel's cache.
    pub(super) fn is_uncached(&self, inode: u64) -> bool {
        self.calls.is_some() && !self.names.path(inode).ends_with("-shm")
    }

    /// Counts a call on `inode`, or on a `name` in it, and fails if its turn has come.
    pub(super) fn attempt(&mut self, action: Action, inode: u64, name: Option<&OsStr>) -> Result<()> {
        let Some(calls) = &mut self.calls else { return Ok(()) };
        let mut path = self.names.path(inode);
        if name.is_some() || inode == ROOT {
            path += &format!("/{}", name.unwrap_or_default().display());
        }
        calls.attempt(action, &path)
    }

    /// There is space again.
    pub fn make_space(&mut self) {
        self.capacity_bytes = CAPACITY_BYTES;
    }

    /// Flips a bit of a file, in what is read and in what is durable, and gives its inode. Nothing: there is no such file.
    pub fn flip_bit(&mut self, path: &Path, byte: u64, bit: u8) -> Option<u64> {
        let inode = path.iter().try_fold(ROOT, |directory, name| self.names.get(directory, name))?;
        let file = self.inodes.get_mut(&inode)?.file.as_mut()?;
        file.flip_bit(usize::try_from(byte).ok()?, bit);
        Some(inode)
    }

    fn check(&self) -> Result<()> {
        if self.fails { Err(Errno::EIO) } else { Ok(()) }
    }

    fn used_bytes(&self) -> u64 {
        let files = self.inodes.values().filter_map(|inode| inode.file.as_ref());
        files.map(|file| file.length() as u64).sum()
    }

    /// Bytes in all, and free ones.
    pub(super) fn space(&self) -> Result<(u64, u64)> {
        self.check()?;
        // A disk that another program fills keeps its size, and a node derives its minimum from that at its start.
        Ok((CAPACITY_BYTES, self.capacity_bytes.saturating_sub(self.used_bytes())))
    }

    fn inode(&mut self, inode: u64) -> Result<&mut Inode> {
        self.check()?;
        self.inodes.get_mut(&inode).ok_or(Errno::ENOENT)
    }

    fn file(&mut self, inode: u64) -> Result<&mut File> {
        self.inode(inode)?.file.as_mut().ok_or(Errno::EISDIR)
    }

    pub(super) fn lookup(&self, directory: u64, name: &OsStr) -> Result<Attributes> {
        self.check()?;
        self.attributes(self.names.get(directory, name).ok_or(Errno::ENOENT)?)
    }

    pub(super) fn attributes(&self, number: u64) -> Result<Attributes> {
        self.check()?;
        let inode = self.inodes.get(&number).ok_or(Errno::ENOENT)?;
        let (kind, length) = match &inode.file {
            Some(file) => (Kind::File, file.length() as u64),
            None => (Kind::Directory, 0),
        };
        let links = self.names.links(number);
        Ok(Attributes { inode: number, kind, permissions: inode.permissions, length, links })
    }

    pub(super) fn list(&self, directory: u64) -> Result<Vec<(u64, Kind, OsString)>> {
        self.check()?;
        let entry = |(name, inode): (&OsStr, u64)| (inode, self.kind(inode), name.to_owned());
        Ok(self.names.list(directory).map(entry).collect())
    }

    fn kind(&self, inode: u64) -> Kind {
        if self.inodes[&inode].file.is_some() { Kind::File } else { Kind::Directory }
    }

    pub(super) fn create(
        &mut self,
        directory: u64,
        name: &OsStr,
        kind: Kind,
        permissions: u16,
    ) -> Result<Attributes> {
        self.attempt(Action::Create, directory, Some(name))?;
        self.check()?;
        if self.names.get(directory, name).is_some() {
            return Err(Errno::EEXIST);
        }
        let number = self.next;
        self.next += 1;
        let file = (kind == Kind::File).then(File::default);
        self.inodes.insert(number, Inode { permissions, file, opened: 0 });
        self.names.change(vec![((directory, name.to_owned()), Some(number))]);
        self.attributes(number)
    }

    pub(super) fn link(&mut self, inode: u64, directory: u64, name: &OsStr) -> Result<Attributes> {
        self.check()?;
        if self.names.get(directory, name).is_some() {
            return Err(Errno::EEXIST);
        }
        self.names.change(vec![((directory, name.to_owned()), Some(inode))]);
        self.attributes(inode)
    }

    /// Removes a name of a file, or an empty directory.
    pub(super) fn remove(&mut self, directory: u64, name: &OsStr) -> Result<()> {
        self.attempt(Action::Remove, directory, Some(name))?;
        self.check()?;
        let inode = self.names.get(directory, name).ok_or(Errno::ENOENT)?;
        if self.names.list(inode).next().is_some() {
            return Err(Errno::ENOTEMPTY);
        }
        self.names.change(vec![((directory, name.to_owned()), None)]);
        Ok(())
    }

    /// Replaces what has the new name, unless that is a directory with something in it.
    pub(super) fn rename(&mut self, from: (u64, &OsStr), to: (u64, &OsStr)) -> Result<()> {
        self.attempt(Action::Rename, to.0, Some(to.1))?;
        self.check()?;
        let inode = self.names.get(from.0, from.1).ok_or(Errno::ENOENT)?;
        let replaced = self.names.get(to.0, to.1);
        if replaced == Some(inode) {
            return Ok(());
        }
        if replaced.is_some_and(|replaced| self.names.list(replaced).next().is_some()) {
            return Err(Errno::ENOTEMPTY);
        }
        let place = |(directory, name): (u64, &OsStr)| (directory, name.to_owned());
        self.names.change(vec![(place(from), None), (place(to), Some(inode))]);
        Ok(())
    }

    pub(super) fn set_permissions(&mut self, inode: u64, permissions: u16) -> Result<()> {
        self.inode(inode)?.permissions = permissions;
        Ok(())
    }

    pub(super) fn open(&mut self, inode: u64) -> Result<()> {
        self.inode(inode)?.opened += 1;
        Ok(())
    }

    pub(super) fn close(&mut self, inode: u64) {
        if let Some(closed) = self.inodes.get_mut(&inode) {
            closed.opened = closed.opened.saturating_sub(1);
            if closed.opened == 0 && self.names.links(inode) == 0 {
                self.forget_unnamed();
            }
        }
    }

    pub(super) fn read(&mut self, inode: u64, offset: u64, size: u32) -> Result<Vec<u8>> {
        self.attempt(Action::Read, inode, None)?;
        Ok(self.file(inode)?.read(in_memory(offset)?, in_memory(size.into())?))
    }

    pub(super) fn write(&mut self, inode: u64, offset: u64, bytes: &[u8]) -> Result<()> {
        self.attempt(Action::Write, inode, None)?;
        self.reserve(inode, offset + bytes.len() as u64)?;
        self.file(inode)?.write(in_memory(offset)?, bytes);
        Ok(())
    }

    /// Cuts the end off, or adds zeros, for which there must be space.
    pub(super) fn set_length(&mut self, inode: u64, length: u64) -> Result<()> {
        self.attempt(Action::Resize, inode, None)?;
        self.reserve(inode, length)?;
        self.file(inode)?.set_length(in_memory(length)?);
        Ok(())
    }

    /// Whether a file could grow to `length`.
    pub(super) fn reserve(&mut self, inode: u64, length: u64) -> Result<()> {
        let grows = length.saturating_sub(self.file(inode)?.length() as u64);
        let (_, free) = self.space()?;
        if grows > free { Err(Errno::ENOSPC) } else { Ok(()) }
    }

    /// What a sync of a file that begins now is about.
    pub(super) fn begin_sync(&mut self, inode: u64) -> Result<Moment> {
        Ok(self.file(inode)?.now())
    }

    /// Makes that durable.
    pub(super) fn sync(&mut self, inode: u64, moment: Moment) -> Result<()> {
        if let Err(error) = self.attempt(Action::Sync, inode, None) {
            if error != Errno::EINTR {
                self.file(inode)?.drop_unsynced();
            }
            return Err(error);
        }
        self.file(inode)?.sync(moment);
        Ok(())
    }

    /// Makes the names in a directory durable.
    pub(super) fn sync_directory(&mut self, directory: u64) -> Result<()> {
        self.attempt(Action::Sync, directory, None)?;
        self.check()?;
        self.names.sync(directory);
        self.forget_unnamed();
        Ok(())
    }

    fn forget_unnamed(&mut self) {
        let named = self.names.named();
        self.inodes.retain(|number, inode| *number == ROOT || inode.opened > 0 || named.contains(number));
    }
}

fn in_memory(bytes: u64) -> Result<usize> {
    usize::try_from(bytes).map_err(|_| Errno::EFBIG)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(disk: &mut Disk, name: &str) -> u64 {
        disk.create(ROOT, name.as_ref(), Kind::File, 0o600).unwrap().inode
    }

    fn sync(disk: &mut Disk, inode: u64) {
        let now = disk.begin_sync(inode).unwrap();
        disk.sync(inode, now).unwrap();
    }

    #[test]
    fn synced_data_is_lost_with_a_name_that_was_not() {
        let lost = (0..100).filter(|seed| {
            let mut disk = Disk::new(*seed);
            let inode = file(&mut disk, "a");
            disk.write(inode, 0, b"tide").unwrap();
            sync(&mut disk, inode);
            disk.lose_power();
            disk.lookup(ROOT, "a".as_ref()) == Err(Errno::ENOENT)
        });
        assert!((10..90).contains(&lost.count()));
    }

    #[test]
    fn a_file_that_was_removed_can_be_read_until_it_is_closed() {
        let mut disk = Disk::new(0);
        let inode = file(&mut disk, "a");
        disk.open(inode).unwrap();
        disk.write(inode, 0, b"tide").unwrap();
        disk.remove(ROOT, "a".as_ref()).unwrap();
        disk.sync_directory(ROOT).unwrap();
        assert_eq!(disk.read(inode, 0, 9), Ok(b"tide".to_vec()));
        disk.close(inode);
        assert_eq!(disk.read(inode, 0, 9), Err(Errno::ENOENT));
    }

    #[test]
    fn a_full_disk_takes_what_needs_no_space() {
        let mut disk = Disk::new(0);
        let inode = file(&mut disk, "a");
        disk.set_length(inode, 4).unwrap();
        disk.fill();
        assert_eq!(disk.write(inode, 0, b"tide"), Ok(()));
        assert_eq!(disk.write(inode, 4, b"s"), Err(Errno::ENOSPC));
        disk.make_space();
        assert_eq!(disk.write(inode, 4, b"s"), Ok(()));
    }

    #[test]
    fn a_disk_that_fails_works_again_after_a_power_cut() {
        let mut disk = Disk::new(0);
        let inode = file(&mut disk, "a");
        disk.sync_directory(ROOT).unwrap();
        disk.write(inode, 0, b"tide").unwrap();
        sync(&mut disk, inode);
        disk.fail();
        assert_eq!(disk.read(inode, 0, 9), Err(Errno::EIO));
        assert_eq!(disk.write(inode, 0, b"ebb!"), Err(Errno::EIO));
        disk.lose_power();
        assert_eq!(disk.read(inode, 0, 9), Ok(b"tide".to_vec()));
    }

    #[test]
    fn one_seed_loses_the_same_each_time() {
        let left = |seed| {
            let mut disk = Disk::new(seed);
            let inode = file(&mut disk, "a");
            disk.sync_directory(ROOT).unwrap();
            disk.write(inode, 0, &[1; 1 << 20]).unwrap();
            disk.lose_power();
            disk.read(inode, 0, u32::MAX).unwrap()
        };
        assert!((0..20).all(|seed| left(seed) == left(seed)));
        assert!((1..20).any(|seed| left(seed) != left(0)));
    }

    #[test]
    fn a_bit_is_flipped_where_a_path_leads() {
        let mut disk = Disk::new(0);
        let directory = disk.create(ROOT, "log".as_ref(), Kind::Directory, 0o700).unwrap().inode;
        let inode = disk.create(directory, "a".as_ref(), Kind::File, 0o600).unwrap().inode;
        disk.write(inode, 0, b"a").unwrap();
        assert_eq!(disk.flip_bit(Path::new("log/a"), 0, 1), Some(inode));
        assert_eq!(disk.read(inode, 0, 9), Ok(b"c".to_vec()));
        assert_eq!(disk.flip_bit(Path::new("log/b"), 0, 1), None);
    }
}
