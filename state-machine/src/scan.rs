//! Bounded scans that copy what they find.

use std::ops::ControlFlow;

use bytes::Bytes;
use tidemark_storage::{Direction, KeyRange, Overlay, Read};

use crate::{fault::Fault, read::Budget};

pub(crate) fn first_key(source: &(impl Read + ?Sized), range: &KeyRange) -> Result<Option<Bytes>, Fault> {
    let mut first = None;
    if !range.is_empty() {
        source.scan(range, Direction::Ascending, &mut |key, _| {
            first = Some(Bytes::copy_from_slice(key));
            ControlFlow::Break(())
        })?;
    }
    Ok(first)
}

/// The first keys of `range`, at most `most`.
pub(crate) fn some_keys(source: &Overlay<'_>, range: &KeyRange, most: usize) -> Result<Vec<Bytes>, Fault> {
    let mut keys = Vec::new();
    if range.is_empty() {
        return Ok(keys);
    }
    source.scan(range, Direction::Ascending, &mut |key, _| {
        keys.push(Bytes::copy_from_slice(key));
        if keys.len() < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(keys)
}

/// The first rows in `direction`, until there are `count_max` or their values have `bytes_max`.
pub(crate) fn first_rows(
    source: &(impl Read + ?Sized),
    range: &KeyRange,
    direction: Direction,
    (count_max, bytes_max): (usize, usize),
) -> Result<Vec<(Bytes, Bytes)>, Fault> {
    let (mut rows, mut bytes) = (Vec::new(), 0);
    if !range.is_empty() {
        source.scan(range, direction, &mut |key, value| {
            rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            bytes += value.len();
            if rows.len() < count_max && bytes < bytes_max {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
    }
    Ok(rows)
}

/// Whether a limit has ended [`first_rows`].
pub(crate) fn is_full(rows: &[(Bytes, Bytes)], (count_max, bytes_max): (usize, usize)) -> bool {
    rows.len() >= count_max || rows.iter().map(|(_, value)| value.len()).sum::<usize>() >= bytes_max
}

/// Gives the rows of `range` to `visit`, which may read `source` itself, until it breaks. False: the budget ended that.
pub(crate) fn each_row(
    source: &(impl Read + ?Sized),
    mut range: KeyRange,
    budget: &mut dyn Budget,
    mut visit: impl FnMut(&Bytes, &Bytes) -> Result<ControlFlow<()>, Fault>,
) -> Result<bool, Fault> {
    const PAGE: (usize, usize) = (256, 1 << 20);
    loop {
        let rows = first_rows(source, &range, Direction::Ascending, PAGE)?;
        for (key, value) in &rows {
            if !budget.spend() {
                return Ok(false);
            } else if visit(key, value)?.is_break() {
                return Ok(true);
            }
        }
        let Some((last, _)) = rows.last().filter(|_| is_full(&rows, PAGE)) else { return Ok(true) };
        range.lower = Some(tidemark_storage::tables::just_after(last));
    }
}
