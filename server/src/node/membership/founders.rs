//! Derives the founding members and the cluster id from the configuration.

use std::collections::BTreeMap;

use tidemark_raft::cluster_id;

use crate::config::Config;

/// The members of a cluster's first start.
pub(in crate::node) struct Founders {
    /// What they call themselves; `None` for a single node without configuration, which draws an id.
    pub(in crate::node) cluster_id: Option<[u8; 16]>,
    /// Their peer addresses.
    pub(in crate::node) members: BTreeMap<u64, String>,
}

impl Founders {
    /// `node_id` is who a single node is.
    pub(in crate::node) fn of(config: &Config, node_id: u64) -> Self {
        let members: Vec<(u64, String)> =
            config.cluster.initial_members.iter().map(|(id, address)| (*id, address.to_string())).collect();
        if members.is_empty() {
            // A single node has no peers to be reached by, unless it listens for some.
            let address = config.peer_address().map(ToString::to_string).unwrap_or_default();
            return Self { cluster_id: None, members: [(node_id, address)].into() };
        }
        let cluster_id = Some(cluster_id(&config.cluster.id_token, &members));
        Self { cluster_id, members: members.into_iter().collect() }
    }
}
