//! Records what a member acknowledges, and refuses one that has lost it again (ADR 064).

use std::sync::Arc;

use openraft::{AsyncRuntime, raft::AppendResult};
use tidemark_proto::{peer, text::health::replication::LOST_ENTRIES};

use super::{messages, outstanding::Sent, service::Contacts};
use crate::{
    peer::PeerError,
    types::{NodeId, Types},
};

/// Why a member whose disk was reverted takes part no longer.
pub(super) fn lost_entries() -> PeerError {
    PeerError::Refused(LOST_ENTRIES.to_owned())
}

/// The log of one member, as its leader sees it in one term.
#[derive(Clone)]
pub(super) struct Replica {
    pub(super) contacts: Arc<Contacts>,
    pub(super) term: u64,
    pub(super) id: NodeId,
}

impl Replica {
    /// Fails if the member is to get no entries and no snapshot now.
    pub(super) fn check_is_replicated(&self) -> Result<(), PeerError> {
        if self.contacts.replication.is_abstaining() {
            return Err(abstaining());
        }
        self.check_is_trusted()
    }

    fn check_is_trusted(&self) -> Result<(), PeerError> {
        if self.contacts.replication.is_reverted(self.id) {
            return Err(lost_entries());
        }
        Ok(())
    }

    /// Fails, now and for good, if the member lacks an entry that it had acknowledged before the request was sent. openraft must
    /// not see such a response: it would search for the end of the member's log for ever.
    pub(super) fn check_has_acknowledged(
        &self,
        response: &peer::AppendEntriesResponse,
        sent: Sent,
    ) -> Result<(), PeerError> {
        if let Some(peer::append_entries_response::Result::Conflict(lacking)) = &response.result
            && Some(lacking.index) <= sent.acknowledged
        {
            self.contacts.replication.revert(self.id, lacking.index);
        }
        self.check_is_trusted()
    }

    pub(super) fn read_response<RT: AsyncRuntime>(
        &self,
        response: peer::AppendEntriesResponse,
        sent: Option<Sent>,
    ) -> Result<AppendResult<Types<RT>>, PeerError> {
        self.contacts.learn(self.id, &response.client_address);
        if let Some(sent) = sent {
            self.check_has_acknowledged(&response, sent)?;
        }
        let result = messages::append_result::<RT>(response, sent.map(|sent| sent.range));
        if let Ok(Ok(flushed)) = &result {
            self.acknowledge(flushed.map(|log_id| log_id.index));
        }
        result.map_err(|malformed| PeerError::Failed(malformed.to_string()))
    }

    pub(super) fn acknowledged(&self) -> Option<u64> {
        self.contacts.replication.follower(self.term, self.id)?.acknowledged
    }

    pub(super) fn acknowledge(&self, index: Option<u64>) {
        if let Some(mut follower) = self.contacts.replication.follower(self.term, self.id) {
            follower.acknowledge(index);
        }
    }

    /// Keeps `error` for status, and returns it.
    pub(super) fn failed(&self, error: PeerError) -> PeerError {
        if let Some(mut follower) = self.contacts.replication.follower(self.term, self.id) {
            follower.failed(&error);
        }
        error
    }
}

pub(super) fn abstaining() -> PeerError {
    PeerError::Unreachable("this leader abstains".to_owned())
}
