//! Restores a backup onto simulated disks.
//!
//! The product restores only into a real directory. That happens while simulated time stands still, and the result is copied.

use std::{collections::BTreeMap, error::Error, fs, path::Path, sync::Arc, thread};

use tidemark_raft::{
    Identity,
    backup::{self, Reader, Target},
    vfs::Vfs,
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

const FIRST_DATABASE: &str = "kv/db-1";

/// Takes all nodes down, and replaces their disks.
pub(super) fn restore(cluster: &mut Cluster, file: &[u8], segment_bytes: u32) -> Result<(), Box<dyn Error>> {
    let members = BTreeMap::from_iter(cluster.nodes.keys().map(|id| (*id, format!("peer-{id}"))));
    for node in cluster.nodes.values_mut() {
        *node = node.wiped();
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
        let restored =
            thread::scope(|scope| scope.spawn(restore).join()).expect("a restore does not panic")?;
        copy(&target, node)?;
        // The id of the store is the only unseeded number.
        let identity = Identity { store_id: u128::from(node.id()).to_le_bytes(), ..restored.identity };
        identity.write(&node.disk().vfs(), Path::new(DATA_DIR))?;
    }
    cluster.members.clear();
    Ok(())
}

fn copy(from: &Target, to: &Node) -> Result<(), Box<dyn Error>> {
    let (vfs, data_dir) = (to.disk().vfs(), Path::new(DATA_DIR));
    for folder in ["kv", "log"] {
        let entries = fs::read_dir(from.data_dir.join(folder))?;
        let mut entries = entries.collect::<Result<Vec<_>, _>>()?;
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
    let (view, mut batch) =
        (from.engine.open(&from.data_dir.join(FIRST_DATABASE))?.snapshot()?, Batch::new());
    for row in view.rows(&KeyRange::ALL, Direction::Ascending)? {
        let (key, value) = row?;
        batch.put(key, value);
    }
    Ok(to.engine().create(&data_dir.join(FIRST_DATABASE))?.commit(batch, Durability::Flushed)?)
}
