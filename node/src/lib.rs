//! The `tidemark` program, and the paths under which programs embed its parts.
//!
//! The code is in `tidemark-server` (a running node), `tidemark-cli` (the commands) and `tidemark-local-cluster`
//! (server processes on one machine). [`node::Node`] is one node.

pub use tidemark_server::{
    VERSION, access, catalog, certificate_authority as certificates, config, lease_holder, node, relay,
};

/// What clients can ask of a node, callable without a socket.
pub mod api {
    pub use tidemark_server::{
        api::{join as admission, *},
        config::limits,
        reads::Readiness,
        scan_budget::ScanBudget,
        subscriptions::SubscriptionStream,
    };

    /// Outcomes and faults as results and errors of the API.
    pub mod outcome {
        pub use tidemark_server::convert::{errors::*, position_to_message as position, write_result};
    }
}

/// The write path and the tasks of a leader.
pub mod leader {
    pub use tidemark_server::{
        catalog::catalog_request,
        leader_tasks::{
            cluster_nonce, conditional_events as conditional, feature_level as features, janitor,
        },
        write_path::*,
    };

    #[doc(hidden)]
    pub use tidemark_server::write_path::{
        GroupRequest as GroupWork, HistoryCheckOptions as CheckerOptions, UnstampedCommand as Single,
        WriteAnswer as Answer, WritePath as Checker, WriteRequest as Work,
    };
}

/// Logs and metrics.
pub mod telemetry {
    pub use tidemark_server::{metrics, telemetry::logging};
}

/// The `tidemark` command.
pub mod cli {
    pub use tidemark_cli::*;
    pub use tidemark_local_cluster as processes;
}
