//! A database whose disk can be broken while a member uses it.

use std::{
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering::SeqCst},
    },
    time::Duration,
};

use bytes::Bytes;
use tidemark_storage::{
    contract::{Batch, BulkLoad, Db, Durability, Engine, Snapshot},
    error::{Error, Result},
    model::{ModelDisk, ModelEngine},
};

/// What is wrong with the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Trouble {
    None,
    /// It refuses writes.
    Writes,
    /// It refuses syncs.
    Syncs,
    /// It is full.
    Space,
    /// Writes wait until it is over.
    Hangs,
}

/// An engine on a disk that can be broken.
#[derive(Clone, Debug)]
pub struct Breakable {
    engine: ModelEngine,
    trouble: Arc<AtomicU8>,
}

impl Breakable {
    pub fn new(disk: ModelDisk) -> Self {
        Self { engine: ModelEngine::new(disk), trouble: Arc::default() }
    }

    pub fn has(&self, trouble: Trouble) {
        self.trouble.store(trouble as u8, SeqCst);
    }

    fn opened(&self, db: Arc<dyn Db>) -> Arc<dyn Db> {
        Arc::new(Database { db, trouble: Arc::clone(&self.trouble) })
    }
}

impl Engine for Breakable {
    fn name(&self) -> &'static str {
        self.engine.name()
    }

    fn create(&self, dir: &Path) -> Result<Arc<dyn Db>> {
        Ok(self.opened(self.engine.create(dir)?))
    }

    fn open(&self, dir: &Path) -> Result<Arc<dyn Db>> {
        Ok(self.opened(self.engine.open(dir)?))
    }

    fn exists(&self, dir: &Path) -> Result<bool> {
        self.engine.exists(dir)
    }

    fn destroy(&self, dir: &Path) -> Result<()> {
        self.engine.destroy(dir)
    }
}

struct Database {
    db: Arc<dyn Db>,
    trouble: Arc<AtomicU8>,
}

impl Database {
    fn before_write(&self) -> Result<()> {
        while self.trouble.load(SeqCst) == Trouble::Hangs as u8 {
            std::thread::sleep(Duration::from_millis(5));
        }
        self.disk("write to", &[Trouble::Writes, Trouble::Space])
    }

    fn disk(&self, action: &'static str, troubles: &[Trouble]) -> Result<()> {
        let trouble = self.trouble.load(SeqCst);
        match troubles.iter().find(|kind| **kind as u8 == trouble) {
            None => Ok(()),
            Some(Trouble::Space) => {
                Err(Error::io(action, Path::new("/data/kv"), io::ErrorKind::StorageFull.into()))
            }
            Some(_) => Err(Error::io(action, Path::new("/data/kv"), io::Error::from_raw_os_error(5))),
        }
    }
}

struct Load {
    database: Arc<Database>,
    load: Box<dyn BulkLoad>,
}

impl BulkLoad for Load {
    fn put(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        self.database.before_write()?;
        self.load.put(key, value)
    }

    fn finish(self: Box<Self>) -> Result<()> {
        self.database.disk("sync", &[Trouble::Syncs])?;
        self.load.finish()
    }
}

impl Db for Database {
    fn engine(&self) -> &'static str {
        self.db.engine()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        self.db.get(key)
    }

    fn commit(&self, batch: Batch, durability: Durability) -> Result<()> {
        self.before_write()?;
        self.db.commit(batch, durability)
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        self.db.snapshot()
    }

    fn flush(&self) -> Result<()> {
        self.disk("sync", &[Trouble::Syncs])?;
        self.db.flush()
    }

    fn durable_applied(&self) -> Result<Option<Bytes>> {
        self.db.durable_applied()
    }

    fn bulk_load(self: Arc<Self>) -> Result<Box<dyn BulkLoad>> {
        let load = Arc::clone(&self.db).bulk_load()?;
        Ok(Box::new(Load { database: self, load }))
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
}
