//! Decides which requests are refused when the disks are nearly full. `tidemark_raft::space` decides when they are.

use tidemark_proto::MIN_FREE_BYTES_LIMIT;
use tidemark_raft::space::Refusal;
use tidemark_state_machine::{catalog::admin_hash, seeded};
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
    pub(super) async fn refuse_for_space(
        &self,
        work: WriteRequest,
        refusal: Refusal,
        deadline: Instant,
    ) -> Result<WriteAnswer, SubmitError> {
        let Refusal::Full(disk) = refusal else { return Err(SubmitError::Expired) };
        let full = SubmitError::QueueFull {
            limit: MIN_FREE_BYTES_LIMIT,
            maximum: disk.min_free_bytes,
            actual: disk.free_bytes,
        };
        self.refuse(work, full, deadline).await
    }
}
