//! Tells in which line a parser is that reads by itself, and bounds what it reads for one event.

use std::{
    cell::Cell,
    io::{self, BufRead, Read},
};

use super::{MAX_LINE_BYTES, Unreadable};

/// How far the parser has read.
#[derive(Debug, Default)]
pub struct Place {
    line: Cell<u64>,
    event_line: Cell<Option<u64>>,
    event_bytes: Cell<usize>,
    has_ended: Cell<bool>,
}

impl Place {
    /// The line of the last byte that was read, from 1.
    pub fn line(&self) -> u64 {
        self.line.get().max(1)
    }

    /// An event that is too long is reported where it begins, because that is where a quote or a bracket was left open.
    pub(super) fn unreadable(&self, error: io::Error) -> Unreadable {
        let begin = self.event_line.get().filter(|_| error.kind() == io::ErrorKind::FileTooLarge);
        Unreadable::io(begin.unwrap_or(self.line()), error)
    }

    /// Whether the parser has asked for more than there is.
    pub fn has_ended(&self) -> bool {
        self.has_ended.get()
    }

    /// The parser has finished an event of these `parts`: gives the line in which it began.
    pub fn finish<'a>(&self, parts: impl IntoIterator<Item = &'a [u8]>) -> u64 {
        self.event_line.set(None);
        self.event_bytes.set(0);
        let ends_line = |part: &[u8], at: usize| {
            part[at] == b'\n' || (part[at] == b'\r' && part.get(at + 1) != Some(&b'\n'))
        };
        let breaks: usize =
            parts.into_iter().map(|part| (0..part.len()).filter(|at| ends_line(part, *at)).count()).sum();
        self.line().saturating_sub(breaks as u64).max(1)
    }
}

/// Never hands out more than the rest of a line, so that a parser's buffer is not ahead by a line.
pub struct Counted<'a, R> {
    text: R,
    place: &'a Place,
    last: u8,
}

impl<'a, R> Counted<'a, R> {
    /// Counts from line 1.
    pub fn new(text: R, place: &'a Place) -> Self {
        Self { text, place, last: b'\n' }
    }
}

impl<R: BufRead> Read for Counted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.place.event_bytes.get() > MAX_LINE_BYTES {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let available = self.text.fill_buf()?;
        let piece = &available[..available.len().min(buffer.len())];
        let Some(piece) = piece.split_inclusive(|byte| matches!(byte, b'\n' | b'\r')).next() else {
            self.place.has_ended.set(available.is_empty());
            return Ok(0);
        };
        let length = piece.len();
        if self.last == b'\n' || (self.last == b'\r' && piece[0] != b'\n') {
            self.place.line.update(|line| line + 1);
        }
        if self.place.event_line.get().is_none() && !matches!(piece.trim_ascii(), b"" | b"," | b"[") {
            self.place.event_line.set(Some(self.place.line()));
        }
        self.last = piece[length - 1];
        self.place.event_bytes.update(|bytes| bytes + length);
        buffer[..length].copy_from_slice(piece);
        self.text.consume(length);
        Ok(length)
    }
}
