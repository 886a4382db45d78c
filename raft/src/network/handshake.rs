//! Adds and checks the metadata that identifies both members of a call: cluster, Raft group, node ids and stores.

use std::sync::{Arc, OnceLock};

use tonic::{
    Request, Status,
    metadata::{Ascii, MetadataMap, MetadataValue},
    service::Interceptor,
};

use crate::{
    stores::{self, StoreId, Stores},
    types::NodeId,
};

const CLUSTER: &str = "tidemark-cluster-id";
const GROUP: &str = "tidemark-group-id";
const FROM: &str = "tidemark-from";
const TO: &str = "tidemark-to";
const FROM_STORE: &str = "tidemark-from-store";
const TO_STORE: &str = "tidemark-to-store";

/// The header with the caller's peer address. It leads a node that has lost its directory to members that have moved.
pub const FROM_ADDRESS: &str = "tidemark-from-address";

/// Who this member is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerIdentity {
    /// The cluster.
    pub cluster_id: [u8; 16],
    /// The Raft group.
    pub group_id: u32,
    /// The member.
    pub node_id: NodeId,
}

fn ascii(value: String) -> MetadataValue<Ascii> {
    MetadataValue::try_from(value).expect("hexadecimal and decimal digits are ASCII")
}

/// Adds the metadata of a call.
#[derive(Clone)]
pub(super) struct CallMetadata {
    cluster: MetadataValue<Ascii>,
    group: MetadataValue<Ascii>,
    from: MetadataValue<Ascii>,
    to: MetadataValue<Ascii>,
    target: NodeId,
    /// Looked at with each call: connections live longer than what they were made from.
    stores: Arc<OnceLock<Stores>>,
}

impl CallMetadata {
    pub(super) fn new(own: &PeerIdentity, target: NodeId, stores: Arc<OnceLock<Stores>>) -> Self {
        Self {
            cluster: ascii(hex::encode(own.cluster_id)),
            group: ascii(own.group_id.to_string()),
            from: ascii(own.node_id.to_string()),
            to: ascii(target.to_string()),
            target,
            stores,
        }
    }
}

impl Interceptor for CallMetadata {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let metadata = request.metadata_mut();
        metadata.insert(CLUSTER, self.cluster.clone());
        metadata.insert(GROUP, self.group.clone());
        metadata.insert(FROM, self.from.clone());
        metadata.insert(TO, self.to.clone());
        if let Some(stores) = self.stores.get() {
            metadata.insert(FROM_STORE, ascii(hex::encode(stores.own())));
            if let Some(address) = stores.own_member().and_then(|own| own.address.try_into().ok()) {
                metadata.insert(FROM_ADDRESS, address);
            }
            if let Some(store) = stores.of(self.target) {
                metadata.insert(TO_STORE, ascii(hex::encode(store)));
            }
        }
        Ok(request)
    }
}

/// The node that a call says it comes from.
pub(super) fn caller(metadata: &MetadataMap) -> Option<NodeId> {
    metadata.get(FROM)?.to_str().ok()?.parse().ok()
}

/// Checks that a call is for this member and comes from who it says.
pub(super) fn check(metadata: &MetadataMap, own: &PeerIdentity, stores: &Stores) -> Result<(), Status> {
    let header = |name: &str| metadata.get(name).and_then(|value| value.to_str().ok());
    let checks = [
        (CLUSTER, hex::encode(own.cluster_id)),
        (GROUP, own.group_id.to_string()),
        (TO, own.node_id.to_string()),
    ];
    for (name, own) in checks {
        let theirs = header(name).unwrap_or("nothing");
        if theirs != own {
            let replace = format!(", unless node {own} has taken the place of node {theirs}");
            return Err(Status::failed_precondition(format!(
                "the call from node {} says {name} {theirs}, but this node has {own}: check `initial_members` and \
                 `id_token` on both{}",
                header(FROM).unwrap_or("unknown"),
                if name == TO { &replace } else { "" },
            )));
        }
    }
    // An older release shows no stores.
    let store = |name: &str| -> Option<StoreId> {
        u128::from_str_radix(header(name)?, 16).ok().map(u128::to_be_bytes)
    };
    if let Some(wanted) = store(TO_STORE)
        && stores.check_own(wanted).is_err()
    {
        return Err(Status::failed_precondition(stores::wiped(own.node_id)));
    }
    if let (Some(from), Some(shown)) = (caller(metadata), store(FROM_STORE))
        && stores.check_caller(from, shown).is_err()
    {
        return Err(Status::failed_precondition(stores::wiped(from)));
    }
    Ok(())
}
