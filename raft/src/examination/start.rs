//! The checks that a node makes at every start; they cost only a few reads.

use tidemark_state_machine::{Command, command::PositionAction};

use super::{Problem, rows::Rows};
use crate::{error::StartError, machine::Replica, types::Payload};

/// The check searches at most this many entries for the newest saves.
const ENTRIES_MAX: usize = 256;

/// Checks that the log reaches back to the database, and that the database has the newest saves that it has applied.
pub(crate) async fn check_at_start(replica: &Replica, group_id: u32) -> Result<(), StartError> {
    let dir = replica.databases.dir().to_owned();
    let progress = *replica.progress.borrow();
    let (applied, first) = (progress.index(), replica.log.purged_index().map_or(0, |purged| purged + 1));
    if applied + 1 < first {
        return Err(StartError::Consensus(Problem::Gap { applied, first }.to_string()));
    }
    let reader = replica.log.reader();
    for index in (first..=applied).rev().take(ENTRIES_MAX) {
        let read = reader.read_limited(index, index + 1, 0).await;
        let mut read =
            read.map_err(|source| StartError::LogAccess { dir: dir.with_file_name("log"), source })?;
        // After a snapshot the log may end earlier, or hold entries that were never committed.
        let Some(entry) = read.pop().filter(|entry| index < applied || Some(entry.log_id) == progress.log_id)
        else {
            break;
        };
        let Payload::Normal(command) = entry.payload else { continue };
        let command = Command::decode(command.0, group_id);
        // It may have deleted the source that the newest save has tracked.
        if let Ok(Command::CommitPositions(positions)) = &command
            && positions.commits.iter().any(|commit| commit.action == PositionAction::Delete)
        {
            break;
        }
        if let Ok(Command::AppendBatch(batch)) = command {
            let (db, place) = (replica.databases.current(), dir.clone());
            let check = move || Rows { view: &*db.snapshot()?, dir: &place }.check_batch(index, &batch);
            return replica
                .environment
                .blocking(check)
                .await
                .map_err(|source| StartError::State { dir, source });
        }
    }
    Ok(())
}
