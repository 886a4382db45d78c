//! Makes a data directory or a backup of a replayed state. The functions block on disk.

use std::{path::PathBuf, sync::Arc};

use tidemark_state_machine::StateDigest;
use tidemark_storage::{Batch, Db, Durability, tables};

use super::{GROUP, Replay, Result};
use crate::backup::{
    Header, Restored, Target,
    point::Point,
    restore::{NewDirectory, delete_table},
};

/// The data directory of a new cluster's founder. Unless it is finished, dropping it empties the directory.
pub struct Restoring<'a>(NewDirectory<'a>);

impl<'a> Restoring<'a> {
    /// The directory must be absent or empty.
    pub fn begin(target: &'a Target) -> Result<Self> {
        Ok(Self(NewDirectory::begin(target)?))
    }

    /// The empty database to replay into.
    pub fn database(&self) -> Arc<dyn Db> {
        self.0.databases.current()
    }

    /// All that it writes, in the order in which to remove it.
    pub fn paths(&self) -> Vec<PathBuf> {
        self.0.paths()
    }

    /// `digest` is that of `replay`. New event ids begin far above `highest_event_id`.
    pub fn finish(
        self,
        mut replay: Replay,
        digest: StateDigest,
        highest_event_id: u64,
        has_erased: bool,
    ) -> Result<Restored> {
        replay.finish_scrub(&self.0.databases, has_erased)?;
        Ok(self.0.finish(&replay.cursor.cluster_id, highest_event_id, digest)?)
    }
}

impl Replay {
    /// Removes the hashes of passwords and tokens.
    pub fn drop_credentials(&self) -> Result<()> {
        let mut batch = Batch::new();
        delete_table(&*self.db, tables::CREDENTIALS, &mut batch)?;
        Ok(self.db.commit(batch, Durability::Buffered)?)
    }

    /// The header of a backup of this state, without the number of its events.
    pub fn header(&self, credentials: bool) -> Result<Header> {
        let Point { applied, last_event_id, clock_ms } = Point::read(&*self.db)?;
        Ok(Header {
            cluster_id: self.cursor.cluster_id.clone(),
            group_id: GROUP,
            release: env!("CARGO_PKG_VERSION").to_owned(),
            taken_at_ms: clock_ms,
            applied,
            last_event_id,
            clock_ms,
            credentials,
            ..Header::default()
        })
    }
}
