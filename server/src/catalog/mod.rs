//! Caches the catalog of boundaries on this node, changes it, and provisions boundaries.
//!
//! The truth is in the state: events in `tidemark_admin`, and the rows that apply derives from them. A node follows those
//! events and keeps what requests need in memory; it installs a boundary before it lets requests through.

pub(crate) mod change;
mod follower;
mod provisioning;

pub(crate) use change::catalog_request;
pub use follower::Catalog;

use std::sync::Arc;

use tidemark_raft::{Handle, environment::Environment};

use crate::{
    leader_tasks::catalog_bootstrap,
    lease_holder::LeaseHolder,
    write_path::{Router, WritePath},
};

/// Starts everything that the catalog needs on a node: following it, its beginning if this node leads, and provisioning if
/// this node has that duty.
pub fn start(
    raft: &Handle,
    environment: &Environment,
    write_path: &WritePath,
    router: &Arc<Router>,
    leases: &LeaseHolder,
) -> Arc<Catalog> {
    let catalog = Catalog::follow(raft.clone(), environment.clone());
    catalog_bootstrap::start(raft.clone(), environment, write_path.clone());
    provisioning::start(&provisioning::Parts {
        raft: raft.clone(),
        environment: environment.clone(),
        router: Arc::clone(router),
        leases: leases.clone(),
        catalog: Arc::clone(&catalog),
    });
    catalog
}
