//! Checks that the database holds what the newest applied entries of the log wrote.

use std::{
    collections::{BTreeSet, VecDeque},
    path::Path,
};

use bytes::Bytes;
use tidemark_state_machine::{
    Command, Fault, PositionReader, StateMachine,
    command::{AppendRequest, PositionAction},
    first_format::is_first_format,
};
use tidemark_storage::{
    Direction, Durability, Engine, KeyRange, Snapshot,
    model::{ModelDisk, ModelEngine},
    tables,
};

use super::rows::Rows;
use crate::log::{InspectedRecord, Kind};

/// At most this many bytes of the log are kept in memory.
const BYTES_MAX: usize = 64 << 20;

struct Entry {
    index: u64,
    term: u64,
    command: Option<Bytes>,
}

impl Entry {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.command.as_ref().map_or(0, Bytes::len)
    }
}

/// Consecutive entries up to the applied one.
pub(super) struct Entries {
    applied_index: u64,
    group_id: u32,
    entries: VecDeque<Entry>,
    bytes: usize,
}

impl Entries {
    pub(super) fn new(applied_index: u64, group_id: u32) -> Self {
        Self { applied_index, group_id, entries: VecDeque::new(), bytes: 0 }
    }

    /// Takes the next record of the log.
    pub(super) fn add(&mut self, record: &InspectedRecord<'_>) {
        if !matches!(record.kind, Kind::Blank | Kind::Command | Kind::Membership)
            || record.index > self.applied_index
        {
            return;
        }
        // An entry replaces those that a new leader cut off, and all that stand before a snapshot.
        while let Some(replaced) = self.entries.pop_back_if(|last| last.index + 1 != record.index) {
            self.bytes -= replaced.bytes();
        }
        let command = (record.kind == Kind::Command).then(|| Bytes::copy_from_slice(record.payload));
        let entry = Entry { index: record.index, term: record.term, command };
        self.bytes += entry.bytes();
        self.entries.push_back(entry);
        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes -= oldest.bytes();
        }
    }

    /// Compares the entries from `first_index` on with a database that has applied an entry of `applied_term`.
    pub(super) fn check(mut self, rows: &Rows<'_>, first_index: u64, applied_term: u64) -> Result<(), Fault> {
        self.entries.retain(|entry| entry.index >= first_index);
        // After a snapshot the log may hold entries that were never committed.
        if self
            .entries
            .back()
            .is_none_or(|last| (last.index, last.term) != (self.applied_index, applied_term))
        {
            return Ok(());
        }
        // Newest first, because a source that was deleted later proves nothing.
        let mut deleted = BTreeSet::new();
        for entry in self.entries.iter().rev() {
            match self.command(entry)? {
                Some(Command::AppendBatch(mut batch)) => {
                    for AppendRequest { boundary, tracking, .. } in &mut batch.requests {
                        tracking.take_if(|tracking| {
                            deleted.contains(&(*boundary, PositionReader::Source(tracking.source.clone())))
                        });
                    }
                    rows.check_batch(entry.index, &batch)?;
                }
                Some(Command::CommitPositions(positions)) => {
                    deleted.extend(
                        positions
                            .commits
                            .into_iter()
                            .filter(|commit| commit.action == PositionAction::Delete)
                            .map(|commit| (commit.boundary, commit.reader)),
                    );
                }
                _ => {}
            }
        }
        let is_whole = self.entries.front().is_some_and(|first| first.index == 0);
        if is_whole && !is_first_format(rows.view)? { self.replay(rows) } else { Ok(()) }
    }

    /// Applies the whole history in memory, and compares every row.
    fn replay(&self, rows: &Rows<'_>) -> Result<(), Fault> {
        let db = ModelEngine::new(ModelDisk::new()).create(Path::new("replay"))?;
        let mut machine = StateMachine::new();
        for entry in &self.entries {
            let mut chunk = machine.begin(&*db)?;
            if let Some(command) = self.command(entry)? {
                chunk.apply(entry.term, &command)?;
            }
            db.commit(chunk.finish(Bytes::new())?.batch, Durability::Flushed)?;
        }
        let replayed = db.snapshot()?;
        let (mut expected, mut found) = (written_by_commands(&*replayed)?, written_by_commands(rows.view)?);
        loop {
            let pair = [expected.next().transpose()?, found.next().transpose()?];
            let Some((key, _)) = pair.iter().flatten().min() else { return Ok(()) };
            if pair[0] != pair[1] {
                let table = tables::TABLES.iter().find(|(tag, _)| key.first() == Some(tag));
                let table = table.map_or("unknown", |(_, name)| name);
                return Err(
                    rows.damage(format!("a row of the table \"{table}\" is not what the log has written"))
                );
            }
        }
    }

    fn command(&self, entry: &Entry) -> Result<Option<Command>, Fault> {
        entry.command.clone().map(|command| Command::decode(command, self.group_id)).transpose()
    }
}

fn written_by_commands(view: &dyn Snapshot) -> Result<tidemark_storage::Rows<'_>, Fault> {
    let others = [tables::format_key(), tables::raft_applied_key(), tables::raft_membership_key()];
    let rows = view.rows(&KeyRange::ALL, Direction::Ascending)?;
    Ok(Box::new(rows.filter(move |row| {
        !row.as_ref().is_ok_and(|(key, _)| tables::is_local(key) || others.contains(key))
    })))
}
