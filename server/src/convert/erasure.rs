//! Erasures, their ids and their reports as clients see them.

use tidemark_proto::{ApiError, query_text::name_text, v1};
use tidemark_state_machine::erasure::{Counts, DATA, ErasureRow, ErasureState, METADATA, PlanError, Report};

use super::{errors, event::timestamp};

/// Names in one refusal, which has to fit into a header.
const NAMED_MAX: usize = 5;

/// An id is the time of the dry run and a random number, in 12 and 8 hexadecimal digits.
pub(crate) fn new_id(until_ms: u64, random: u32) -> String {
    format!("{until_ms:012x}{random:08x}")
}

/// The time in an id; nothing if it is no id.
pub(crate) fn time_of(id: &str) -> Option<u64> {
    let (time, random) = id.split_at_checked(id.len().checked_sub(8)?)?;
    let (until_ms, random) = (u64::from_str_radix(time, 16).ok()?, u32::from_str_radix(random, 16).ok()?);
    (new_id(until_ms, random) == id).then_some(until_ms)
}

/// The row of a request that has changed `counts`.
pub(crate) fn to_row(request: &v1::EraseRequest, counts: Counts) -> ErasureRow {
    let v1::EraseRequest { id, boundary: name, reference, fields, all_except, release, .. } = request.clone();
    let Counts { events, contexts, dropped_events, parked_reasons } = counts;
    ErasureRow {
        id,
        name,
        reference,
        fields,
        all_except,
        release,
        events,
        contexts,
        dropped_events,
        parked_reasons,
        ..ErasureRow::default()
    }
}

/// Without a state it is only planned.
pub(crate) fn to_message(row: ErasureRow, state: Option<ErasureState>) -> v1::Erasure {
    let state = match state {
        None => v1::ErasureState::Planned,
        Some(ErasureState::Running) => v1::ErasureState::Running,
        Some(ErasureState::Interrupted) => v1::ErasureState::Interrupted,
        Some(ErasureState::Finished) => v1::ErasureState::Finished,
        Some(ErasureState::Scrubbing) => v1::ErasureState::Scrubbing,
        Some(ErasureState::Scrubbed) => v1::ErasureState::Scrubbed,
    };
    v1::Erasure {
        state: state.into(),
        until: time_of(&row.id).map(timestamp),
        // The catalog has buckets of a millisecond.
        finished_at: row.finished_at.map(|position| timestamp(position.commit_position.unsigned_abs())),
        id: row.id,
        boundary: row.name,
        reference: row.reference,
        fields: row.fields,
        all_except: row.all_except,
        release: row.release,
        events: row.events,
        contexts: row.contexts,
        dropped_events: row.dropped_events,
        parked_reasons: row.parked_reasons,
    }
}

pub(crate) fn to_response(erasure: v1::Erasure, report: &Report) -> v1::EraseResponse {
    let removed = report.removed.iter().map(|(name, counted)| v1::RemovedField {
        name: shown(name),
        events: counted.events,
        events_with_several: counted.events_with_several,
    });
    let kept = report.kept.iter().map(|(kind, name)| format!("{kind} {}", shown(name)));
    let report =
        v1::ErasureReport { matches: report.matches, removed: removed.collect(), kept: kept.collect() };
    v1::EraseResponse { erasure: Some(erasure), report: Some(report) }
}

/// Refuses an erasure that removes names which are in use.
pub(crate) fn check_released(report: &Report) -> Result<(), ApiError> {
    let named = report
        .in_use
        .iter()
        .take(NAMED_MAX)
        .map(|(name, user)| (shown(name), format!("{user:.100} uses {}", shown(name))));
    let (names, uses): (Vec<_>, Vec<_>) = named.unzip();
    if names.is_empty() {
        return Ok(());
    }
    let (names, uses) = (names.join(","), uses.join(", "));
    Err(ApiError::invalid(
        "release",
        format!(
            "{uses}. Conditions and groups do not see erased values, so those become free again; accept that with --release {names}"
        ),
    ))
}

pub(crate) fn plan_error(error: &PlanError) -> ApiError {
    match error {
        PlanError::TooMany(..) => ApiError::invalid("query", error.to_string()),
        PlanError::Cancelled => ApiError::DeadlineExceeded,
        PlanError::Fault(fault) => errors::fault(fault),
    }
}

fn shown(name: &str) -> String {
    match name {
        METADATA => "@metadata".to_owned(),
        DATA => "@data".to_owned(),
        _ => name_text(&name[..name.floor_char_boundary(256)]),
    }
}
