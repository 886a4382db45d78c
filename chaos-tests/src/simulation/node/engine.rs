//! The model with checkpoints. They are files on the node's disk, so crashes treat them as they treat all files.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use prost::bytes::{Buf, BufMut, Bytes};
use tidemark_raft::vfs::{self, Access, Vfs};
use tidemark_storage::{
    Batch, Db, Direction, Durability, Engine, Error, KeyRange, Result, Snapshot,
    contract::BulkLoad,
    files::{Files, Rewrite, RewriteStep},
    model::ModelEngine,
};

/// One key in so many begins a file. Files without a changed row are the same in each checkpoint.
const ROWS_PER_FILE: u8 = 64;

/// More checkpoints are never sent at once.
const OUTGOING_MAX: u64 = 16;

/// Every third node has no checkpoints, so it copies for a scrub, and exchanges rows with the others.
pub(in crate::simulation) fn of_node(id: u64, model: ModelEngine, vfs: Arc<dyn Vfs>) -> Arc<dyn Engine> {
    if id.is_multiple_of(3) { Arc::new(model) } else { Arc::new(FileEngine { model, vfs }) }
}

/// The directories in `kv` that can have files of checkpoints, if no database has a higher number than `last`.
pub(in crate::simulation) fn directories(kv: &Path, last: u64) -> impl Iterator<Item = PathBuf> {
    let databases = (1..=last).map(|number| kv.join(format!("db-{number}")));
    databases.chain(with_slots(&kv.join("outgoing"))).chain([kv.join("incoming")])
}

fn with_slots(dir: &Path) -> Vec<PathBuf> {
    let slots =
        (1..=OUTGOING_MAX).filter(|_| dir.ends_with("outgoing")).map(|slot| dir.join(slot.to_string()));
    slots.chain([dir.to_owned()]).collect()
}

#[derive(Debug)]
struct FileEngine {
    model: ModelEngine,
    vfs: Arc<dyn Vfs>,
}

impl FileEngine {
    fn with_files(&self, db: Arc<dyn Db>) -> Arc<dyn Db> {
        Arc::new(FileDb { db, vfs: Arc::clone(&self.vfs) })
    }

    fn load(&self, dir: &Path, into: &ModelEngine) -> Result<Arc<dyn Db>> {
        let mut batch = Batch::new();
        let mut read = || {
            for name in self.vfs.list(dir)? {
                let mut rest = Bytes::copy_from_slice(&vfs::read_whole(
                    &*self.vfs.open(&dir.join(name), Access::Read)?,
                )?);
                while rest.has_remaining() {
                    let [key, value] = [(); 2].map(|()| {
                        let length = rest.get_u32();
                        rest.split_to(length as usize)
                    });
                    batch.put(key, value);
                }
            }
            Ok(())
        };
        read().map_err(|error| Error::io("read", dir, error))?;
        let db = into.create(dir)?;
        db.commit(batch, Durability::Flushed).map(|()| db)
    }

    fn unlink_all(&self, dir: &Path) -> io::Result<()> {
        let is_there = self.vfs.exists(dir)?;
        let names = if is_there { self.vfs.list(dir)? } else { Vec::new() };
        names.iter().try_for_each(|name| self.vfs.unlink(&dir.join(name)))?;
        if names.is_empty() { Ok(()) } else { self.vfs.sync_directory(dir) }
    }
}

impl Engine for FileEngine {
    fn name(&self) -> &'static str {
        self.model.name()
    }

    fn create(&self, dir: &Path) -> Result<Arc<dyn Db>> {
        Ok(self.with_files(self.model.create(dir)?))
    }

    fn open(&self, dir: &Path) -> Result<Arc<dyn Db>> {
        let db = if self.model.exists(dir)? { self.model.open(dir) } else { self.load(dir, &self.model) };
        Ok(self.with_files(db?))
    }

    fn inspect(&self, dir: &Path) -> Result<Arc<dyn Snapshot>> {
        if self.model.exists(dir)? {
            self.model.inspect(dir)
        } else {
            self.load(dir, &ModelEngine::default())?.snapshot()
        }
    }

    fn exists(&self, dir: &Path) -> Result<bool> {
        self.model.exists(dir)
    }

    fn destroy(&self, dir: &Path) -> Result<()> {
        self.model.destroy(dir)?;
        with_slots(dir)
            .iter()
            .try_for_each(|dir| self.unlink_all(dir))
            .map_err(|error| Error::io("remove", dir, error))
    }
}

#[derive(Clone)]
struct FileDb {
    db: Arc<dyn Db>,
    vfs: Arc<dyn Vfs>,
}

impl Files for FileDb {
    fn checkpoint(&self, dir: &Path) -> Result<()> {
        self.db.flush()?;
        let (view, mut files) = (self.db.snapshot()?, Vec::<(String, Vec<u8>)>::new());
        for row in view.rows(&KeyRange::ALL, Direction::Ascending)? {
            let (key, value) = row?;
            let hash = blake3::hash(&key);
            if files.is_empty() || hash.as_bytes()[31].is_multiple_of(ROWS_PER_FILE) {
                files.push((format!("{:.16}.rows", hash.to_hex().as_str()), Vec::new()));
            }
            for part in [key, value] {
                let content = &mut files.last_mut().expect("there is a file").1;
                content.put_u32(part.len().try_into().expect("a row is small"));
                content.put_slice(&part);
            }
        }
        let write = || {
            self.vfs.create_directory(dir)?;
            for (name, content) in files {
                let file = self.vfs.create(&dir.join(name))?;
                file.write_at(0, &content)?;
                file.sync_all()?;
            }
            self.vfs.sync_directory(dir)
        };
        write().map_err(|error| Error::io("make a checkpoint in", dir, error))
    }

    /// The model keeps no removed rows, so only the time that a rewrite takes is simulated.
    fn rewrite(&self) -> Box<dyn Rewrite> {
        let rewrote = RewriteStep::Rewrote { bytes: 1_000, left_bytes: 0 };
        Box::new(Steps(vec![rewrote, RewriteStep::WaitsForEngine, RewriteStep::WaitsForViews]))
    }
}

struct Steps(Vec<RewriteStep>);

impl Rewrite for Steps {
    fn step(&mut self) -> Result<RewriteStep> {
        Ok(self.0.pop().unwrap_or(RewriteStep::Done))
    }
}

impl Db for FileDb {
    fn engine(&self) -> &'static str {
        self.db.engine()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        self.db.get(key)
    }

    fn commit(&self, batch: Batch, durability: Durability) -> Result<()> {
        self.db.commit(batch, durability)
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        self.db.snapshot()
    }

    fn flush(&self) -> Result<()> {
        self.db.flush()
    }

    fn durable_applied(&self) -> Result<Option<Bytes>> {
        self.db.durable_applied()
    }

    fn bulk_load(self: Arc<Self>) -> Result<Box<dyn BulkLoad>> {
        Arc::clone(&self.db).bulk_load()
    }

    fn verify(&self) -> Result<()> {
        self.db.verify()
    }

    fn disk_bytes(&self) -> Result<u64> {
        self.db.disk_bytes()
    }

    fn statistics(&self) -> Vec<(String, u64)> {
        self.db.statistics()
    }

    fn files(&self) -> Option<Arc<dyn Files>> {
        Some(Arc::new(self.clone()))
    }
}
