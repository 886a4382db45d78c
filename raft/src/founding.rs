//! Decides whether a node with an empty data directory founds its cluster or joins it (ADR 040).
//!
//! **Invariant**: a directory takes a founder's id only if each other founder is empty too, or has seen this very directory before it
//! became a member. So none of them can have heard from an earlier holder of the id.

use std::{collections::BTreeMap, path::Path};

use bytes::Bytes;
use tidemark_proto::peer::ProbeResponse;
use tidemark_state_machine::seeded;

use crate::{
    Identity, environment::Random, error::StartError, files, stores::StoreId, types::NodeId, vfs::Vfs,
};

/// The tickets of the other founders. Damage can only make one of them join, so the file needs no checksum.
const FOUNDERS: &str = "founders";

/// What an empty node does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It starts under its configured id.
    Found,
    /// It asks one of these founders for a new id.
    Join(Vec<NodeId>),
    /// It asks again, because it needs these founders.
    Wait(Vec<NodeId>),
}

/// A data directory that has no identity yet.
pub struct Newcomer<'d> {
    vfs: &'d dyn Vfs,
    dir: &'d Path,
    ticket: StoreId,
    origin: Bytes,
}

impl<'d> Newcomer<'d> {
    /// Gives the directory a ticket, or reads the one that it has.
    ///
    /// # Errors
    ///
    /// [`StartError`] when the directory cannot be read or written.
    pub fn open(vfs: &'d dyn Vfs, random: &dyn Random, dir: &'d Path) -> Result<Self, StartError> {
        Ok(Self { vfs, dir, ticket: Identity::joining_store(vfs, random, dir)?, origin: Bytes::new() })
    }

    /// Restricts it to the cluster that was founded with this [`cluster_id`](crate::cluster_id).
    #[must_use]
    pub fn of_origin(self, origin: [u8; 16]) -> Self {
        Self { origin: origin.to_vec().into(), ..self }
    }

    /// Whether the response comes from a node of another cluster, which counts as no response.
    pub fn is_foreign(&self, response: &ProbeResponse) -> bool {
        differ(&self.origin, &response.origin)
    }

    /// Whether the response comes from a member of its cluster that does not expect it as a founder.
    pub fn may_join(&self, response: &ProbeResponse) -> bool {
        !self.is_foreign(response)
            && response.ticket.is_empty()
            && !response.founders.contains(&self.response().ticket)
    }

    /// Also its store id if it joins.
    pub fn ticket(&self) -> StoreId {
        self.ticket
    }

    /// Its response to the probes of others.
    pub fn response(&self) -> ProbeResponse {
        ProbeResponse {
            ticket: self.ticket.to_vec().into(),
            founders: Vec::new(),
            origin: self.origin.clone(),
        }
    }

    /// Decides on one round of probes of all `others` among the founders, of which the silent ones have `None`.
    ///
    /// # Errors
    ///
    /// [`StartError`] when the directory cannot be written.
    pub fn next_step(
        &self,
        is_founder: bool,
        others: &BTreeMap<NodeId, Option<ProbeResponse>>,
    ) -> Result<Step, StartError> {
        let others = BTreeMap::from_iter(
            others
                .iter()
                .map(|(id, response)| (*id, response.as_ref().filter(|known| !self.is_foreign(known)))),
        );
        let responses = others.iter().filter_map(|(id, response)| Some((*id, (*response)?)));
        let (members, empty): (BTreeMap<_, _>, BTreeMap<_, _>) =
            responses.partition(|(_, response)| response.ticket.is_empty());
        let is_expected = |ticket: &Bytes| {
            members.values().all(|member| member.founders.contains(ticket)) || seeded!(AnyDirectoryFounds)
        };
        if !is_expected(&self.response().ticket) {
            return Ok(Step::Join(members.into_keys().collect()));
        }
        let needed = Vec::from_iter(
            others.iter().filter(|(_, response)| response.is_none() || !is_founder).map(|(id, _)| *id),
        );
        let tolerated = if seeded!(MajorityFounds) { others.len() / 2 } else { 0 };
        if needed.len() > tolerated {
            return Ok(Step::Wait(needed));
        }
        let tickets = empty.values().map(|response| response.ticket.clone()).filter(is_expected);
        files::replace(self.vfs, &self.dir.join(FOUNDERS), &Vec::from_iter(tickets.flatten()))?;
        Ok(Step::Found)
    }
}

/// Whether two origins are both known, and not the same.
pub fn differ(origin: &[u8], other: &[u8]) -> bool {
    !origin.is_empty() && !other.is_empty() && origin != other && !seeded!(RejoinsAnyCluster)
}

/// The response to probes of the member whose directory is `dir`.
///
/// # Errors
///
/// [`StartError`] when the directory cannot be read.
pub fn response_of_member(vfs: &dyn Vfs, dir: &Path) -> Result<ProbeResponse, StartError> {
    let Some(identity) = Identity::read(vfs, dir)? else { return Ok(ProbeResponse::default()) };
    let has_joined = identity.has_joined(vfs, dir)?;
    // A node can have written the file, and then have joined after a crash.
    let tickets = files::read(vfs, &dir.join(FOUNDERS))?.filter(|_| !has_joined).unwrap_or_default();
    let founders = tickets.chunks(size_of::<StoreId>()).map(Bytes::copy_from_slice).collect();
    Ok(ProbeResponse { ticket: Bytes::new(), founders, origin: identity.origin(vfs, dir)?.to_vec().into() })
}
