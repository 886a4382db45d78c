//! Repairs MANIFEST and CURRENT after a power cut. A MANIFEST lists the files of a RocksDB database, and CURRENT
//! names the valid MANIFEST.
//!
//! RocksDB appends to a MANIFEST and then syncs it. If power fails in between, the file can have its new length but
//! zeros in place of the new content, because file systems store lengths and contents separately. Also, the name of
//! a new MANIFEST can be durable in CURRENT before the file is. RocksDB treats both as damage and refuses the
//! database, although only unsynced changes are lost. This module restores the state before them.
//!
//! The format is that of RocksDB's logs:
//! <https://github.com/facebook/rocksdb/wiki/Write-Ahead-Log-File-Format>.

use std::{fs, io, path::Path};

use super::MARKER;
use crate::{
    directory,
    error::{Error, Result},
};

/// No part of a record lies in two blocks.
const BLOCK_BYTES: usize = 32 << 10;

/// Masked CRC-32C of what follows the length, length of the content, and kind.
const HEADER_BYTES: usize = 7;

/// Kinds of parts: all of a record, and the first and the last of several.
const FULL: u8 = 1;
const FIRST: u8 = 2;
const LAST: u8 = 4;

/// How the note of one family's new file ends if that of the other family stands before it (as a change of which one part is still
/// to come: tag 300, then 1, as varints).
const SECOND_OF_THREE: [u8; 3] = [0xac, 0x02, 1];

/// What disks write as a whole.
const SECTOR_BYTES: usize = 512;

/// Fewer zeros may be a part of a record.
const ZEROS_MIN: usize = 4;

/// What MANIFESTs are called, before their numbers, which grow.
const NAME: &str = "MANIFEST-";

/// The name under which a file is written that replaces another one. RocksDB removes what is called so.
const REPLACEMENT: &str = "000000.dbtmp";

/// What a power cut left half done.
pub(super) enum TornManifest {
    /// The valid MANIFEST has a torn write after this content.
    Write { manifest: String, whole: Vec<u8> },
    /// The MANIFEST that CURRENT names was lost. This is the one before.
    Name { previous: String },
}

impl TornManifest {
    /// What is torn in the database in `dir`, if anything is.
    pub(super) fn find(dir: &Path) -> Result<Option<Self>> {
        let current = read(&dir.join(MARKER))?;
        let Ok(manifest) = std::str::from_utf8(current.trim_ascii_end()) else { return Ok(None) };
        match fs::read(dir.join(manifest)) {
            Ok(mut log) => Ok(whole_length(&log).map(|length| {
                log.truncate(length);
                Self::Write { manifest: manifest.to_owned(), whole: log }
            })),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Ok(newest(dir)?.map(|previous| Self::Name { previous }))
            }
            Err(error) => Err(Error::io("read", &dir.join(manifest), error)),
        }
    }

    /// Restores the earlier state. It replaces the file instead of changing it, so other hard links keep their
    /// content.
    pub(super) fn mend(self, dir: &Path) -> Result<()> {
        let (file, content) = match self {
            Self::Write { manifest, whole } => {
                let bytes = whole.len();
                tracing::warn!(dir = %dir.display(), manifest, bytes, "cutting off a write that a crash interrupted");
                (manifest, whole)
            }
            Self::Name { previous } => {
                tracing::warn!(dir = %dir.display(), previous, "undoing a change that a crash interrupted");
                (MARKER.to_owned(), format!("{previous}\n").into_bytes())
            }
        };
        let (replacement, file) = (dir.join(REPLACEMENT), dir.join(file));
        let replace = || {
            fs::write(&replacement, content)?;
            fs::File::open(&replacement)?.sync_all()?;
            fs::rename(&replacement, &file)
        };
        replace().map_err(|error| Error::io("replace", &file, error))?;
        directory::sync(dir)
    }
}

fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).map_err(|error| Error::io("read", path, error))
}

/// The MANIFEST with the highest number.
fn newest(dir: &Path) -> Result<Option<String>> {
    let entries = fs::read_dir(dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = entries.map_err(|error| Error::io("list", dir, error))?;
    let names = entries.into_iter().filter_map(|entry| entry.file_name().into_string().ok());
    let numbered = names.filter_map(|name| Some((name.strip_prefix(NAME)?.parse::<u64>().ok()?, name)));
    Ok(numbered.max().map(|(_, name)| name))
}

/// The length of a log up to the last whole record before a torn write at its end. Where more follows than is
/// synced at once, the log is damaged instead, and cutting it there would lose synced records.
fn whole_length(log: &[u8]) -> Option<usize> {
    let (mut whole, mut at) = (0, 0);
    while at < log.len() {
        let block = rest_of_block(log, at);
        if block.len() < HEADER_BYTES {
            // Filled up, or cut off, which RocksDB can tell.
            at += block.len();
            continue;
        }
        let Some((length, kind)) = part(block) else {
            return (is_torn(log, whole) && are_synced_at_once(log, at)).then_some(whole);
        };
        at += length;
        if matches!(kind, FULL | LAST) {
            whole = at;
        }
    }
    None
}

fn rest_of_block(log: &[u8], at: usize) -> &[u8] {
    &log[at..log.len().min(at - at % BLOCK_BYTES + BLOCK_BYTES)]
}

/// Whether all that follows was synced with the record at `at`. A flush notes the new file of each family, and then which write-ahead
/// logs it made superfluous.
fn are_synced_at_once(log: &[u8], at: usize) -> bool {
    // The length of what is there may be lost, so records can begin anywhere.
    let begins = |from: &usize| {
        let block = rest_of_block(log, *from);
        block.len() >= HEADER_BYTES && matches!(block[6], FULL | FIRST) && part(block).is_some()
    };
    let mut records = (at + 1..log.len()).filter(begins);
    match (records.next(), records.next(), records.next()) {
        (_, None, _) => true,
        (Some(second), Some(third), None) => {
            let filled_up = log[second..third].iter().rposition(|byte| *byte != 0);
            filled_up.is_some_and(|last| log[second..=second + last].ends_with(&SECOND_OF_THREE))
        }
        _ => false,
    }
}

/// Length and kind of the part of a record with which `block` begins, if it is as it was written.
fn part(block: &[u8]) -> Option<(usize, u8)> {
    let (header, content) = block.split_at(HEADER_BYTES);
    let (checksum, length) = (
        u32::from_le_bytes(header[..4].try_into().ok()?),
        usize::from(header[4]) | usize::from(header[5]) << 8,
    );
    let content = content.get(..length)?;
    let computed = crc32c::crc32c_append(crc32c::crc32c(&header[6..]), content);
    let masked = computed.rotate_right(15).wrapping_add(0xa282_ead8);
    (masked == checksum).then_some((HEADER_BYTES + length, header[6]))
}

/// Whether a sector has zeros only in what was written after `from`.
fn is_torn(log: &[u8], from: usize) -> bool {
    let written = &log[from..];
    let (first, rest) = written.split_at(written.len().min(SECTOR_BYTES - from % SECTOR_BYTES));
    let mut sectors = std::iter::once(first).chain(rest.chunks(SECTOR_BYTES));
    sectors.any(|sector| sector.len() >= ZEROS_MIN && sector.iter().all(|byte| *byte == 0))
}
