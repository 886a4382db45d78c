//! Reads over one view of the state: a snapshot, an overlay or the newest state of a database.
//!
//! All times are the replicated clock of that same view, so the answers of one view fit together and do not
//! change while it lives. An event is visible when its bucket is not above the clock's and it has not expired.

mod awaited;
mod budget;
mod census;
mod dependents;
mod events;
mod explain;
mod first_visible;
mod history_check;
mod indexed;
pub(crate) mod latest;
mod remembered;
mod times;
mod together;
mod unchanged;
mod unseen;
mod upcoming;

use std::{collections::BTreeSet, ops::ControlFlow, sync::Arc};

use bytes::Bytes;
use tidemark_storage::{
    BoundaryHash, Direction, EventId, KeyRange, Position, Read, key,
    metadata::{self, ClockMs},
    tables::{self, IdempotencyKey, KEY_HASH_LENGTH},
};

use crate::{
    boundary::Boundary,
    command::FEATURE_LEVEL_UNRECORDED,
    context::WriteContext,
    cross_check,
    fault::Fault,
    idempotency::{self, RecordedSave},
    tracking, write_contexts,
    write_id::WriteId,
};

pub use awaited::AwaitedValues;
pub use budget::{Budget, RowBudget, Unlimited};
pub use census::{Census, FieldCounts, TypeCounts};
pub use dependents::{Dependent, dependents};
pub use events::{Page, PageRequest, count_events, read_events, read_scheduled};
pub use explain::{AccessPath, CriterionExplanation, explain, explain_with_filters};
pub use first_visible::FirstVisiblePositions;
pub use history_check::{HistoryCheck, HistoryView, check_history};
pub use latest::{Latest, PreparedQuery, fields_to_index, latest_match, latest_matches};
pub use remembered::RememberedReads;
pub use times::{first_since, happened_at_ms};
pub use together::check_together;
pub use unseen::{UnseenNames, unseen_names};
pub(crate) use upcoming::each_upcoming;
pub use upcoming::last_upcoming;

/// The replicated clock, milliseconds since 1970; 0 before the first stamped entry.
pub fn clock_ms(source: &(impl Read + ?Sized)) -> Result<u64, Fault> {
    let ClockMs(clock_ms) = metadata::read_clock(source)?;
    Ok(clock_ms)
}

/// The last assigned event id; 0 if there is none yet.
pub fn last_event_id(source: &(impl Read + ?Sized)) -> Result<EventId, Fault> {
    Ok(metadata::read_last_id(source)?)
}

/// Whatever becomes visible in `boundary` later sorts after this position.
pub fn head(source: &(impl Read + ?Sized), boundary: &Boundary) -> Result<Position, Fault> {
    Ok(Position::new(boundary.clock_bucket(clock_ms(source)?), last_event_id(source)?))
}

/// The newest feature level that every member supports: commands up to it may be in the log.
pub fn feature_level(source: &(impl Read + ?Sized)) -> Result<u32, Fault> {
    let row = source.get(&tables::feature_level_key())?;
    let level = row.map(|row| metadata::decode_u64("metadata", &row)).transpose()?;
    // A number that is no level is larger than every one that this build supports.
    Ok(level.map_or(FEATURE_LEVEL_UNRECORDED, |level| u32::try_from(level).unwrap_or(u32::MAX)))
}

/// The random part of the cluster's identity, once a leader has drawn it.
pub fn cluster_nonce(source: &(impl Read + ?Sized)) -> Result<Option<u64>, Fault> {
    let row = source.get(&tables::cluster_nonce_key())?;
    Ok(row.map(|row| metadata::decode_u64("metadata", &row)).transpose()?)
}

/// The encoded log id of the last applied entry.
pub fn applied(source: &(impl Read + ?Sized)) -> Result<Option<Bytes>, Fault> {
    Ok(source.get(&tables::raft_applied_key())?)
}

/// The encoded membership.
pub fn membership(source: &(impl Read + ?Sized)) -> Result<Option<Bytes>, Fault> {
    Ok(source.get(&tables::raft_membership_key())?)
}

/// The boundary with this hash.
pub fn boundary(source: &(impl Read + ?Sized), hash: BoundaryHash) -> Result<Option<Boundary>, Fault> {
    let physical = tables::boundary_key(hash);
    source.get(&physical)?.map(|value| Boundary::decode(&physical, &value)).transpose()
}

/// As [`boundary`], decoded once for all views that have the same definitions.
pub fn shared_boundary(
    source: &(impl Read + ?Sized),
    hash: BoundaryHash,
) -> Result<Option<Arc<Boundary>>, Fault> {
    decoded_once(source, hash, || boundary(source, hash))
}

/// What `decode` makes of the definitions of a boundary.
pub(crate) fn decoded_once<T: PartialEq + Send + Sync + 'static>(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    decode: impl FnOnce() -> Result<Option<T>, Fault>,
) -> Result<Option<Arc<T>>, Fault> {
    let Some(decoded) = source.decoded() else { return Ok(decode()?.map(Arc::new)) };
    let Some(kept) = decoded.get::<T>(boundary) else {
        return Ok(decode()?.map(Arc::new).inspect(|value| decoded.keep(boundary, Arc::clone(value))));
    };
    assert!(
        !cross_check::is_enabled() || decode()?.as_ref() == Some(&*kept),
        "a decoded definition differs from its rows"
    );
    Ok(Some(kept))
}

/// The boundary of this name.
pub fn boundary_by_name(source: &(impl Read + ?Sized), name: &str) -> Result<Option<Boundary>, Fault> {
    let found = boundary(source, BoundaryHash::of(name))?;
    // Another name may have this hash.
    Ok(found.filter(|boundary| boundary.definition.name == name))
}

/// Some of the boundaries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundaryPage {
    /// The boundaries, in the order of their hashes.
    pub boundaries: Vec<Boundary>,
    /// Where the next page begins; `None` if there is none.
    pub next: Option<BoundaryHash>,
}

/// At most `count_max` boundaries, whatever their state, from the hash `from` on, in the order of their hashes.
pub fn boundaries(
    source: &(impl Read + ?Sized),
    from: Option<BoundaryHash>,
    count_max: usize,
) -> Result<BoundaryPage, Fault> {
    let whole = tables::table_range(tables::BOUNDARIES);
    let range = KeyRange { lower: from.map(tables::boundary_key).or(whole.lower), upper: whole.upper };
    let mut page = BoundaryPage { boundaries: Vec::new(), next: None };
    let mut fault = None;
    source.scan(&range, Direction::Ascending, &mut |key, value| {
        let row = tables::parse_boundary_key(key).map_err(Fault::from);
        match row.and_then(|hash| Ok((hash, Boundary::decode(key, value)?))) {
            Ok((_, boundary)) if page.boundaries.len() < count_max => {
                page.boundaries.push(boundary);
                return ControlFlow::Continue(());
            }
            Ok((hash, _)) => page.next = Some(hash),
            Err(error) => fault = Some(error),
        }
        ControlFlow::Break(())
    })?;
    fault.map_or(Ok(page), Err)
}

/// As [`boundaries`], but only those among `hashes`, if there is such a set.
pub fn boundaries_among(
    source: &(impl Read + ?Sized),
    hashes: Option<&BTreeSet<BoundaryHash>>,
    from: Option<BoundaryHash>,
    count_max: usize,
) -> Result<BoundaryPage, Fault> {
    let Some(hashes) = hashes else { return boundaries(source, from, count_max) };
    let mut hashes = hashes.range(from.unwrap_or(BoundaryHash(0))..).copied();
    let found = hashes.by_ref().take(count_max).filter_map(|hash| boundary(source, hash).transpose());
    Ok(BoundaryPage { boundaries: found.collect::<Result<_, _>>()?, next: hashes.next() })
}

/// The position of the last event of `boundary` that has happened, whether or not it has expired; nothing if there is none.
pub fn last(source: &(impl Read + ?Sized), boundary: &Boundary) -> Result<Option<Position>, Fault> {
    end(source, boundary, Position::START, Direction::Descending)
}

/// The first position, in `direction`, of an event of `boundary` that has happened and is not before `from`.
fn end(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    from: Position,
    direction: Direction,
) -> Result<Option<Position>, Fault> {
    let (hash, now) = (boundary.hash(), boundary.clock_bucket(clock_ms(source)?));
    let range =
        KeyRange::new(key::position_lower(hash, from.max(boundary.removed_to)), key::due_upper(hash, now));
    let found = first_row(source, &range, direction)?;
    Ok(found.map(|(physical, _)| tables::parse_event_key(&physical)).transpose()?.map(|key| key.position()))
}

fn first_row(
    source: &(impl Read + ?Sized),
    range: &KeyRange,
    direction: Direction,
) -> Result<Option<(Bytes, Bytes)>, Fault> {
    let mut found = None;
    if !range.is_empty() {
        source.scan(range, direction, &mut |physical, value| {
            found = Some((Bytes::copy_from_slice(physical), Bytes::copy_from_slice(value)));
            ControlFlow::Break(())
        })?;
    }
    Ok(found)
}

/// The save that was accepted under an idempotency key of `boundary`, unless the key has expired.
pub fn recorded_save(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    key_hash: [u8; KEY_HASH_LENGTH],
) -> Result<Option<RecordedSave>, Fault> {
    idempotency::unexpired(source, &IdempotencyKey { boundary, key_hash }, clock_ms(source)?)
}

/// What the save called `write_id` checked; nothing if it was unconditional, or if there was no such save.
pub fn write_context(
    source: &(impl Read + ?Sized),
    write_id: &WriteId,
) -> Result<Option<WriteContext>, Fault> {
    write_contexts::find(source, write_id.boundary(), write_id.first())
}

/// How far `source_name` has been taken over into `boundary`; nothing if it is unknown there.
pub fn tracked_position(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    source_name: &str,
) -> Result<Option<u64>, Fault> {
    tracking::position(source, boundary, source_name)
}

/// If `write_id` is that of a conditional event that has happened: the first event id of the save that scheduled it.
pub fn scheduled_by(source: &(impl Read + ?Sized), write_id: &WriteId) -> Result<Option<EventId>, Fault> {
    let first = write_id.first_event();
    crate::write_contexts::scheduled_by(source, first.boundary, first.position())
}
