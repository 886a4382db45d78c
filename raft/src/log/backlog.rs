//! Keeps the commands of entries that wait to be applied out of memory.
//!
//! openraft collects a whole committed range before it applies the first entry, and up to 1,024 ranges ahead of that. After a
//! restart, or behind a slow database, these are gigabytes. It gets large ranges without their commands, and apply reads them again.

use std::{io, sync::Arc, vec};

use super::{
    Error, LogHandle,
    reader::{RUN_BYTES_MAX, to_io_error},
};
use crate::{
    convert,
    types::{EncodedCommand, Entry, Payload},
};

/// A range keeps at most this many bytes.
const KEPT_BYTES_MAX: u64 = 16 << 10;

/// Empties the commands in a piece of a range. All or none, because they share the buffer that they were read into.
pub(super) fn omit_commands(piece: &mut [Entry], is_first: bool) {
    if is_first && piece.iter().map(convert::entry_bytes).sum::<u64>() <= KEPT_BYTES_MAX {
        return;
    }
    for entry in piece {
        if let Payload::Normal(command) = &mut entry.payload {
            *command = EncodedCommand::default();
        }
    }
}

/// Reads omitted commands, for entries in the order of the log.
#[derive(Default)]
pub(crate) struct Backlog {
    read_ahead: vec::IntoIter<Entry>,
}

impl Backlog {
    /// `entry` with its command. At least `following` committed entries come after it.
    pub(crate) async fn complete(
        &mut self,
        log: &LogHandle,
        entry: Entry,
        following: usize,
    ) -> io::Result<Entry> {
        if !matches!(&entry.payload, Payload::Normal(command) if command.0.is_empty()) {
            return Ok(entry);
        }
        let is_wanted = |read: &Entry| read.log_id == entry.log_id;
        if let Some(read) = self.read_ahead.find(is_wanted) {
            return Ok(read);
        }
        let (start, end) = (entry.log_id.index, entry.log_id.index + 1 + following as u64);
        let piece = log.reader().read_limited(start, end, RUN_BYTES_MAX).await.map_err(to_io_error)?;
        let found = piece.first().map_or(end, |first| first.log_id.index);
        self.read_ahead = piece.into_iter();
        self.read_ahead
            .find(is_wanted)
            .ok_or_else(|| to_io_error(Arc::new(Error::Gap { found, expected: start })))
    }
}
