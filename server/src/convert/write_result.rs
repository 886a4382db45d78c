//! The answer to a save.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{AppendOutcome, WriteId, outcome::WrittenEvents};
use tidemark_storage::{BoundaryHash, EventKey};

use super::{errors::append_rejection, position_to_message};

/// The answer to a save of `boundary` whose events at the indexes `conditional` happen only if facts hold then.
pub fn write_result(
    outcome: AppendOutcome,
    boundary: &str,
    conditional: &[usize],
) -> Result<v1::WriteResult, ApiError> {
    let (written, already_applied) = match outcome {
        AppendOutcome::Written(written) => (written, false),
        AppendOutcome::AlreadyApplied(written) => (written, true),
        AppendOutcome::Rejected(rejection) => return Err(append_rejection(rejection, boundary)),
    };
    // The ids of one save follow each other, and a handle is the id that the event took.
    let first_id = written.first.parts().1.get();
    let handles = conditional.iter().map(|index| first_id + *index as u64).collect();
    Ok(v1::WriteResult { handles, ..written_events(written, boundary, already_applied) })
}

fn written_events(written: WrittenEvents, boundary: &str, already_applied: bool) -> v1::WriteResult {
    let key = EventKey::at(BoundaryHash::of(boundary), written.first);
    v1::WriteResult {
        log_position: Some(position_to_message(written.last)),
        write_id: WriteId::new(key).to_string(),
        already_applied,
        handles: Vec::new(),
    }
}
