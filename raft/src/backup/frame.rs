//! The framing of a backup file: a head, then records, each with its own checksum.
//!
//! ```text
//! 0        8         12           16
//! +--------+---------+------------+
//! | magic  | version | CRC-32C    |   of bytes 0 to 11; all numbers are little-endian
//! +--------+---------+------------+
//!
//! 0                4        8         12
//! +----------------+--------+---------+---------+
//! | payload length | kind   | CRC-32C | payload |   of bytes 0 to 7 and the payload
//! +----------------+--------+---------+---------+
//! ```

use std::io::{self, Read};

use bytes::{BufMut, Bytes, BytesMut};
use prost::Message;

use super::{
    FORMAT_VERSION,
    error::{Damage, ReadError},
};

const MAGIC: &[u8; 8] = b"TIDEBAK\0";

pub(super) const HEAD_BYTES: usize = 16;
const RECORD_HEAD_BYTES: usize = 12;

/// What a record holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A `tidemark.record.BackupHeader`: once, at the start.
    Header = 1,
    /// A `tidemark.peer.v1.SnapshotBlock`.
    Block = 2,
    /// A `tidemark.peer.v1.SnapshotTrailer`: once, at the end.
    Trailer = 3,
}

pub(super) fn put_head(file: &mut BytesMut) {
    let begin = file.len();
    file.put_slice(MAGIC);
    file.put_u32_le(FORMAT_VERSION);
    let sum = crc32c::crc32c(&file[begin..]);
    file.put_u32_le(sum);
}

pub(super) fn put_record(file: &mut BytesMut, kind: Kind, message: &impl Message) {
    let length = u32::try_from(message.encoded_len()).expect("a block holds less than 4 GiB");
    file.reserve(RECORD_HEAD_BYTES + message.encoded_len());
    let begin = file.len();
    file.put_u32_le(length);
    file.put_u32_le(kind as u32);
    file.put_u32_le(0);
    message.encode(file).expect("the buffer grows");
    let sum = checksum(&file[begin..begin + 8], &file[begin + RECORD_HEAD_BYTES..]);
    file[begin + 8..begin + RECORD_HEAD_BYTES].copy_from_slice(&sum.to_le_bytes());
}

pub(super) fn read_head(input: &mut impl Read) -> Result<(), ReadError> {
    let damaged = |damage| ReadError::Damaged { offset: 0, damage };
    let mut head = [0; HEAD_BYTES];
    let length = fill(input, &mut head)?;
    if !head.starts_with(MAGIC) {
        return Err(ReadError::NoBackup);
    }
    if length < HEAD_BYTES {
        return Err(damaged(Damage::CutOff));
    }
    if crc32c::crc32c(&head[..12]) != number(&head, 12) {
        return Err(damaged(Damage::Checksum));
    }
    match number(&head, 8) {
        FORMAT_VERSION => Ok(()),
        found => Err(ReadError::Unsupported { found }),
    }
}

/// The next record and how many bytes it takes.
pub(super) fn read_record(input: &mut impl Read, offset: u64) -> Result<(Kind, Bytes, u64), ReadError> {
    let damaged = |damage| ReadError::Damaged { offset, damage };
    let mut head = [0; RECORD_HEAD_BYTES];
    if fill(input, &mut head)? < RECORD_HEAD_BYTES {
        return Err(damaged(Damage::CutOff));
    }
    let length = number(&head, 0);
    if u64::from(length) > crate::snapshot::BLOCK_BYTES_MAX {
        return Err(damaged(Damage::Checksum));
    }
    // Grows with what is there, so that a damaged length takes no memory.
    let mut payload = Vec::new();
    input.take(u64::from(length)).read_to_end(&mut payload).map_err(ReadError::Io)?;
    if payload.len() < length as usize {
        return Err(damaged(Damage::CutOff));
    }
    if checksum(&head[..8], &payload) != number(&head, 8) {
        return Err(damaged(Damage::Checksum));
    }
    let kind = match number(&head, 4) {
        1 => Kind::Header,
        2 => Kind::Block,
        3 => Kind::Trailer,
        _ => return Err(damaged(Damage::Misplaced)),
    };
    Ok((kind, payload.into(), RECORD_HEAD_BYTES as u64 + u64::from(length)))
}

/// Whether nothing follows.
pub(super) fn is_at_end(input: &mut impl Read) -> Result<bool, ReadError> {
    Ok(fill(input, &mut [0])? == 0)
}

/// Reads until the buffer is full or the input ends.
fn fill(input: &mut impl Read, buffer: &mut [u8]) -> Result<usize, ReadError> {
    let mut length = 0;
    while length < buffer.len() {
        match input.read(&mut buffer[length..]) {
            Ok(0) => break,
            Ok(read) => length += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(ReadError::Io(error)),
        }
    }
    Ok(length)
}

fn checksum(head: &[u8], payload: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(head), payload)
}

fn number(head: &[u8], at: usize) -> u32 {
    u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]])
}
