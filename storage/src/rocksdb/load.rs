//! Bulk loading: sorted rows become table files, which the database takes over in one step.

use std::{
    fs::{self, File},
    path::PathBuf,
    sync::Arc,
};

use bytes::Bytes;
use rocksdb::{IngestExternalFileOptions, Options, SstFileWriter};
use self_cell::self_cell;

use crate::{
    bulk_load::LoadChecks,
    contract::{BulkLoad, Snapshot},
    error::{Error, Result},
};

use super::{checkpoint, compression, database::Shared, families::Family, fault};

/// A file is synced in steps of this size. One sync of all of it would stall the log of any node on the same disk.
const SYNC_BYTES: usize = 1 << 20;

self_cell!(
    struct Writer {
        owner: (Arc<Shared>, Options),
        #[covariant]
        dependent: SstFileWriter,
    }
);

/// A table file that is being written.
struct Table {
    family: Family,
    writer: Writer,
    file: PathBuf,
    bytes: usize,
}

impl Table {
    fn create(shared: Arc<Shared>, family: Family, file: PathBuf) -> Result<Self> {
        let options = compression::for_load(&shared, family);
        let writer = Writer::try_new((shared, options), |(_, options)| {
            let writer = SstFileWriter::create(options);
            writer.open(&file).map(|()| writer)
        });
        let writer = writer.map_err(|error| fault("write", &file, error))?;
        Ok(Self { family, writer, file, bytes: 0 })
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        let steps = self.bytes / SYNC_BYTES;
        self.bytes += key.len() + value.len();
        let put = self.writer.with_dependent_mut(|_, writer| writer.put(key, value));
        put.map_err(|error| fault("write", &self.file, error))?;
        if self.bytes / SYNC_BYTES > steps && self.writer.borrow_owner().0.is_on_disk() {
            let synced = File::open(&self.file).and_then(|file| file.sync_data());
            synced.map_err(|error| Error::io("sync", &self.file, error))?;
        }
        Ok(())
    }

    /// Syncs the file, which has at least one row.
    fn finish(mut self) -> Result<(Family, PathBuf)> {
        let finished = self.writer.with_dependent_mut(|_, writer| writer.finish());
        finished.map_err(|error| fault("write", &self.file, error))?;
        Ok((self.family, self.file))
    }
}

pub(super) struct Load {
    shared: Arc<Shared>,
    checks: LoadChecks,
    table: Option<Table>,
    files: Vec<(Family, PathBuf)>,
}

impl Load {
    pub(super) fn begin(shared: Arc<Shared>, now: &dyn Snapshot) -> Result<Self> {
        let checks = LoadChecks::begin(shared.dir(), now)?;
        Ok(Self { shared, checks, table: None, files: Vec::new() })
    }

    fn finish_table(&mut self) -> Result<()> {
        self.files.extend(self.table.take().map(Table::finish).transpose()?);
        Ok(())
    }
}

impl BulkLoad for Load {
    fn put(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        self.checks.check(&key, &value)?;
        let family = Family::of(&key);
        let file_bytes = self.shared.tuning().files.file_bytes;
        // The compressed size counts, as in a compaction: each file costs a dictionary and a descriptor.
        let is_full = |table: &Table| table.writer.borrow_dependent().file_size() >= file_bytes;
        if self.table.as_ref().is_some_and(|table| is_full(table) || table.family != family) {
            self.finish_table()?;
        }
        let table = match &mut self.table {
            Some(table) => table,
            none => {
                let file = self.shared.dir().join(format!("load-{:06}.sst", self.files.len()));
                none.insert(Table::create(Arc::clone(&self.shared), family, file)?)
            }
        };
        table.put(&key, &value)
    }

    fn finish(mut self: Box<Self>) -> Result<()> {
        self.finish_table()?;
        let mut options = IngestExternalFileOptions::default();
        // RocksDB moves a file by a hard link, and copies it instead only after some kinds of refusal.
        let moves = !self.shared.is_on_disk() || checkpoint::can_link(self.shared.dir());
        options.set_move_files(moves);
        for family in Family::ALL {
            let files = self.files.iter().filter(|(of, _)| *of == family).map(|(_, file)| file);
            let files: Vec<_> = files.collect();
            if !files.is_empty() {
                let db = self.shared.db();
                let taken = db.ingest_external_file_cf_opts(family.handle(db), &options, files);
                taken.map_err(|error| fault("load table files into", self.shared.dir(), error))?;
            }
        }
        if !moves {
            for (_, file) in &self.files {
                fs::remove_file(file).map_err(|error| Error::io("remove", file, error))?;
            }
        }
        self.shared.flush()
    }
}
