//! Tracks how far other logs have been processed: one row per boundary and source, written with the resulting
//! events.
//!
//! A process manager or importer that reads one log and writes another gives the position it has read to with each
//! save. The save commits only if that moves the source forward, so a crash between two saves neither loses an event
//! nor takes one over twice.

use bytes::Bytes;
use tidemark_storage::{
    BoundaryHash, Read,
    metadata::{decode_u64, encode_u64},
    tables,
};

use crate::{command::Tracking, fault::Fault, state::State};

/// The position up to which `source` has been taken over into `boundary`; nothing if it is unknown there.
pub(crate) fn position(
    reads: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    source: &str,
) -> Result<Option<u64>, Fault> {
    let row: Option<Bytes> = reads.get(&tables::tracking_key(boundary, source))?;
    Ok(row.map(|row| decode_u64("tracking", &row)).transpose()?)
}

/// Stores how far the source is now.
pub(crate) fn advance(
    state: &mut State<'_>,
    boundary: BoundaryHash,
    tracking: &Tracking,
) -> Result<(), Fault> {
    let is_new = position(&state.overlay, boundary, &tracking.source)?.is_none();
    let key = tables::tracking_key(boundary, &tracking.source);
    if is_new {
        state.count_other(boundary, 0, row_bytes(&key))?;
    }
    state.overlay.put(key, encode_u64(tracking.position));
    if let Some((alias, at)) = tracking.alias.as_deref()
        && position(&state.overlay, boundary, alias)?.is_none()
    {
        let key = tables::tracking_key(boundary, alias);
        state.count_other(boundary, 0, row_bytes(&key))?;
        state.overlay.put(key, encode_u64(*at));
    }
    Ok(())
}

/// What the source with this key counts against a quota.
pub(crate) fn row_bytes(key: &[u8]) -> usize {
    key.len() + size_of::<u64>()
}
