//! The stored events that have not happened: scheduled ones, and conditional ones that are still to be decided.

use std::ops::ControlFlow;

use tidemark_storage::{
    Direction, KeyRange, Position, Read, key,
    tables::{self, ConditionalKey},
};

use super::Budget;
use crate::{
    boundary::Boundary,
    conditional,
    fault::Fault,
    scan::{each_row, first_rows},
    stored_event::Event,
};

fn ranges(boundary: &Boundary, clock_ms: u64) -> [KeyRange; 2] {
    let hash = boundary.hash();
    let plain =
        KeyRange::new(key::due_upper(hash, boundary.clock_bucket(clock_ms)), key::boundary_upper(hash));
    [plain, tables::pending_from(hash, Position::START)]
}

/// Visits those that have not happened at `clock_ms`, each with the bytes of its row. False: the budget ended that.
pub(crate) fn each_upcoming(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    clock_ms: u64,
    budget: &mut dyn Budget,
    mut visit: impl FnMut(&Event, usize),
) -> Result<bool, Fault> {
    let [plain, pending] = ranges(boundary, clock_ms);
    Ok(each_row(source, plain, budget, |physical, value| {
        visit(&Event::decode(tables::parse_event_key(physical)?, value.clone())?, value.len());
        Ok(ControlFlow::Continue(()))
    })? && each_row(source, pending, budget, |physical, _| {
        let key = ConditionalKey {
            boundary: boundary.hash(),
            handle: tables::parse_pending_key(physical)?.parts().1,
        };
        if let Some((event, bytes)) = conditional::pending(source, &key)? {
            visit(&event.to_event(boundary)?, bytes);
        }
        Ok(ControlFlow::Continue(()))
    })?)
}

/// The place of the event that comes due last.
pub fn last_upcoming(source: &(impl Read + ?Sized), boundary: &Boundary) -> Result<Option<Position>, Fault> {
    let [plain, pending] = ranges(boundary, super::clock_ms(source)?)
        .map(|range| first_rows(source, &range, Direction::Descending, (1, usize::MAX)));
    let plain = plain?.first().map(|(physical, _)| tables::parse_event_key(physical)).transpose()?;
    let pending = pending?.first().map(|(physical, _)| tables::parse_pending_key(physical)).transpose()?;
    Ok(plain.map(|key| key.position()).max(pending))
}
