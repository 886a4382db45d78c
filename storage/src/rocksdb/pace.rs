//! Fits compactions to the free space of the disk.
//!
//! RocksDB looks at free space only after it has run out. So compactions are made small while space gets scarce, and pause
//! while the next one might not fit. A pause slows reads down, and holds up no write.

use std::sync::{LazyLock, atomic::Ordering};

use super::{
    database::Shared,
    families::{BASE_LEVEL_FILES, FLUSHED_FILES, Family},
};
use crate::error::Result;

/// Compactions leave this many bytes free, besides room for the memtables.
pub(super) const RESERVE_BYTES: u64 = 32 << 20;

/// Compactions are small where the largest one would leave less.
const SCARCE_BYTES: u64 = 1 << 30;

const SMALL_FILE_BYTES: u64 = 4 << 20;

/// Room for any compaction: RocksDB aims at 1.6 GiB at most.
pub(super) const AMPLE_BYTES: u64 = 8 << 30;

/// Threads for flushes and compactions.
pub(super) fn background_jobs() -> u8 {
    static JOBS: LazyLock<u8> =
        LazyLock::new(|| jobs_for(std::thread::available_parallelism().map_or(1, usize::from)));
    *JOBS
}

/// Half of the cores, and one of each kind at least.
fn jobs_for(cores: usize) -> u8 {
    (cores / 2).clamp(2, 8) as u8
}

/// The part of `room` that each compaction can count on. RocksDB gives a quarter of the jobs, and at least one, to flushes.
pub(super) fn room_of_each(room: u64, jobs: u8) -> u64 {
    room / u64::from(jobs - (jobs / 4).max(1))
}

/// How a family is compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pace {
    Normal,
    Small,
    Paused,
}

impl Pace {
    /// The pace after this one, where compactions may write `room` bytes.
    pub(super) fn adjust(self, shared: &Shared, family: Family, room: u64) -> Result<Self> {
        let needed = if room >= AMPLE_BYTES { 0 } else { shared.levels(family)?.largest_compaction() };
        // Each change writes a file of options, so the way back needs more room than the way there.
        let scarce = if self == Self::Small { 2 * SCARCE_BYTES } else { SCARCE_BYTES };
        let next = match room.checked_sub(needed) {
            None => Self::Paused,
            Some(left) if left < scarce => Self::Small,
            Some(_) => Self::Normal,
        };
        if next != self {
            next.set(shared, family)?;
        }
        shared.is_paused[family as usize].store(next == Self::Paused, Ordering::Relaxed);
        Ok(next)
    }

    fn set(self, shared: &Shared, family: Family) -> Result<()> {
        if self == Self::Paused {
            tracing::warn!(dir = %shared.dir().display(), family = family.name(), "compactions pause until the disk has more free space");
        }
        let usual = shared.tuning().files.file_bytes;
        let (flushed_files, file_bytes) = match self {
            Self::Normal => (FLUSHED_FILES, usual),
            Self::Small | Self::Paused => (2, usual.min(SMALL_FILE_BYTES)),
        };
        let flushed_files = flushed_files.to_string();
        let [file_bytes, level_bytes] =
            [file_bytes, BASE_LEVEL_FILES * file_bytes].map(|bytes| bytes.to_string());
        let options = [
            ("disable_auto_compactions", if self == Self::Paused { "true" } else { "false" }),
            ("level0_file_num_compaction_trigger", &flushed_files),
            ("target_file_size_base", &file_bytes),
            ("max_bytes_for_level_base", &level_bytes),
        ];
        shared.configure(family, &options)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_grow_with_the_cores_and_share_the_room() {
        let jobs = [1, 4, 8, 64].map(jobs_for);
        assert_eq!((jobs, jobs.map(|jobs| room_of_each(60, jobs))), ([2, 2, 4, 8], [60, 60, 20, 10]));
    }
}
