//! Turns the configuration into the options of each part of a node.

use std::{sync::Arc, time::Duration};

use tidemark_raft::{log::ENTRY_BYTES_MAX, network::grpc::GrpcOptions, snapshot::BLOCK_BYTES_MAX};
use tidemark_storage::{EngineOptions, Mode, contract::Engine, engines::FileOptions};

use super::{
    StartError,
    ports::certificate_files,
    resources::{descriptors::Descriptors, memory},
};
use crate::{
    config::{Config, Engine as EngineName},
    relay,
    write_path::{ClockOptions, HistoryCheckOptions, SequencerOptions},
};

/// Rows of a snapshot that travel together.
pub(super) const SNAPSHOT_BLOCK_BYTES: usize = 256 * 1024;

/// A new leader waits at least this long for the clocks of the others, which may be far away.
const CLOCK_PATIENCE_MIN: Duration = Duration::from_millis(400);

pub(super) fn segment_bytes(config: &Config) -> u32 {
    u32::try_from(config.raft.segment_bytes).unwrap_or(u32::MAX)
}

pub(super) fn grpc_options(config: &Config) -> Result<GrpcOptions, StartError> {
    Ok(GrpcOptions {
        // No setting counts here: what was committed once must reach every member, under any later limits.
        message_bytes_max: usize::try_from(BLOCK_BYTES_MAX).unwrap_or(usize::MAX),
        // TCP resends a lost SYN only after a second, and then backs off: after a partition a new attempt connects
        // sooner.
        connect_timeout: config.raft.lease() / 2,
        keep_alive: Duration::from_millis(config.raft.election_max_ms),
        certificates: certificate_files::load(config)?,
    })
}

pub(super) fn sequencer_options(config: &Config) -> SequencerOptions {
    SequencerOptions {
        queue_requests: config.limits.queue_requests,
        queue_bytes: usize::try_from(config.limits.queue_bytes).unwrap_or(usize::MAX),
        entry_requests: config.sequencer.entry_requests,
        entry_events: config.sequencer.entry_events,
        entry_bytes: usize::try_from(config.sequencer.entry_bytes).unwrap_or(usize::MAX),
        max_entry_bytes: config.limits.max_entry_bytes.min(ENTRY_BYTES_MAX),
        batch_delay: Duration::from_millis(config.sequencer.batch_delay_ms),
        entries_in_flight: config.sequencer.entries_in_flight,
        flush_timeout: Duration::from_millis(config.sequencer.flush_timeout_ms),
        clock: ClockOptions {
            offset_max: Duration::from_millis(config.raft.max_clock_offset_ms),
            patience: Duration::from_millis(2 * config.raft.heartbeat_ms).max(CLOCK_PATIENCE_MIN),
            is_trusted_alone: config.raft.trust_clock,
        },
    }
}

pub(super) fn history_check_options(config: &Config) -> HistoryCheckOptions {
    let threads = half_of_the_cores(config.sequencer.history_check_threads);
    HistoryCheckOptions {
        threads,
        scan_keys: config.limits.check_scan_keys,
        scan_ms: config.limits.check_scan_ms,
    }
}

/// What a number of threads in the configuration means.
pub(super) fn half_of_the_cores(threads: usize) -> usize {
    match threads {
        0 => std::thread::available_parallelism().map_or(1, |cores| cores.get() / 2).max(1),
        threads => threads,
    }
}

/// The way to NATS that is configured, if any.
pub(super) fn nats_options(config: &Config) -> Option<relay::ConnectOptions> {
    let nats = &config.nats;
    Some(relay::ConnectOptions {
        urls: nats.url.clone()?,
        credentials: nats.credentials.clone(),
        tls_ca: nats.tls_ca.clone(),
        tls_identity: nats.tls_certificate.clone().zip(nats.tls_key.clone()),
        require_tls: nats.tls_required,
    })
}

pub(super) fn relay_options(config: &Config) -> relay::Options {
    relay::Options {
        mode: config.nats.mode,
        prefix: config.nats.prefix.clone(),
        replicas: config.nats.replicas,
        missing_stream: config.nats.missing_stream,
    }
}

pub(super) fn relay_recovery(config: &Config) -> relay::Recovery {
    relay::Recovery {
        take_over: config.nats.take_over.clone(),
        resume_after: config.nats.resume_after.clone(),
        is_volatile: config.engine == EngineName::Memory,
    }
}

pub(super) fn engine(config: &Config) -> Result<Arc<dyn Engine>, StartError> {
    let bytes = |value: u64| usize::try_from(value).unwrap_or(usize::MAX);
    let (name, mode) = match config.engine {
        EngineName::Memory => (tidemark_storage::default_engine(), Mode::Memory),
        EngineName::RocksDb | EngineName::Sqlite => (config.engine.name(), Mode::Disk),
    };
    let small_cache = EngineOptions::default().block_cache_bytes;
    let block_cache_bytes = match (config.storage.block_cache_bytes, config.engine) {
        (0, EngineName::RocksDb) => memory::usable_bytes().map_or(small_cache, |usable| bytes(usable / 8)),
        // Each connection to SQLite has a cache of its own, so a large one would be multiplied.
        (0, EngineName::Sqlite | EngineName::Memory) => small_cache,
        (chosen, _) => bytes(chosen),
    };
    let options =
        EngineOptions { mode, block_cache_bytes, memtable_bytes: bytes(config.storage.memtable_bytes) };
    let mut files = FileOptions::default();
    files.open_files_max = u32::try_from(Descriptors::of(config).database).unwrap_or(u32::MAX);
    files.file_bytes = config.storage.table_file_bytes;
    files.compress_above_bytes = config.storage.compress_above_bytes;
    tidemark_storage::engines::by_name_with_files(name, &options, files).map_err(StartError::Engine)
}
