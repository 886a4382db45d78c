//! Restores a backup onto simulated disks.
//!
//! The product restores only into a real directory. That happens while simulated time stands still, and the result is copied.

use std::{error::Error, fs, path::Path, sync::Arc, thread};

use tidemark_raft::{
    Identity,
    backup::{self, Reader, Target},
    vfs::{RealVfs, Vfs},
};
use tidemark_storage::{
    Direction, Engine, KeyRange,
    contract::{Batch, Durability},
    model::ModelEngine,
};

use crate::simulation::{
    cluster::Cluster,
    node::{DATA_DIR, Node},
};

/// Takes all nodes down, and replaces their disks.
pub(super) fn restore(cluster: &mut Cluster, file: &[u8], segment_bytes: u32) -> Result<(), Box<dyn Error>> {
    cluster.wipe();
    let members = std::mem::take(&mut cluster.members);
    for node in cluster.nodes.values() {
        let directory = tempfile::tempdir()?;
        let target = Target {
            data_dir: directory.path().to_owned(),
            node_id: node.id(),
            cluster: Some([1; 16]),
            group_id: 0,
            members: members.clone(),
            engine: Arc::new(ModelEngine::default()),
            segment_bytes,
        };
        // It blocks on futures, which a thread of the runtime must not.
        let restore = || backup::restore(Reader::open(file)?, &target, drop);
        thread::scope(|scope| scope.spawn(restore).join()).expect("a restore does not panic")?;
        copy(&target, node)?;
    }
    Ok(())
}

/// Copies a founder's directory to the empty disks of a node.
pub(super) fn copy(from: &Target, to: &Node) -> Result<(), Box<dyn Error>> {
    let (vfs, data_dir) = (to.disk().vfs(), Path::new(DATA_DIR));
    for folder in ["kv", "log"] {
        let entries = fs::read_dir(from.data_dir.join(folder))?;
        let mut entries = entries.collect::<Result<Vec<_>, _>>()?;
        entries.retain(|entry| entry.path().is_file());
        entries.sort_by_key(fs::DirEntry::file_name);
        let folder = data_dir.join(folder);
        vfs.create_directory(&folder)?;
        for entry in entries {
            let file = vfs.create(&folder.join(entry.file_name()))?;
            file.write_at(0, &fs::read(entry.path())?)?;
            file.sync_data()?;
        }
        vfs.sync_directory(&folder)?;
    }
    let identity = Identity::read(&RealVfs, &from.data_dir)?.ok_or("the directory has no identity")?;
    // The id of the store is the only unseeded number.
    Identity { store_id: u128::from(to.id()).to_le_bytes(), ..identity }.write(&vfs, data_dir)?;
    let database = Path::new("kv").join(fs::read_to_string(from.data_dir.join("kv/CURRENT"))?.trim());
    let (view, mut batch) = (from.engine.open(&from.data_dir.join(&database))?.snapshot()?, Batch::new());
    for row in view.rows(&KeyRange::ALL, Direction::Ascending)? {
        let (key, value) = row?;
        batch.put(key, value);
    }
    Ok(to.engine().create(&data_dir.join(&database))?.commit(batch, Durability::Flushed)?)
}
