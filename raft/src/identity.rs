//! Records which cluster and member a data directory belongs to.
//!
//! `identity` is a text file of `key value` lines and a checksum line. It is written once, before the log. A
//! directory of another cluster or member is refused before anything in it is touched. A restore writes it last; until
//! then its place is taken by a text that says so.

use std::{io, path::Path};

use crate::{
    environment::{Random, random_id},
    error::StartError,
    files,
    stores::StoreId,
    types::NodeId,
    vfs::Vfs,
};

pub(crate) const FILE: &str = "identity";
/// Holds the store id of a node that has asked to join. It stays: such a node never begins a cluster by itself.
const JOINING: &str = "joining";
/// Holds the id under which the cluster was founded, if a restore or `force-new` has given it another one since.
const ORIGIN: &str = "origin";
const FORMAT: &str = "1";
const RESTORING: &str = "a restore into this directory is not finished\n";
const STANDBY: &str = "this directory belongs to a standby\n";

/// The identity of one member's store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The cluster.
    pub cluster_id: [u8; 16],
    /// The member.
    pub node_id: NodeId,
    /// Random, made with the directory: a wiped member that comes back under its old id is another store.
    pub store_id: StoreId,
}

/// The id of a cluster that starts with these members: the first 16 bytes of BLAKE3 over the token and the
/// members in ascending order, so that every initial member computes the same.
pub fn cluster_id(id_token: &str, members: &[(NodeId, String)]) -> [u8; 16] {
    let mut sorted: Vec<_> = members.iter().collect();
    sorted.sort();
    let mut hasher = blake3::Hasher::new();
    let mut part = |bytes: &[u8]| {
        hasher.update(&(bytes.len() as u64).to_le_bytes());
        hasher.update(bytes);
    };
    part(id_token.as_bytes());
    for (node_id, address) in sorted {
        part(&node_id.to_le_bytes());
        part(address.as_bytes());
    }
    let mut id = [0; 16];
    id.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
    id
}

/// The id of a cluster that starts from a restored state; without the restore its founders would form `cluster`. A
/// node that was restored from another state, or not at all, gets another id. Otherwise it could take part without
/// having the state.
fn restored_cluster_id(cluster: [u8; 16], state: [u8; 16]) -> [u8; 16] {
    let mut id = [0; 16];
    id.copy_from_slice(&blake3::hash(&[cluster, state].concat()).as_bytes()[..16]);
    id
}

/// Says that `dir` is of no use until its restore is finished.
pub(crate) fn begin_restore(vfs: &dyn Vfs, dir: &Path) -> Result<(), StartError> {
    files::create_directory(vfs, dir)?;
    files::replace(vfs, &dir.join(FILE), RESTORING.as_bytes())
}

/// Says that `dir` follows an archive.
pub(crate) fn begin_standby(vfs: &dyn Vfs, dir: &Path) -> Result<(), StartError> {
    files::create_directory(vfs, dir)?;
    files::replace(vfs, &dir.join(FILE), STANDBY.as_bytes())
}

/// Says from which configuration the cluster of `dir` descends.
pub(crate) fn write_origin(vfs: &dyn Vfs, dir: &Path, origin: [u8; 16]) -> Result<(), StartError> {
    files::replace(vfs, &dir.join(ORIGIN), &id_line(&origin))
}

/// Takes back what [`begin_restore`] has written, when nothing else is left of the restore.
pub(crate) fn give_restore_up(vfs: &dyn Vfs, dir: &Path) -> io::Result<()> {
    vfs.unlink(&dir.join(FILE))
}

impl Identity {
    /// Reads the identity of the data directory `dir`, if it has one; creates the directory.
    ///
    /// # Errors
    ///
    /// [`StartError`] when it is damaged, or cannot be read.
    pub fn load(vfs: &dyn Vfs, dir: &Path) -> Result<Option<Self>, StartError> {
        Ok(Content::load(vfs, dir)?.map(|content| content.identity))
    }

    /// Makes `dir` this member's data directory.
    ///
    /// # Errors
    ///
    /// [`StartError`] when it cannot be written.
    pub fn write(&self, vfs: &dyn Vfs, dir: &Path) -> Result<(), StartError> {
        Content::from(*self).write(vfs, dir)
    }

    /// The store id with which a node asks to join. It is kept from the first request on, so that a node that was
    /// interrupted asks as the same one, and gets the same id.
    ///
    /// # Errors
    ///
    /// [`StartError`] when it is damaged, or cannot be read or written.
    pub fn joining_store(vfs: &dyn Vfs, random: &dyn Random, dir: &Path) -> Result<StoreId, StartError> {
        files::create_directory(vfs, dir)?;
        let path = dir.join(JOINING);
        if let Some(content) = files::read(vfs, &path)? {
            let why = "it does not name a store".to_owned();
            return id_in(&content).ok_or(StartError::Damaged { path, why });
        }
        let store = random_id(random);
        files::replace(vfs, &path, &id_line(&store))?;
        Ok(store)
    }

    /// Whether the member of `dir` has joined a cluster that others began.
    ///
    /// # Errors
    ///
    /// [`StartError`] when the directory cannot be read.
    pub fn has_joined(&self, vfs: &dyn Vfs, dir: &Path) -> Result<bool, StartError> {
        let asked_as = files::read(vfs, &dir.join(JOINING))?;
        Ok(asked_as.is_some_and(|store| store == id_line(&self.store_id)))
    }

    /// The [`cluster_id`] of the configuration from which the cluster of `dir` descends.
    pub(crate) fn origin(&self, vfs: &dyn Vfs, dir: &Path) -> Result<[u8; 16], StartError> {
        // Damage can only make an empty node wait.
        Ok(files::read(vfs, &dir.join(ORIGIN))?.as_deref().and_then(id_in).unwrap_or(self.cluster_id))
    }

    /// Records the [`cluster_id`] of the configuration from which the cluster of `dir` descends.
    ///
    /// # Errors
    ///
    /// [`StartError`] when the directory cannot be read or written.
    pub fn keep_origin(&self, vfs: &dyn Vfs, dir: &Path, origin: [u8; 16]) -> Result<(), StartError> {
        if self.origin(vfs, dir)? == origin {
            return Ok(());
        }
        write_origin(vfs, dir, origin)
    }

    /// The identity of a member that begins with a restored state. `cluster` is as in [`Identity::load_or_create`],
    /// `state` the beginning of the state's digest.
    pub(crate) fn restored(
        random: &dyn Random,
        cluster: Option<[u8; 16]>,
        node_id: NodeId,
        state: [u8; 16],
    ) -> Self {
        let cluster_id = cluster.map_or_else(|| random_id(random), |id| restored_cluster_id(id, state));
        Self { cluster_id, node_id, store_id: random_id(random) }
    }

    /// Finishes the restore into `dir`.
    pub(crate) fn finish_restore(self, vfs: &dyn Vfs, dir: &Path, state: [u8; 16]) -> Result<(), StartError> {
        Content { identity: self, restored_from: Some(state) }.write(vfs, dir)
    }

    /// Reads the identity of the data directory `dir`, and writes nothing; `None` if it has none.
    ///
    /// # Errors
    ///
    /// [`StartError`] when it is damaged or cannot be read.
    pub fn read(vfs: &dyn Vfs, dir: &Path) -> Result<Option<Self>, StartError> {
        Ok(Content::read(vfs, dir)?.map(|content| content.identity))
    }

    /// Reads the identity of the data directory `dir`, or writes one for `node_id` of `cluster`. Without a `cluster`
    /// a new directory becomes a cluster of its own with a random id, and an old one keeps the cluster that it has.
    ///
    /// # Errors
    ///
    /// [`StartError`] when the directory belongs to another member or cluster, is damaged, or cannot be read or
    /// written.
    pub fn load_or_create(
        vfs: &dyn Vfs,
        random: &dyn Random,
        dir: &Path,
        cluster: Option<[u8; 16]>,
        node_id: NodeId,
    ) -> Result<Self, StartError> {
        let Some(Content { identity: found, restored_from }) = Content::load(vfs, dir)? else {
            let cluster_id = cluster.unwrap_or_else(|| random_id(random));
            let identity = Self { cluster_id, node_id, store_id: random_id(random) };
            identity.write(vfs, dir)?;
            return Ok(identity);
        };
        let origin = cluster;
        let cluster = match (cluster, restored_from) {
            (Some(cluster), Some(state)) => Some(restored_cluster_id(cluster, state)),
            (cluster, _) => cluster,
        };
        if found.node_id != node_id || cluster.is_some_and(|cluster| cluster != found.cluster_id) {
            let wanted = Self { cluster_id: cluster.unwrap_or(found.cluster_id), node_id, ..found };
            return Err(StartError::ForeignDirectory {
                dir: dir.to_owned(),
                found: found.describe(),
                wanted: wanted.describe(),
            });
        }
        origin.into_iter().try_for_each(|origin| found.keep_origin(vfs, dir, origin))?;
        Ok(found)
    }

    fn describe(&self) -> String {
        format!("node {} of cluster {}", self.node_id, hex::encode(self.cluster_id))
    }
}

/// What the file says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Content {
    identity: Identity,
    /// The state that the member began with, if it was a restored one.
    restored_from: Option<[u8; 16]>,
}

impl From<Identity> for Content {
    fn from(identity: Identity) -> Self {
        Self { identity, restored_from: None }
    }
}

impl Content {
    /// As [`read`](Self::read), but creates the directory, and refuses one that is on its way to another cluster.
    fn load(vfs: &dyn Vfs, dir: &Path) -> Result<Option<Self>, StartError> {
        if Unfinished::load(vfs, dir)?.is_some() {
            return Err(StartError::HalfForced { dir: dir.to_owned() });
        }
        files::create_directory(vfs, dir)?;
        Self::read(vfs, dir)
    }

    fn write(self, vfs: &dyn Vfs, dir: &Path) -> Result<(), StartError> {
        files::replace(vfs, &dir.join(FILE), self.to_text().as_bytes())
    }

    fn read(vfs: &dyn Vfs, dir: &Path) -> Result<Option<Self>, StartError> {
        let path = dir.join(FILE);
        let Some(content) = files::read(vfs, &path)? else { return Ok(None) };
        if content == RESTORING.as_bytes() {
            return Err(StartError::RestoreUnfinished { dir: dir.to_owned() });
        }
        if content == STANDBY.as_bytes() {
            return Err(StartError::Standby { dir: dir.to_owned() });
        }
        let found = Self::parse(&content).map_err(|why| StartError::Damaged { path, why: why.to_owned() })?;
        Ok(Some(found))
    }

    fn to_text(self) -> String {
        let Identity { cluster_id, node_id, store_id } = &self.identity;
        let mut lines = format!(
            "format {FORMAT}\ncluster_id {}\nnode_id {node_id}\nstore_id {}\n",
            hex::encode(cluster_id),
            hex::encode(store_id)
        );
        if let Some(state) = &self.restored_from {
            lines += &format!("restored_from {}\n", hex::encode(state));
        }
        format!("{lines}crc32c {:08x}\n", crc32c::crc32c(lines.as_bytes()))
    }

    fn parse(content: &[u8]) -> Result<Self, &'static str> {
        let text = std::str::from_utf8(content).map_err(|_| "it is not text")?;
        let find = |key: &str| text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' '));
        let value = |key: &str| find(key).ok_or("a line is missing");
        if value("format")? != FORMAT {
            return Err("its format is unknown; a newer release wrote it");
        }
        let identity = Identity {
            cluster_id: unhex(value("cluster_id")?).ok_or("the cluster id is malformed")?,
            node_id: value("node_id")?.parse().map_err(|_| "the node id is malformed")?,
            store_id: unhex(value("store_id")?).ok_or("the store id is malformed")?,
        };
        let found = Self { identity, restored_from: find("restored_from").and_then(unhex) };
        if found.to_text() == text { Ok(found) } else { Err("its checksum is wrong") }
    }
}

/// The file `force-new`: the directory is on its way to a cluster of its own. A line that says how far it is, then the
/// identity that it will have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unfinished {
    /// Who the member will be.
    pub(crate) identity: Identity,
    /// Everything from the old log is in the database.
    pub(crate) is_applied: bool,
}

const UNFINISHED: &str = "force-new";
const APPLYING: &str = "applying\n";
const APPLIED: &str = "applied\n";

impl Unfinished {
    pub(crate) fn load(vfs: &dyn Vfs, dir: &Path) -> Result<Option<Self>, StartError> {
        let path = dir.join(UNFINISHED);
        let Some(content) = files::read(vfs, &path)? else { return Ok(None) };
        let (is_applied, identity) = if let Some(identity) = content.strip_prefix(APPLIED.as_bytes()) {
            (true, identity)
        } else {
            (false, content.strip_prefix(APPLYING.as_bytes()).unwrap_or_default())
        };
        let content =
            Content::parse(identity).map_err(|why| StartError::Damaged { path, why: why.to_owned() })?;
        Ok(Some(Self { identity: content.identity, is_applied }))
    }

    pub(crate) fn begin(vfs: &dyn Vfs, dir: &Path, identity: Identity) -> Result<Self, StartError> {
        if let Some(old) = Identity::read(vfs, dir)? {
            identity.keep_origin(vfs, dir, old.origin(vfs, dir)?)?;
        }
        Self { identity, is_applied: false }.write(vfs, dir)
    }

    pub(crate) fn applied(self, vfs: &dyn Vfs, dir: &Path) -> Result<Self, StartError> {
        Self { is_applied: true, ..self }.write(vfs, dir)
    }

    /// Makes the directory that of the new member.
    pub(crate) fn finish(self, vfs: &dyn Vfs, dir: &Path) -> Result<(), StartError> {
        self.identity.write(vfs, dir)?;
        files::remove(vfs, &dir.join(UNFINISHED))
    }

    fn write(self, vfs: &dyn Vfs, dir: &Path) -> Result<Self, StartError> {
        let step = if self.is_applied { APPLIED } else { APPLYING };
        let content = format!("{step}{}", Content::from(self.identity).to_text());
        files::replace(vfs, &dir.join(UNFINISHED), content.as_bytes())?;
        Ok(self)
    }
}

/// The content of the files `joining` and `origin`.
fn id_line(id: &[u8; 16]) -> Vec<u8> {
    format!("{}\n", hex::encode(id)).into_bytes()
}

fn id_in(line: &[u8]) -> Option<[u8; 16]> {
    unhex(std::str::from_utf8(line).ok()?.strip_suffix('\n')?)
}

fn unhex(text: &str) -> Option<[u8; 16]> {
    (text.len() == 32).then(|| u128::from_str_radix(text, 16).ok()).flatten().map(u128::to_be_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        environment::SystemRandom,
        vfs::{RealVfs, SimulatedDisk},
    };

    const IDENTITY: Identity = Identity { cluster_id: [0xab; 16], node_id: 3, store_id: [1; 16] };
    const FOUNDED: Content = Content { identity: IDENTITY, restored_from: None };
    const RESTORED: Content = Content { identity: IDENTITY, restored_from: Some([7; 16]) };

    #[test]
    fn an_identity_comes_back_as_it_was_written() {
        for content in [FOUNDED, RESTORED] {
            assert_eq!(Content::parse(content.to_text().as_bytes()), Ok(content));
        }
    }

    #[test]
    fn a_node_asks_to_join_as_the_same_one_until_it_has() {
        let (disk, random, dir) = (SimulatedDisk::new(1), SystemRandom, Path::new("/data"));
        let vfs = disk.vfs();
        let store_id = Identity::joining_store(&vfs, &random, dir).unwrap();
        assert_eq!(Identity::joining_store(&vfs, &random, dir).unwrap(), store_id);
        assert_eq!(Identity::load(&vfs, dir).unwrap(), None);
        let joined = Identity { store_id, ..IDENTITY };
        joined.write(&vfs, dir).unwrap();
        assert_eq!(Identity::load(&vfs, dir).unwrap(), Some(joined));
        assert!(joined.has_joined(&vfs, dir).unwrap());
        assert!(!IDENTITY.has_joined(&vfs, dir).unwrap(), "another store did not ask");
    }

    #[test]
    fn a_directory_that_is_on_its_way_to_another_cluster_is_refused() {
        let (disk, dir) = (SimulatedDisk::new(1), Path::new("/data"));
        let vfs = disk.vfs();
        files::create_directory(&vfs, dir).unwrap();
        IDENTITY.write(&vfs, dir).unwrap();
        let next = Identity { cluster_id: [7; 16], ..IDENTITY };
        let begun = Unfinished::begin(&vfs, dir, next).unwrap();
        assert!(matches!(Identity::load(&vfs, dir), Err(StartError::HalfForced { .. })));
        let applied = begun.applied(&vfs, dir).unwrap();
        assert_eq!(Unfinished::load(&vfs, dir).unwrap(), Some(applied));
        applied.finish(&vfs, dir).unwrap();
        assert_eq!(Identity::load(&vfs, dir).unwrap(), Some(next));
    }

    #[test]
    fn a_flipped_bit_anywhere_is_refused() {
        for content in [FOUNDED, RESTORED] {
            let text = content.to_text().into_bytes();
            for bit in 0..text.len() * 8 {
                let mut damaged = text.clone();
                damaged[bit / 8] ^= 1 << (bit % 8);
                assert!(Content::parse(&damaged).is_err(), "bit {bit}");
            }
        }
    }

    #[test]
    fn a_directory_whose_restore_was_interrupted_is_refused() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        begin_restore(&RealVfs, dir.path()).expect("the directory can be written");
        let start = || Identity::load_or_create(&RealVfs, &SystemRandom, dir.path(), None, 3);
        assert!(matches!(start(), Err(StartError::RestoreUnfinished { .. })));
        IDENTITY.finish_restore(&RealVfs, dir.path(), [7; 16]).expect("the directory can be written");
        assert_eq!(start().expect("the restore is finished"), IDENTITY);
    }

    #[test]
    fn a_member_that_was_restored_from_something_else_is_in_another_cluster() {
        let founders = cluster_id("token", &[(1, "a:1".to_owned()), (2, "b:1".to_owned())]);
        let restored = |state| restored_cluster_id(founders, state);
        assert_eq!(restored([1; 16]), restored([1; 16]));
        assert_ne!(restored([1; 16]), restored([2; 16]));
        assert_ne!(restored([1; 16]), founders);
    }

    #[test]
    fn the_cluster_id_does_not_depend_on_the_order_of_members() {
        let one = (1, "a:1".to_owned());
        let two = (2, "b:1".to_owned());
        let id = cluster_id("token", &[one.clone(), two.clone()]);
        assert_eq!(id, cluster_id("token", &[two.clone(), one.clone()]));
        assert_ne!(id, cluster_id("other", &[one.clone(), two]));
        assert_ne!(id, cluster_id("token", &[one]));
    }
}
