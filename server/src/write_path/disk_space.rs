//! Decides which requests are refused when the disks are nearly full. `tidemark_raft::space` decides when they are.

use tidemark_proto::MIN_FREE_BYTES_LIMIT;
use tidemark_raft::space::Refusal;
use tidemark_state_machine::{catalog::admin_hash, command::AppendRequest, read::HistoryCheck, seeded};
use tokio::time::Instant;

use super::{SubmitError, UnstampedCommand, WriteAnswer, WritePath, WriteRequest};

/// Whether `work` adds data. The rest settles, deletes or keeps the cluster going; the catalog's events do that, too.
pub(super) fn needs_room(work: &WriteRequest) -> bool {
    let adds_data = match work {
        WriteRequest::Append(request) => request.boundary != admin_hash(),
        WriteRequest::Single(single) => {
            matches!(single, UnstampedCommand::ImportRows(_) | UnstampedCommand::CreateIndex(_))
        }
    };
    adds_data && !seeded!(NoDiskReserve)
}

impl WritePath {
    /// The answer to a request that was not admitted. The repeat of a written save gets the answer of that save.
    pub(super) async fn refuse(
        &self,
        work: WriteRequest,
        refusal: Refusal,
        deadline: Instant,
    ) -> Result<WriteAnswer, SubmitError> {
        let Refusal::Full(disk) = refusal else { return Err(SubmitError::Expired) };
        // Only a leader hears of the other disks, and knows every save.
        if self.leading().borrow().is_none() {
            return Err(SubmitError::NotLeader);
        }
        if let WriteRequest::Append(request) = work
            && request.idempotency.is_some()
        {
            let key_alone = AppendRequest { context: None, ..AppendRequest::clone(&request) };
            if let Some(HistoryCheck::Recorded(outcome)) = self.check_history(key_alone, deadline).await? {
                return Ok(WriteAnswer::Append(outcome));
            }
        }
        Err(SubmitError::QueueFull {
            limit: MIN_FREE_BYTES_LIMIT,
            maximum: disk.min_free_bytes,
            actual: disk.free_bytes,
        })
    }
}
