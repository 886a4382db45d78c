//! Turns entries into one batch: for a replica, and for a replay of the archive.

use prost::Message;
use tidemark_state_machine::{Chunk, ChunkBuilder, Command, Fault, Outcome};

use super::{Proposals, encode_log_id};
use crate::{
    convert,
    types::{Entry, LogId, Payload, StoredMembership},
};

/// Where entries come from.
pub(crate) struct Source<'a> {
    pub(crate) group_id: u32,
    /// Commands that need not be decoded.
    pub(crate) proposals: Option<&'a Proposals>,
}

impl Source<'_> {
    /// Applies at least one entry, and stops early after one that ends a chunk. `applied` sees the chunk after each.
    pub(crate) fn apply(
        &self,
        mut chunk: ChunkBuilder<'_>,
        entries: impl Iterator<Item = Entry>,
        mut applied: impl FnMut(&ChunkBuilder<'_>, Option<Outcome>),
    ) -> Result<(Chunk, LogId), Fault> {
        let mut last = None;
        for entry in entries {
            last = Some(entry.log_id);
            let outcome = self.apply_entry(&mut chunk, entry)?;
            let ends_chunk = outcome.as_ref().is_some_and(Outcome::ends_chunk);
            applied(&chunk, outcome);
            if ends_chunk {
                break;
            }
        }
        let last = last.expect("a chunk has an entry");
        Ok((chunk.finish(encode_log_id(&last))?, last))
    }

    fn apply_entry(&self, chunk: &mut ChunkBuilder<'_>, entry: Entry) -> Result<Option<Outcome>, Fault> {
        Ok(match entry.payload {
            Payload::Blank => None,
            Payload::Normal(command) => {
                let term = convert::log_id_to_record(&entry.log_id).term;
                Some(match self.proposals.and_then(|proposals| proposals.find(&command.0)) {
                    Some(batch) => chunk.apply_proposed(term, &batch)?,
                    None => chunk.apply(term, &Command::decode(command.0, self.group_id)?)?,
                })
            }
            Payload::Membership(membership) => {
                let stored = StoredMembership::new(Some(entry.log_id), membership);
                chunk.set_membership(convert::stored_membership_to_record(&stored).encode_to_vec().into());
                None
            }
        })
    }
}
