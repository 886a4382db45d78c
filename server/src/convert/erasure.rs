//! Erasures and their reports as clients see them.

use tidemark_proto::{ApiError, query_text::name_text, text::figures::grouped, v1};
use tidemark_state_machine::catalog::archive::{ArchiveRow, ArchiveState};
use tidemark_state_machine::erasure::{
    Counts, DATA, ErasureRow, ErasureState, METADATA, PlanError, Report, SEARCHED_MAX, time_of,
};

use super::{errors, event::timestamp};

/// Names in one refusal, which has to fit into a header.
const NAMED_MAX: usize = 5;

const NOT_SEARCHED: &str = "this call used an index, and did not search the events that do not match for copies of the removed \
                            values: the report of its dry run lists those";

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

/// What an erasure has changed since its row was `before`.
pub(crate) fn changed_since(before: &ErasureRow, row: &ErasureRow) -> Counts {
    Counts {
        events: row.events.saturating_sub(before.events),
        contexts: row.contexts.saturating_sub(before.contexts),
        dropped_events: row.dropped_events.saturating_sub(before.dropped_events),
        parked_reasons: row.parked_reasons.saturating_sub(before.parked_reasons),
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
        ..v1::Erasure::default()
    }
}

/// The values leave the archive when the first base after the erasure is older than the policy keeps.
pub(crate) fn to_listed(row: ErasureRow, state: ErasureState, archive: &ArchiveRow) -> v1::Erasure {
    let finished_ms = row.finished_at.map(|position| position.commit_position.unsigned_abs());
    let deleted_to_ms = archive.report.as_ref().map_or(0, |report| report.deleted_to_ms);
    let archived = archive.timeline > 0 && finished_ms.is_none_or(|ms| ms >= deleted_to_ms);
    let expiring = finished_ms.filter(|_| archived && archive.state() == ArchiveState::Started);
    let archived_until =
        expiring.map(|ms| timestamp(archive.started_at_ms.max(ms + archive.base_every_ms) + archive.keep_ms));
    v1::Erasure { archived, archived_until, ..to_message(row, Some(state)) }
}

pub(crate) fn to_response(
    erasure: v1::Erasure,
    report: &Report,
    mut warnings: Vec<v1::Warning>,
) -> v1::EraseResponse {
    let incomplete = |why| v1::Warning::new(v1::WarningCode::SearchIncomplete, why);
    warnings.extend(report.skips_other_events.then(|| incomplete(NOT_SEARCHED.to_owned())));
    warnings.extend(report.skips_values.then(|| {
        incomplete(format!(
            "this report has searched for only {} of the removed values, so it may lack places that keep the others: to find all, \
             erase in several parts",
            grouped(SEARCHED_MAX as u64)
        ))
    }));
    let removed = report.removed.iter().map(|(name, counted)| v1::RemovedField {
        name: shown(name),
        events: counted.events,
        events_with_several: counted.events_with_several,
    });
    let kept = report.kept.iter().map(|(kind, name)| format!("{kind} {}", shown(name)));
    let Counts { events, contexts, dropped_events, parked_reasons } = report.counts;
    let report = v1::ErasureReport {
        matches: report.matches,
        removed: removed.collect(),
        kept: kept.collect(),
        other_names: report.other_names.clone(),
        warnings: v1::Warning::messages(&warnings),
        coded_warnings: warnings,
        follows_renames: true,
        unmatched_values: report.unmatched_values.clone(),
        spared: report.spared,
        changed: Some(v1::ErasureCounts { events, contexts, dropped_events, parked_reasons }),
    };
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
            "{uses}. Conditions and groups do not see erased values, so those become free again; name them in `release` to accept that (on the command line: --release {names})"
        ),
    ))
}

/// Refuses an erasure that would store a value which it removes.
pub(crate) fn check_unstored(report: &Report) -> Result<(), ApiError> {
    let why = "contains a value that the erasure removes, and would be stored: leave that value out, or shorten the name or prefix";
    report.would_store.first().map_or(Ok(()), |part| Err(ApiError::invalid(*part, why)))
}

/// Refuses a request that the dry run with this id has not reported.
pub(crate) fn check_previewed(report: &Report, id: &str, has_begun: bool) -> Result<(), ApiError> {
    let why = "belongs to a dry run with another boundary, other fields or other events, so this request changed nothing: repeat \
               the request of that dry run, or begin with a new one. After a restore, use tidemark erase --replay";
    if report.reach.is_previewed_by(id, has_begun) { Ok(()) } else { Err(ApiError::invalid("id", why)) }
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
