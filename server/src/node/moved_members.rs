//! Reaches members at new addresses. Changing the membership needs a quorum, which a cluster lacks when most members have moved.

use std::{collections::BTreeMap, sync::Arc};

use tidemark_raft::{
    network::grpc::GrpcTransport,
    peer::{Lane, Peer, PeerAddress, Transport},
    stores::Stores,
};

use crate::config::Address;

/// A wrong address is harmless: each call names its cluster, member and store, and any other node refuses it.
pub(super) struct MovedMembers {
    pub(super) transport: GrpcTransport,
    pub(super) addresses: BTreeMap<u64, Address>,
}

impl Transport for MovedMembers {
    fn connect(&self, target: &PeerAddress, lane: Lane) -> Arc<dyn Peer> {
        let moved =
            self.moved_to(target.node_id).map(|address| PeerAddress { node_id: target.node_id, address });
        self.transport.connect(moved.as_ref().unwrap_or(target), lane)
    }

    fn use_stores(&self, stores: Stores) {
        self.transport.use_stores(stores);
    }

    fn moved_to(&self, node_id: u64) -> Option<String> {
        self.addresses.get(&node_id).map(ToString::to_string)
    }
}
