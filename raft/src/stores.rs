//! Checks that each member has the data directory that the membership records for it.
//!
//! A member whose directory was wiped has forgotten what it voted for and what it acknowledged. If it came back under
//! its old id, entries that a quorum has could get lost. So members show each other their stores, and one that is not
//! what the membership says stops.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::RwLock;
use tidemark_state_machine::seeded;
use tokio::sync::watch;

use crate::types::{Member, Membership, NodeId};

/// The random identity of a data directory.
pub type StoreId = [u8; 16];

/// The stores of the members, as far as they are known. Clones share what they know.
#[derive(Clone, Debug)]
pub struct Stores {
    own_id: NodeId,
    own: StoreId,
    known: Arc<RwLock<BTreeMap<NodeId, Member>>>,
    disowned: watch::Sender<Option<String>>,
}

/// A store other than the one that the membership names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Foreign;

impl Stores {
    pub(crate) fn new(own_id: NodeId, own: StoreId) -> Self {
        Self { own_id, own, known: Arc::default(), disowned: watch::Sender::new(None) }
    }

    pub(crate) fn own(&self) -> StoreId {
        self.own
    }

    /// Takes over what the newest membership says.
    pub(crate) fn learn(&self, membership: &Membership) {
        let known = membership.nodes().map(|(node_id, member)| (*node_id, member.clone()));
        *self.known.write() = known.collect();
    }

    /// The store of a member, if it is known.
    pub(crate) fn of(&self, node_id: NodeId) -> Option<StoreId> {
        self.known.read().get(&node_id)?.store_id.as_ref().try_into().ok()
    }

    /// This member as the newest membership has it.
    pub(crate) fn own_member(&self) -> Option<Member> {
        self.known.read().get(&self.own_id).cloned()
    }

    /// Whether the newest membership has this node.
    pub(crate) fn is_member(&self, node_id: NodeId) -> bool {
        self.known.read().contains_key(&node_id) || seeded!(ServesRemovedNodes)
    }

    /// Checks what a caller shows of itself.
    pub(crate) fn check_caller(&self, node_id: NodeId, shown: StoreId) -> Result<(), Foreign> {
        match self.of(node_id) {
            Some(known) if known != shown => Err(Foreign),
            Some(_) | None => Ok(()),
        }
    }

    /// Checks whether a caller means this store. If the cluster knows another one under this member's id, this member
    /// must not go on.
    pub(crate) fn check_own(&self, wanted: StoreId) -> Result<(), Foreign> {
        if wanted == self.own {
            return Ok(());
        }
        self.disown(wiped(self.own_id));
        Err(Foreign)
    }

    /// Stops this member, because its store is not what the cluster counts on. The first reason stays.
    pub(crate) fn disown(&self, why: String) {
        self.disowned.send_if_modified(|disowned| {
            let is_first = disowned.is_none();
            disowned.get_or_insert(why);
            is_first
        });
    }

    /// Resolves when the cluster has turned out to know another store under this member's id, with what to do.
    pub(crate) async fn disowned(&self) -> String {
        let mut disowned = self.disowned.subscribe();
        let told = disowned.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        match told {
            Some(why) => why,
            // The sender is in `self`.
            None => std::future::pending().await,
        }
    }
}

/// The message for an operator who started a node with a member's id on an empty directory.
pub(crate) fn wiped(node_id: NodeId) -> String {
    format!(
        "node {node_id} of this cluster has another data directory: this one was wiped or is new, and what the member \
         had acknowledged is not in it. Empty the directory, start the node with --peer-listen, --join and the \
         address of a member instead of --node-id and --initial-members, then run \
         `tidemark cluster remove {node_id}`"
    )
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::FutureExt;

    use super::*;

    fn stores() -> Stores {
        let member =
            |store_id: &'static [u8]| Member { store_id: Bytes::from_static(store_id), ..Member::default() };
        let members: BTreeMap<NodeId, Member> =
            [(1, member(&[1; 16])), (2, member(&[2; 16])), (3, member(&[]))].into();
        let stores = Stores::new(1, [1; 16]);
        stores.learn(&Membership::new(vec![[1, 2, 3].into()], members).expect("every voter is a member"));
        stores
    }

    #[test]
    fn a_member_that_shows_another_store_is_refused() {
        let stores = stores();
        assert_eq!(stores.check_caller(2, [2; 16]), Ok(()));
        assert_eq!(stores.check_caller(2, [9; 16]), Err(Foreign));
        assert_eq!(stores.check_caller(3, [9; 16]), Ok(()), "its store is not known yet");
        assert_eq!(stores.check_caller(4, [9; 16]), Ok(()), "a newer membership may have it");
    }

    #[test]
    fn a_store_that_the_cluster_does_not_know_learns_that_it_must_stop() {
        let stores = stores();
        assert_eq!(stores.check_own([1; 16]), Ok(()));
        assert_eq!(stores.disowned().now_or_never(), None);
        assert_eq!(stores.check_own([7; 16]), Err(Foreign));
        let why = stores.disowned().now_or_never().expect("it is told at once");
        assert!(why.contains("tidemark cluster remove 1"), "{why}");
    }
}
