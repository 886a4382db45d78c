//! Divides the limit of open files, so that connections cannot take the descriptors that log and database need.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tidemark_raft::network::listener::Bounds;

use super::platform;
use crate::config::Config;

/// More than this is not shared out: the default of Linux for `fs.nr_open`.
const LIMIT_MAX: u64 = 1 << 20;

/// Raises the soft limit of open files to the hard one. The soft limit is low only for programs that use `select`.
pub fn raise_descriptor_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = Rlimit { current: platform::open_files_wanted(current, maximum), maximum };
    if let Err(error) = setrlimit(Resource::Nofile, wanted) {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
}

/// The descriptors that each part may hold. The rest is for the log, the runtimes, and connections to members and to NATS.
#[derive(Clone, Copy, Debug)]
pub(in crate::node) struct Descriptors {
    pub(in crate::node) database: usize,
    pub(in crate::node) clients: Bounds,
    pub(in crate::node) peers: Bounds,
    pub(in crate::node) metrics: Bounds,
}

impl Descriptors {
    pub(in crate::node) fn of(config: &Config) -> Self {
        let limit = getrlimit(Resource::Nofile).current.map_or(LIMIT_MAX, |limit| limit.min(LIMIT_MAX));
        Self::within(limit as usize, config.limits.connections)
    }

    fn within(limit: usize, wanted_clients: Option<usize>) -> Self {
        let database = (limit / 8).max(32);
        let few = (limit / 64).clamp(2, 256);
        let peers = Bounds { connections: (limit / 16).clamp(24, 1_024), refusals: 0 };
        let metrics = Bounds { connections: few, refusals: 0 };
        let rest = 32 + limit / 16;
        let left = limit.saturating_sub(database + peers.connections + 2 * few + rest).max(4);
        let connections = wanted_clients.map_or(left, |wanted| wanted.min(left));
        Self { database, clients: Bounds { connections, refusals: few }, peers, metrics }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_leave_descriptors_for_the_log_whatever_is_configured() {
        for limit in [128, 256, 1_024, 65_536, 1 << 20] {
            let Descriptors { database, clients, peers, metrics } =
                Descriptors::within(limit, Some(usize::MAX));
            let listeners: usize =
                [clients, peers, metrics].iter().map(|of| of.connections + of.refusals).sum();
            assert!(database + listeners + 40 <= limit, "{limit}");
        }
        assert_eq!(Descriptors::within(1_024, None).clients.connections, 704);
        assert_eq!(Descriptors::within(1_024, Some(10)).clients.connections, 10);
    }
}
