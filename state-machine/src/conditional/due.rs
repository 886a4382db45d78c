//! Finds conditional events that are due and checks their observations on a snapshot, so that the leader can
//! propose to fire or drop them.

use std::ops::ControlFlow;

use bytes::Bytes;
use tidemark_storage::{
    Direction, KeyRange, Read,
    tables::{self, ConditionalKey, Expiring},
};

use super::rows;
use crate::{
    command::{AppendRequest, Due, EventToAppend, FireOrDrop, Resolution},
    context::Missed,
    fault::Fault,
    read::{self, HistoryCheck, HistoryView, RowBudget},
    schedule,
};

/// Maximum number of events in one search, and so in one command. Later commands wait while it is applied.
pub const EVENTS_MAX: usize = 128;

/// Bytes of their rows, unless one has more.
pub const BYTES_MAX: usize = 1 << 20;

/// Keys for an event whose boundary has just needed a long search: enough with an index.
const INDEXED_KEYS: u64 = 16;

/// The result of one search.
#[derive(Debug, Default)]
pub struct DueEvents {
    /// The verdicts on the events.
    pub resolutions: Vec<Resolution>,
    /// Those whose observations need a longer search: see [`request_of`] and [`verdict`].
    pub long: Vec<ConditionalKey>,
    /// Where the next look begins; `None` if nothing else is due.
    pub next: Option<Bytes>,
    /// The clock of the snapshot, milliseconds since 1970.
    pub clock_ms: u64,
}

/// Looks at conditional events whose time has come in `source`, one snapshot, from the physical key `from` on. Each may
/// cost `search_keys` keys, until one of its boundary has needed more. Those that `is_known` are passed over.
pub fn due_events(
    source: &(impl Read + ?Sized),
    from: &Bytes,
    search_keys: u64,
    is_known: impl Fn(&ConditionalKey) -> bool,
) -> Result<DueEvents, Fault> {
    due_events_with(source, from, search_keys, is_known, |_| Ok(Some(Vec::new())))
}

/// As [`due_events`]. `add_missed` extends the context of a request by what it misses, or returns nothing if that takes long.
pub fn due_events_with(
    source: &(impl Read + ?Sized),
    from: &Bytes,
    search_keys: u64,
    is_known: impl Fn(&ConditionalKey) -> bool,
    add_missed: impl Fn(&mut AppendRequest) -> Result<Option<Vec<Missed>>, Fault>,
) -> Result<DueEvents, Fault> {
    let clock_ms = read::clock_ms(source)?;
    let mut found = DueEvents { clock_ms, ..DueEvents::default() };
    let (keys, next) = due_keys(source, from, clock_ms, is_known)?;
    found.next = next;
    let mut view = HistoryView::new(source)?;
    let mut bytes = 0;
    for (physical, key) in keys {
        if bytes >= BYTES_MAX {
            found.next = Some(physical);
            break;
        }
        let Some((mut request, row_bytes)) = as_save(source, &key)? else { continue };
        let Some(missed) = add_missed(&mut request)? else {
            found.long.push(key);
            continue;
        };
        bytes += row_bytes.max(request.context.as_ref().map_or(0, |context| context.encoded().len()));
        let lacks_index = found.long.iter().any(|long| long.boundary == key.boundary);
        let keys = if lacks_index { INDEXED_KEYS.min(search_keys) } else { search_keys };
        let checked = view.check(&request, &mut RowBudget(keys))?;
        match verdict(&checked) {
            Some(verdict) => found.resolutions.push(Resolution { event: key, verdict, missed }),
            None if matches!(checked, HistoryCheck::OverBudget { .. }) => found.long.push(key),
            // A boundary that is being deleted takes its events with it.
            None => {}
        }
    }
    Ok(found)
}

/// Since when the event has been due that has waited longest for its decision, milliseconds since 1970; nothing if none is
/// due.
pub fn longest_due_ms(source: &(impl Read + ?Sized)) -> Result<Option<u64>, Fault> {
    let (clock_ms, due_ms) = (read::clock_ms(source)?, schedule::first_wait(source, 0)?);
    Ok((due_ms <= clock_ms).then_some(due_ms))
}

/// A save whose context is what the event with this key depends on, to be checked like any other; nothing if the event is
/// decided.
pub fn request_of(
    source: &(impl Read + ?Sized),
    key: &ConditionalKey,
) -> Result<Option<AppendRequest>, Fault> {
    Ok(as_save(source, key)?.map(|(request, _)| request))
}

/// The physical key at which a look begins that leaves out what came due before `from_ms`.
pub fn look_from(from_ms: u64) -> Bytes {
    tables::wait_expiry_from(from_ms).lower.unwrap_or_default()
}

/// The verdict on an event whose observations were checked as the context of a save; `None` if the check was
/// inconclusive.
pub fn verdict(checked: &HistoryCheck) -> Option<FireOrDrop> {
    match checked {
        HistoryCheck::Holds(checked) => Some(FireOrDrop::Fire(checked.clone())),
        HistoryCheck::Differs { observation_index, actual, .. } => {
            Some(FireOrDrop::Drop { observation_index: *observation_index, actual: *actual })
        }
        HistoryCheck::OverBudget { .. }
        | HistoryCheck::BeyondHead { .. }
        | HistoryCheck::Rejected(_)
        | HistoryCheck::Recorded(_) => None,
    }
}

type DueKey = (Bytes, ConditionalKey);

/// The next events that are due at `clock_ms`, at most [`EVENTS_MAX`], and where to go on after them.
fn due_keys(
    source: &(impl Read + ?Sized),
    from: &Bytes,
    clock_ms: u64,
    is_known: impl Fn(&ConditionalKey) -> bool,
) -> Result<(Vec<DueKey>, Option<Bytes>), Fault> {
    let whole = due_until(clock_ms);
    let range = KeyRange { lower: whole.lower.max(Some(from.clone())), upper: whole.upper };
    let (mut keys, mut next, mut fault) = (Vec::new(), None, None);
    if range.is_empty() {
        return Ok((keys, next));
    }
    source.scan(&range, Direction::Ascending, &mut |physical, _| {
        if keys.len() == EVENTS_MAX {
            next = Some(Bytes::copy_from_slice(physical));
            return ControlFlow::Break(());
        }
        match tables::parse_expiry_key(physical) {
            Ok((_, Expiring::Wait(key))) if !is_known(&key) => {
                keys.push((Bytes::copy_from_slice(physical), key));
            }
            Ok(_) => {}
            Err(error) => {
                fault = Some(Fault::from(error));
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    })?;
    fault.map_or(Ok((keys, next)), Err)
}

/// The rows of the waits that are over at `now_ms`.
fn due_until(now_ms: u64) -> KeyRange {
    KeyRange {
        lower: tables::wait_expiry_from(0).lower,
        upper: tables::wait_expiry_from(now_ms.saturating_add(1)).lower,
    }
}

/// As [`request_of`], with the bytes of the event's row.
fn as_save(
    source: &(impl Read + ?Sized),
    key: &ConditionalKey,
) -> Result<Option<(AppendRequest, usize)>, Fault> {
    let Some((event, row_bytes)) = rows::pending(source, key)? else { return Ok(None) };
    let Some(boundary) = read::boundary(source, key.boundary)? else { return Ok(None) };
    let request = AppendRequest {
        boundary: key.boundary,
        incarnation: boundary.revision(),
        events: vec![EventToAppend { stored: event.stored, due: Due::Now, ttl_ms: None, fire_if: None }],
        idempotency: None,
        context: Some(event.fire_if),
        checked: None,
        tracking: None,
        fence: None,
    };
    Ok(Some((request, row_bytes)))
}
