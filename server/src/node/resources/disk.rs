//! How much space a node needs to start, and how much it keeps free.

use std::{path::Path, sync::Arc, time::Duration};

use tidemark_raft::{
    space::{Options, Reserve},
    vfs::RealVfs,
};
use tidemark_storage::space::{Shortage, free_bytes};

use crate::{
    config::{Config, Engine},
    node::StartError,
};

/// A node that has its log starts with this much, so that clients can read and delete.
const RESTART_BYTES: u64 = 4 << 20;

/// By default a node keeps a twentieth of its disk free for the database, up to this much.
const DATABASE_ROOM_MAX_BYTES: u64 = 1 << 30;

fn reserve_bytes(config: &Config) -> u64 {
    config.raft.segment_bytes / 2
}

fn reserve(config: &Config, data_dir: &Path) -> Reserve {
    Reserve::new(Arc::new(RealVfs), data_dir, reserve_bytes(config))
}

/// A node that cannot write would stop soon: better to say so before it takes part.
pub(in crate::node) fn check_space(config: &Config, data_dir: &Path) -> Result<(), StartError> {
    let segment_bytes = config.raft.segment_bytes;
    if free_bytes(data_dir).is_ok_and(|free| free < segment_bytes) {
        reserve(config, data_dir).release();
    }
    let needed_bytes =
        if data_dir.join("kv").exists() { segment_bytes.min(RESTART_BYTES) } else { segment_bytes };
    let shortage = Shortage::at(data_dir, Some(needed_bytes));
    match shortage.free_bytes {
        Some(free) if free < needed_bytes => {
            Err(StartError::DiskFull { path: data_dir.to_owned(), shortage })
        }
        // A file system that does not say how much is free is found out by writing to it.
        Some(_) | None => Ok(()),
    }
}

/// For a data directory that exists.
pub(in crate::node) fn space_options(config: &Config, data_dir: &Path) -> Options {
    let disk_bytes =
        rustix::fs::statvfs(data_dir).map_or(0, |disk| disk.f_blocks.saturating_mul(disk.f_frsize));
    let is_reserve_useful = config.engine != Engine::Memory && reserve_bytes(config) >= RESTART_BYTES;
    Options {
        data_dir: data_dir.to_owned(),
        min_free_bytes: min_free_bytes(config, disk_bytes),
        reserve: is_reserve_useful.then(|| reserve(config, data_dir)),
        heartbeat: Duration::from_millis(config.raft.heartbeat_ms),
        patience: Duration::from_millis(config.raft.election_max_ms),
    }
}

fn min_free_bytes(config: &Config, disk_bytes: u64) -> u64 {
    // The log takes its next segment in one piece, while saves are still on their way.
    let for_log = config.raft.segment_bytes + config.raft.segment_bytes / 4;
    match config.limits.min_free_bytes {
        Some(wanted) => wanted.max(for_log),
        None => for_log + (disk_bytes / 20).min(DATABASE_ROOM_MAX_BYTES),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_minimum_follows_the_disk_and_always_holds_a_segment() {
        let mebibytes = |wanted: Option<u64>, disk: u64| {
            let mut config = Config::default();
            config.limits.min_free_bytes = wanted.map(|wanted| wanted << 20);
            min_free_bytes(&config, disk << 20) >> 20
        };
        assert_eq!([mebibytes(None, 400), mebibytes(None, 1_000_000)], [100, 1_104]);
        assert_eq!([mebibytes(Some(1), 400), mebibytes(Some(300), 400)], [80, 300]);
    }
}
