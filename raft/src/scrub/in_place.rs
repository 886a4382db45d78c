//! A scrub without a second database: the engine rewrites some files, and the member switches to a checkpoint (ADR 063).

use std::sync::Arc;

use tidemark_state_machine::{
    Fault,
    scrub::{Scrubs, has_leftovers, needs_copy},
    seeded,
};
use tidemark_storage::{
    Db,
    files::{Files, RewriteStep},
};
use tokio::time::sleep;

use super::{POLL_INTERVAL, Result, ScrubError};
use crate::Handle;

pub(crate) const REWRITES: &str = "rewrites its files";

/// The compactions of a scrub in place are expected to need this part of the database's size.
const ROOM_DIVISOR: u64 = 10;

/// The files of `db`, unless its next scrub has to copy the rows. Blocks on disk.
pub(crate) fn rewritable(db: &dyn Db) -> std::result::Result<Option<Arc<dyn Files>>, Fault> {
    Ok(if needs_copy(db)? { None } else { db.files() })
}

/// The free bytes that should be left for the next scrub of `db`. Blocks on disk.
pub(crate) fn room_to_leave(db: &dyn Db) -> std::result::Result<u64, Fault> {
    Ok(db.disk_bytes()? / if rewritable(db)?.is_some() { ROOM_DIVISOR } else { 1 })
}

impl Handle {
    /// Returns the same as [`replace_database`](Self::replace_database), or nothing if that has to do the scrub.
    pub(super) async fn rewrite_database(
        &self,
        report: &(dyn Fn(&str) + Sync),
        must_stop: &(dyn Fn() -> bool + Sync),
    ) -> Result<Option<(u64, u64)>> {
        let begun = self.on_disk(|replica| {
            // It is read first, so a replacement in between counts as one after it.
            let number = replica.databases.number();
            let db = replica.databases.current();
            let view = db.snapshot()?;
            let (id, has_leftovers) = (Scrubs::read(&*view)?.wanted, has_leftovers(&*view)?);
            Ok(rewritable(&*db)?.map(|files| (files.rewrite(), files, number, id, has_leftovers)))
        });
        let Some((mut rewrite, files, number, id, has_leftovers)) = begun.await? else { return Ok(None) };
        if has_leftovers {
            return Err(ScrubError::Leftovers);
        }
        report(REWRITES);
        let (segment, environment) = (self.log().roll().await?, &self.inner.replica.environment);
        let (mut pace, mut operation) = (self.copy_pace(), None);
        loop {
            if must_stop() {
                return Err(ScrubError::Interrupted);
            }
            let step;
            (step, rewrite) = environment.blocking(move || (rewrite.step(), rewrite)).await;
            match step.map_err(Fault::from)? {
                RewriteStep::Done => break,
                RewriteStep::Rewrote { bytes, left_bytes } => {
                    report(REWRITES);
                    let operation = operation.get_or_insert_with(|| self.operations().begin(REWRITES, 0));
                    operation.advance(bytes, left_bytes);
                    pace.sent(bytes.try_into().unwrap_or(usize::MAX));
                    pace.wait().await;
                    continue;
                }
                RewriteStep::WaitsForViews => {
                    report("waits until its older readers, such as backups, have ended")
                }
                RewriteStep::WaitsForEngine => {}
                RewriteStep::WaitsForRoom(bytes) => return Err(ScrubError::NoRoomToRewrite(bytes)),
                _ => {
                    tracing::warn!(
                        "the engine cannot show that its files are clean, so the scrub copies all rows"
                    );
                    return self.check_room_for_copy().await.map(|()| None);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        drop((rewrite, operation));
        if !seeded!(ScrubSkipsSwitch) {
            report("switches to its rewritten files");
            let replica = Arc::clone(&self.inner.replica);
            environment.blocking(move || replica.switch_to_checkpoint(&*files, number)).await?;
        }
        Ok(Some((id, segment)))
    }
}
