//! Finds the events in JSON: one per line, in lists, or each spread over several lines as `jq` prints them.

use std::{
    fmt,
    io::{self, BufRead, Cursor, Read},
};

use serde::{
    Deserialize, Deserializer,
    de::{Error, SeqAccess, Visitor},
};
use serde_json::value::RawValue;

use super::{
    BYTE_ORDER_MARK, Input, LineError, MAX_LINE_BYTES, Record, Take, Unreadable,
    counted::{Counted, Place},
    foreign, line,
};
use crate::exit::CliError;

/// The layout must show within this many bytes.
const HEAD_BYTES_MAX: usize = 1 << 16;

/// The first lines of an input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Prefix {
    /// How many, empty and invalid ones counted.
    pub lines: u64,
    /// BLAKE3 of them.
    pub digest: blake3::Hash,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layout {
    Lines,
    Lists,
    Spread,
}

pub(super) fn read(mut text: impl BufRead, take: Take<'_>) -> Result<(), Unreadable> {
    let mut head = Vec::new();
    let layout = layout(&mut text, &mut head).map_err(|error| Unreadable::io(1, error))?;
    if layout == Layout::Lines {
        return read_lines(Cursor::new(head).chain(text), take);
    }
    let head = head.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&head);
    read_values(head.chain(text), layout, take)
}

/// Reads no further than it must: the next line of a pipe may take long.
fn layout(text: &mut impl BufRead, head: &mut Vec<u8>) -> io::Result<Layout> {
    let mut first = None;
    for byte in text.bytes().take(HEAD_BYTES_MAX) {
        let byte = byte?;
        head.push(byte);
        match (first, byte) {
            (Some(b'{'), b'\n') => return Ok(Layout::Spread),
            (Some(b'['), b'{' | b']') => return Ok(Layout::Lists),
            (None, b'[' | b'{') => first = Some(byte),
            _ if byte.is_ascii_whitespace() || BYTE_ORDER_MARK.starts_with(head) => {}
            _ => break,
        }
    }
    Ok(Layout::Lines)
}

fn read_lines(mut text: impl BufRead, take: Take<'_>) -> Result<(), Unreadable> {
    let (mut hasher, mut line, mut number) = (blake3::Hasher::new(), Vec::new(), 0);
    while next_line(&mut text, &mut line, number + 1)? {
        number += 1;
        hasher.update(&line);
        // Files that were joined with `cat` have a mark each.
        let event = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&line);
        if event.trim_ascii().is_empty() {
            continue;
        }
        let prefix = Some(Prefix { lines: number, digest: hasher.finalize() });
        if !take(Record { line: number, event: foreign::parse(event), prefix }) {
            break;
        }
    }
    Ok(())
}

/// The first `lines` lines of `input`, or all if it has fewer.
///
/// # Errors
/// It cannot be read.
pub fn prefix(input: &Input, lines: u64) -> Result<Prefix, CliError> {
    let mut text = input.source.open_text(input.encoding)?;
    let (mut hasher, mut line, mut read) = (blake3::Hasher::new(), Vec::new(), 0);
    while read < lines && next_line(&mut text, &mut line, read + 1).map_err(|why| why.of(&input.source))? {
        hasher.update(&line);
        read += 1;
    }
    Ok(Prefix { lines: read, digest: hasher.finalize() })
}

/// The next line with its end; false at the end of the input.
fn next_line(text: &mut impl BufRead, line: &mut Vec<u8>, number: u64) -> Result<bool, Unreadable> {
    line.clear();
    let mut bounded = text.take(MAX_LINE_BYTES as u64 + 1);
    bounded.read_until(b'\n', line).map_err(|error| Unreadable::io(number, error))?;
    if line.len() > MAX_LINE_BYTES {
        return Err(Unreadable { line: number, reason: LineError::TooLong(MAX_LINE_BYTES) });
    }
    Ok(!line.is_empty())
}

fn read_values(text: impl BufRead, layout: Layout, take: Take<'_>) -> Result<(), Unreadable> {
    let place = Place::default();
    let mut parser = serde_json::Deserializer::from_reader(Counted::new(text, &place));
    let mut values = Values { place: &place, take, wants_more: true };
    while values.wants_more {
        let read = match parser.end() {
            Ok(()) => break,
            Err(error) if error.is_io() => Err(error),
            Err(_) if layout == Layout::Lists => parser.deserialize_seq(&mut values),
            Err(_) => Box::<RawValue>::deserialize(&mut parser).map(|value| values.hand_over(&value)),
        };
        match read {
            Err(error) if error.is_io() => return Err(place.unreadable(error.into())),
            Err(error) if values.wants_more => {
                return Err(Unreadable {
                    line: place.line(),
                    reason: LineError::Broken(line::reason(&error)),
                });
            }
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

struct Values<'a> {
    place: &'a Place,
    take: Take<'a>,
    wants_more: bool,
}

impl Values<'_> {
    fn hand_over(&mut self, value: &RawValue) {
        let json = value.get().as_bytes();
        // Indentation and line ends belong to the file, not to the data.
        let event =
            if json.contains(&b'\n') { foreign::parse(&line::compact(json)) } else { foreign::parse(json) };
        let event = event.map_err(LineError::without_column);
        self.wants_more = (self.take)(Record { line: self.place.finish([json]), event, prefix: None });
    }
}

impl<'de> Visitor<'de> for &mut Values<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of events")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while let Some(value) = list.next_element::<Box<RawValue>>()? {
            self.hand_over(&value);
            if !self.wants_more {
                return Err(A::Error::custom("the import has ended"));
            }
        }
        Ok(())
    }
}
