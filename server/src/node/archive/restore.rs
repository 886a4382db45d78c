//! Restores a point of the archive, under the rules for erasures and credentials. The functions block on disk.

use std::{path::Path, sync::Arc};

use parking_lot::Mutex;
use tidemark_proto::{
    text::{archive as text, figures::counted},
    v1::EraseRequest,
};
use tidemark_raft::{
    Progress,
    archive::{Error, Plan, Replay, Restoring, Verified, Wanted},
    backup::Restored,
};
use tidemark_state_machine::{StateDigest, counters, erasure};
use tidemark_storage::Db;

use super::{open, refused};
use crate::{
    config::Config,
    node::{
        Leftovers, UnpackedBackup,
        offline::{clean_backup, restore::target},
    },
};

/// What is to be restored.
#[derive(Default)]
#[non_exhaustive]
pub struct Request {
    pub wanted: Wanted,
    /// `None`: the highest that the archive knows.
    pub highest_event_id: Option<u64>,
    /// Keeps passwords and tokens. A data directory with the latest state always has them.
    pub with_credentials: bool,
    /// Those after the point are applied to it.
    pub erasures: Vec<EraseRequest>,
    pub undo_erasures: bool,
}

/// What was restored.
#[non_exhaustive]
pub struct Point {
    /// For `--point`.
    pub token: String,
    pub progress: Progress,
    pub events: u64,
    pub digest: StateDigest,
    pub has_credentials: bool,
    pub replayed_erasures: u64,
    pub undone_erasures: Vec<String>,
}

/// A restore that has found its point.
pub struct Restore<'a> {
    pub plan: Plan,
    config: &'a Config,
    request: Request,
    report: &'a (dyn Fn(Progress) + Sync),
}

impl<'a> Restore<'a> {
    pub async fn new(
        config: &'a Config,
        request: Request,
        report: &'a (dyn Fn(Progress) + Sync),
    ) -> Result<Self, Error> {
        let restore =
            Self { plan: Plan::new(&open(config).await?, request.wanted).await?, config, request, report };
        if restore.highest_event_id() > restore.plan.tip().record().highest_event_id {
            return Err(refused("this --point is mistyped, or is from another archive"));
        }
        restore.undone_erasures(None).map(|_| restore)
    }

    /// Makes the data directory of a founder.
    pub async fn to_directory(&self) -> Result<(Point, Restored), Error> {
        let target = target(self.config).map_err(refused)?;
        let directory = Restoring::begin(&target)?;
        // Only now is the directory known to have had nothing else.
        let _leftovers = Leftovers::watch(directory.paths());
        let (replay, point) =
            self.replay(directory.database(), self.request.with_credentials || self.plan.is_latest()).await?;
        let restored =
            directory.finish(replay, point.digest, self.highest_event_id(), point.replayed_erasures > 0)?;
        Ok((point, restored))
    }

    /// Makes a temporary database below `parent`.
    pub async fn to_backup(&self, parent: &Path) -> Result<(Point, UnpackedBackup), Error> {
        let mut backup = UnpackedBackup::empty(parent, self.config).map_err(refused)?;
        let (replay, point) = self.replay(Arc::clone(&backup.db), self.request.with_credentials).await?;
        backup.header = replay.header(point.has_credentials)?;
        Ok((point, backup))
    }

    async fn replay(&self, db: Arc<dyn Db>, has_credentials: bool) -> Result<(Replay, Point), Error> {
        let replay = self.plan.run(db, self.report).await?;
        let (undone_erasures, later) =
            (self.undone_erasures(Some(&replay))?, self.plan.undone_erasures(Some(&replay)));
        let mut replayed_erasures = 0;
        for request in &self.request.erasures {
            // The file may know erasures that the archive has missed.
            if !erasure::is_in_effect(replay.database(), &request.id)? || later.contains(&*request.id) {
                let erased = clean_backup::erase(replay.database(), request);
                erased.map_err(|error| refused(format!("cannot replay erasure {}: {error}", request.id)))?;
                replayed_erasures += 1;
            }
        }
        if !has_credentials {
            replay.drop_credentials()?;
        }
        let point = Point {
            token: text::point(
                replay.timeline(),
                replay.progress().index(),
                self.highest_event_id(),
                has_credentials,
            ),
            progress: replay.progress(),
            events: counters::total(&*replay.database().snapshot()?)?.events,
            digest: replay.digest()?,
            has_credentials,
            replayed_erasures,
            undone_erasures,
        };
        Ok((replay, point))
    }

    fn highest_event_id(&self) -> u64 {
        self.request.highest_event_id.unwrap_or(self.plan.tip().record().highest_event_id)
    }

    fn undone_erasures(&self, replay: Option<&Replay>) -> Result<Vec<String>, Error> {
        let mut undone = self.plan.undone_erasures(replay);
        self.request.erasures.iter().for_each(|request| _ = undone.remove(&*request.id));
        match undone.first() {
            Some(first) if !self.request.undo_erasures => Err(refused(format!(
                "this point would undo {}, beginning with {first}: give the file of `erase --record` with --replay FILE, or bring \
                 the values back with --undo-erasures",
                counted(undone.len() as u64, "erasure")
            ))),
            _ => Ok(undone.into_iter().map(str::to_owned).collect()),
        }
    }
}

/// Checks all objects. With `scratch` it also replays them, in a temporary database below that directory.
pub async fn verify(config: &Config, scratch: Option<&Path>) -> Result<Verified, Error> {
    let archive = open(config).await?;
    let Some(parent) = scratch else { return archive.verify(None).await };
    let current = Mutex::new(None);
    let new_database =
        || Ok(Arc::clone(&current.lock().insert(UnpackedBackup::empty(parent, config).map_err(refused)?).db));
    archive.verify(Some(&new_database)).await
}
