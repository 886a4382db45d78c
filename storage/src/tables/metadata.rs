//! Keys of the metadata rows, and the format version of a database.

use std::path::Path;

use bytes::{BufMut, Bytes, BytesMut};

use super::{ERASURES, INDEX_ENTRIES, METADATA, prefix_range, prefixed};
use crate::{
    contract::KeyRange,
    error::{Damage, Error, Result},
    key::BoundaryHash,
};

/// The format that this build writes.
pub const FORMAT_VERSION: u32 = 1;
/// The oldest format that this build opens.
pub const OLDEST_FORMAT_VERSION: u32 = 1;
/// From this feature level on, an engine may compress with zstd, which earlier releases cannot read.
pub const ZSTD_FEATURE_LEVEL: u32 = 29;
/// The first release that reads each format, from format 1 on.
const FORMAT_RELEASES: [&str; FORMAT_VERSION as usize] = ["0.1.0"];

const FORMAT: &str = "format";
const LAST_ID: &str = "event-repo/last-id";
const RAFT_APPLIED: &str = "raft/applied";
const RAFT_MEMBERSHIP: &str = "raft/membership";
const CLOCK: &str = "clock";
const EXPIRY_REMOVED: &str = "expiry/removed";
const LEASE_TIME: &str = "lease/time";
const LAST_NODE_ID: &str = "members/last-id";
const FEATURE_LEVEL: &str = "members/feature-level";
const CLUSTER_NONCE: &str = "members/nonce";
const LOCAL: &str = "local/";

/// The physical key of the metadata row `name`.
pub fn metadata_key(name: &str) -> Bytes {
    prefixed(METADATA, name.as_bytes())
}

/// The row of the last assigned event id.
pub fn last_id_key() -> Bytes {
    metadata_key(LAST_ID)
}

/// The row of the last applied entry's log id.
pub fn raft_applied_key() -> Bytes {
    metadata_key(RAFT_APPLIED)
}

/// The row of the effective membership.
pub fn raft_membership_key() -> Bytes {
    metadata_key(RAFT_MEMBERSHIP)
}

/// The row of the replicated clock.
pub fn clock_key() -> Bytes {
    metadata_key(CLOCK)
}

/// The row that says how much of one expiry row is removed already.
pub fn expiry_removed_key() -> Bytes {
    metadata_key(EXPIRY_REMOVED)
}

/// The row that says by how much lease time lags the replicated clock.
pub fn lease_time_key() -> Bytes {
    metadata_key(LEASE_TIME)
}

/// The row of the largest node id ever given.
pub fn last_node_id_key() -> Bytes {
    metadata_key(LAST_NODE_ID)
}

/// The row of the feature level that every member supports.
pub fn feature_level_key() -> Bytes {
    metadata_key(FEATURE_LEVEL)
}

/// The row of the random part of the cluster's identity.
pub fn cluster_nonce_key() -> Bytes {
    metadata_key(CLUSTER_NONCE)
}

/// The row of the breaks that restores and imports have made in the history.
pub fn timeline_key() -> Bytes {
    metadata_key("timeline")
}

/// The row in which a leader tells its successor what the consumers of ordered groups hold.
pub fn handover_key() -> Bytes {
    metadata_key("groups/handover")
}

/// The row of the archive's policy and progress.
pub fn archive_key() -> Bytes {
    metadata_key("archive")
}

/// The row of how far a standby has read the archive.
pub fn archive_cursor_key() -> Bytes {
    local_key("archive")
}

/// The row of the latest request for a scrub.
pub fn scrub_wanted_key() -> Bytes {
    metadata_key("scrub/wanted")
}

/// The row of when the first erasure finished that no requested scrub covers.
pub fn scrub_needed_key() -> Bytes {
    metadata_key("scrub/needed")
}

/// The row of the latest request for a scrub that copies all rows.
pub fn scrub_full_key() -> Bytes {
    metadata_key("scrub/full")
}

/// The row of an erasure.
pub fn erasure_key(id: &str) -> Bytes {
    prefixed(ERASURES, id.as_bytes())
}

/// The row of the latest scrub that all members have finished.
pub fn scrub_finished_key() -> Bytes {
    metadata_key("scrub/finished")
}

/// The row of the latest scrub that this replica has finished.
pub fn scrubbed_key() -> Bytes {
    metadata_key("local/scrubbed")
}

/// The row of the format version.
pub fn format_key() -> Bytes {
    metadata_key(FORMAT)
}

/// The row `local/<name>`, which only this replica has.
pub fn local_key(name: &str) -> Bytes {
    metadata_key(&format!("{LOCAL}{name}"))
}

/// All rows that only this replica has, index entries aside.
pub fn local_range() -> KeyRange {
    prefix_range(&metadata_key(LOCAL))
}

/// Whether a row is derived by each replica for itself: left out of snapshots and digests.
pub fn is_local(physical: &[u8]) -> bool {
    match physical.split_first() {
        Some((&INDEX_ENTRIES, _)) => true,
        Some((&METADATA, name)) => name.starts_with(LOCAL.as_bytes()),
        _ => false,
    }
}

/// The row of how far this replica has built the indexes of a boundary.
pub fn local_indexes_key(boundary: BoundaryHash) -> Bytes {
    local_key(&format!("index/{boundary}"))
}

/// The value of the `format` row of a new database: the format version and the first release that reads it.
///
/// The release is the format's, not the build's: replicas of different builds hold the same bytes.
pub fn format_row() -> Bytes {
    let mut row = BytesMut::new();
    row.put_u32(FORMAT_VERSION);
    row.put_slice(FORMAT_RELEASES[FORMAT_VERSION as usize - 1].as_bytes());
    row.freeze()
}

/// Checks the `format` row of the database in `dir`.
///
/// Errors: [`Error::Corruption`] for a missing or malformed row, [`Error::Unsupported`] for a format that this
/// build cannot open.
pub fn check_format(dir: &Path, row: Option<&[u8]>) -> Result<()> {
    let corrupt = |damage| Error::Corruption { damage, path: dir.to_path_buf(), source: None };
    let row = row.ok_or_else(|| corrupt(Damage::NoFormat))?;
    let malformed = || corrupt(Damage::Row { table: "format", length: row.len() });
    let (version, release) = row.split_first_chunk::<4>().ok_or_else(malformed)?;
    let release = std::str::from_utf8(release).map_err(|_| malformed())?;
    let found = u32::from_be_bytes(*version);
    if (OLDEST_FORMAT_VERSION..=FORMAT_VERSION).contains(&found) {
        return Ok(());
    }
    Err(Error::Unsupported {
        path: dir.to_path_buf(),
        found,
        oldest: OLDEST_FORMAT_VERSION,
        newest: FORMAT_VERSION,
        release: release.to_owned(),
    })
}
