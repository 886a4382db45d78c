//! Decides whether an ascending reader would miss events that retention has removed.

use tidemark_storage::{Direction, KeyRange, Position, Read, key, tables};

use crate::{
    boundary::Boundary, fault::Fault, read::PreparedQuery, scan::first_rows, seeded, stored_event::EventTimes,
};

/// Which start of a reader is before the cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gap {
    /// Its position.
    Position,
    /// It has no position, and its query begins at a time.
    Time,
}

/// Why a reader that starts after `after` with the query `asked` would miss events; nothing if it would not.
pub fn gap(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    after: Position,
    asked: Option<&PreparedQuery>,
) -> Result<Option<Gap>, Fault> {
    if after > Position::START {
        return Ok(boundary.has_gap_after(after).then_some(Gap::Position));
    }
    let since_ms = asked.and_then(PreparedQuery::since_ms).filter(|_| !seeded!(GapUntold));
    let Some((cut, since_ms)) = boundary.cut().zip(since_ms) else { return Ok(None) };
    let hash = boundary.hash();
    let left = KeyRange::new(key::position_upper(hash, cut), key::boundary_upper(hash));
    let mut may_be_removed = cut.parts().0 >= boundary.clock_bucket(since_ms);
    // The cut tells the time only to a bucket, and not at all among events with the positions of another system.
    if let Some((physical, value)) = first_rows(source, &left, Direction::Ascending, (1, usize::MAX))?.pop() {
        let happened_at_ms = EventTimes::decode_from(&physical, &value)?.happened_at_ms;
        let is_imported = boundary.clock_bucket(happened_at_ms) > tables::parse_event_key(&physical)?.bucket;
        may_be_removed = (may_be_removed || is_imported) && happened_at_ms >= since_ms;
    }
    Ok(may_be_removed.then_some(Gap::Time))
}
