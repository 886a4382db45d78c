//! Reads the events of an input on a thread of its own, a bounded distance ahead of the import.

use std::collections::VecDeque;

use prost::Message;
use tidemark_proto::v1::{EventToSave, event_to_save::Delivery};
use tokio::sync::mpsc;

use super::{
    identity,
    input::{Conversions, Doubt, Doubts, Input, LineError, Prefix, Purpose, Record},
    tally::Named,
};
use crate::{arguments::time::moment, exit::CliError};

/// A batch is closed at this size, so that large events stay below what a server takes in one save.
pub const MAX_BATCH_BYTES: usize = 4 << 20;

/// Batches read ahead of the ones that are being saved.
const READ_AHEAD: usize = 4;

/// As seconds these are the years from 2001 on; as milliseconds they end in 1973.
const SECONDS_SINCE_1970: std::ops::Range<i64> = 1_000_000_000..100_000_000_000;

/// What to do with invalid lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invalid {
    /// Stop at the first one.
    Stop,
    /// Leave them out and count them.
    Skip,
}

/// One valid event of the input.
#[derive(Clone, Debug)]
pub struct Entry {
    pub event: EventToSave,
    /// Where it begins, from 1.
    pub line: u64,
    /// Its [identity](identity::digest).
    pub digest: blake3::Hash,
    pub bytes: usize,
    /// The input up to its end.
    pub prefix: Option<Prefix>,
}

impl Entry {
    /// The event of `line`.
    pub fn new(event: EventToSave, line: u64, prefix: Option<Prefix>) -> Self {
        Self { digest: identity::digest(&event), bytes: event.encoded_len(), event, line, prefix }
    }
}

#[derive(Default)]
struct Chunk {
    entries: Vec<Entry>,
    bytes: usize,
    invalid: Named,
}

/// The events that the import has not taken yet.
pub struct Entries {
    chunks: mpsc::Receiver<Result<Chunk, CliError>>,
    ahead: VecDeque<Entry>,
    invalid: Named,
}

impl Entries {
    /// Begins to read. Events are handed over `at_once`, or at the end of the input. The reader stops when this is dropped.
    pub fn read(input: Input, at_once: usize, invalid: Invalid) -> Self {
        let (sender, chunks) = mpsc::channel(READ_AHEAD);
        tokio::task::spawn_blocking(move || {
            let (mut reader, mut chunk, mut stopped) =
                (Reader::new(&input, invalid), Chunk::default(), Ok(()));
            let read = input.read(&mut |record| {
                stopped = reader.add(record, &mut chunk);
                let is_full = chunk.entries.len() >= at_once || chunk.bytes >= MAX_BATCH_BYTES;
                stopped.is_ok() && (!is_full || sender.blocking_send(Ok(std::mem::take(&mut chunk))).is_ok())
            });
            let ended = reader.raise_doubts().and(read).and(stopped);
            if ended.is_ok() {
                reader.conversions.warn_of_unseen();
            }
            // A send fails only if the import has already ended.
            let _ = sender.blocking_send(Ok(chunk));
            if let Err(error) = ended {
                let _ = sender.blocking_send(Err(error));
            }
        });
        Self { chunks, ahead: VecDeque::new(), invalid: Named::default() }
    }

    /// An input of these events.
    #[cfg(test)]
    pub fn of(entries: impl IntoIterator<Item = Entry>) -> Self {
        Self { chunks: mpsc::channel(1).1, ahead: entries.into_iter().collect(), invalid: Named::default() }
    }

    /// The next `events` events, which stay. They are fewer at the end of the input, and after they have reached `bytes`.
    ///
    /// # Errors
    /// The input is wrong before that.
    pub async fn peek(&mut self, events: usize, bytes: usize) -> Result<&[Entry], CliError> {
        let (mut count, mut size) = (0, 0);
        while count < events && size < bytes {
            if let Some(entry) = self.ahead.get(count) {
                (count, size) = (count + 1, size + entry.bytes);
                continue;
            }
            let Some(chunk) = self.chunks.recv().await.transpose()? else { break };
            self.ahead.extend(chunk.entries);
            self.invalid.append(chunk.invalid);
        }
        Ok(&self.ahead.make_contiguous()[..count])
    }

    /// Takes events that were peeked at.
    pub fn take(&mut self, events: usize) -> Vec<Entry> {
        self.ahead.drain(..events).collect()
    }

    /// The invalid lines that were read since the last call.
    pub fn take_invalid(&mut self) -> Named {
        std::mem::take(&mut self.invalid)
    }
}

/// Makes entries of the records of one input.
struct Reader<'a> {
    input: &'a Input,
    invalid: Invalid,
    conversions: Conversions<'a>,
    doubts: Doubts,
    /// Those about lines that are stored already.
    past_doubts: Doubts,
    has_seconds: bool,
    has_padded_type: bool,
}

impl<'a> Reader<'a> {
    fn new(input: &'a Input, invalid: Invalid) -> Self {
        let (conversions, doubts, past_doubts) =
            (Conversions::new(input), Doubts::default(), Doubts::default());
        Self { input, invalid, conversions, doubts, past_doubts, has_seconds: false, has_padded_type: false }
    }

    fn place(&self, line: u64) -> String {
        format!("{}:{line}", self.input.source.label())
    }

    fn add(
        &mut self,
        Record { line, event, prefix, cells, doubt }: Record<'_>,
        chunk: &mut Chunk,
    ) -> Result<(), CliError> {
        cells.iter().for_each(|cell| self.conversions.note_cell(*cell));
        let entry = event.and_then(|event| self.entry(event, line, prefix));
        for doubt in doubt.into_iter().chain(self.conversions.readings.end_row(line, entry.is_ok())) {
            if line > self.input.imported_lines {
                self.doubts.add(line, doubt);
            } else if !matches!(doubt, Doubt::Contradiction { .. })
                && self.past_doubts.add(line, doubt.clone())
            {
                self.input.warn(format!("{}: this was imported before, but {doubt}", self.place(line)));
            }
        }
        // A check goes on, so that it names all columns at once.
        if self.input.purpose != Purpose::Check {
            self.raise_doubts()?;
        }
        match entry {
            Ok(entry) => {
                self.warn_of_slips(&entry);
                chunk.bytes += entry.bytes;
                chunk.entries.push(entry);
            }
            Err(reason) if self.invalid == Invalid::Skip && !reason.is_ambiguous() => {
                chunk.invalid.add(|| format!("{}: {reason}", self.place(line)))
            }
            Err(reason) => return Err(CliError::Line { place: self.place(line), reason: reason.into() }),
        }
        Ok(())
    }

    fn raise_doubts(&mut self) -> Result<(), CliError> {
        let Some(&(line, _)) = self.doubts.0.first() else { return Ok(()) };
        Err(CliError::Line {
            place: self.place(line),
            reason: LineError::Doubtful(std::mem::take(&mut self.doubts)).into(),
        })
    }

    fn entry(&mut self, event: EventToSave, line: u64, prefix: Option<Prefix>) -> Result<Entry, LineError> {
        let digest = match self.input.purpose {
            Purpose::Check => blake3::Hash::from_bytes([0; 32]),
            _ if identity::counts_as_written(&event) => identity::digest(&event),
            _ => return Ok(Entry::new(self.conversions.convert(event)?, line, prefix)),
        };
        let event = self.conversions.convert(event)?;
        Ok(Entry { digest, bytes: event.encoded_len(), event, line, prefix })
    }

    fn warn_of_slips(&mut self, Entry { event, line, .. }: &Entry) {
        if let Some(Delivery::DeliverAtMs(at)) = event.delivery
            && SECONDS_SINCE_1970.contains(&at)
            && !std::mem::replace(&mut self.has_seconds, true)
        {
            self.input.warn(format!(
                "{}: deliver_at_ms {at} is {}, so the event happens at once; if these are seconds, write {at}000",
                self.place(*line),
                moment(at.unsigned_abs())
            ));
        }
        if event.event_type.trim() != event.event_type && !std::mem::replace(&mut self.has_padded_type, true)
        {
            self.input.warn(format!(
                "{}: the type {:?} has spaces around it, which queries must match too",
                self.place(*line),
                event.event_type
            ));
        }
    }
}
