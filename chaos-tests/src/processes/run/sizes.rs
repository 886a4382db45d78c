//! The limits with which the nodes of a run start, and what crosses a bad link under them.

use crate::processes::machine::disks::SMALL;

/// What has to cross a bad link, beside the appends of the workloads.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cargo {
    /// One append at the size limit, from the leader to all followers.
    Append,
    /// The entries that a follower has missed while it was down.
    CatchUp,
    /// A snapshot, because the log was cut while a follower was down.
    Snapshot,
}

/// The limits of all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sizes {
    /// Those of a node without settings.
    Default,
    /// The log is cut after a few megabytes.
    ShortLog,
    /// Those of [`SMALL`], for disks that are kept in memory.
    Small,
}

const SHORT_LOG: [&str; 8] = [
    "--limits-max-event-bytes=64 KiB",
    "--limits-max-save-bytes=256 KiB",
    "--sequencer-entry-bytes=256 KiB",
    "--limits-max-entry-bytes=512 KiB",
    "--raft-segment-bytes=2 MiB",
    "--raft-snapshot-log-bytes=2 MiB",
    "--raft-keep-log-bytes=2 MiB",
    "--storage-flush-interval-ms=300",
];

impl Sizes {
    /// The flags of `tidemark server`.
    pub(super) fn flags(self) -> &'static [&'static str] {
        match self {
            Self::Default => &[],
            Self::ShortLog => &SHORT_LOG,
            Self::Small => &SMALL,
        }
    }

    /// The value of `limits.max_save_bytes`.
    pub(super) fn append_bytes_max(self) -> u64 {
        match self {
            Self::Default => 8 << 20,
            Self::ShortLog => 256 << 10,
            Self::Small => 32 << 10,
        }
    }
}
