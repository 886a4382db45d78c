//! The `tidemark` program, and the paths under which programs embed its parts.
//!
//! The code is in `tidemark-server` (a running node), `tidemark-cli` (the commands) and `tidemark-local-cluster`
//! (server processes on one machine). [`node::Node`] is one node.

pub use tidemark_server::{
    VERSION, api, catalog, certificates, config, leader, lease_holder, node, relay, telemetry,
};

/// The `tidemark` command.
pub mod cli {
    pub use tidemark_cli::*;
    pub use tidemark_local_cluster as processes;
}
