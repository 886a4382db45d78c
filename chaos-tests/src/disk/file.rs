//! One file: what a process sees, what is durable, and the changes between them.

use rand::{RngExt, rngs::SmallRng};
use tidemark_raft::vfs::Survivors;

use super::content::Content;

/// What a disk writes as a whole.
const SECTOR_BYTES: usize = 512;

#[derive(Clone, Debug, Default)]
pub(super) struct File {
    current: Content,
    durable: Content,
    unsynced: Vec<Change>,
    /// Changes that were ever made durable.
    synced: usize,
}

#[derive(Clone, Debug)]
enum Change {
    Write { offset: usize, bytes: Box<[u8]> },
    Length(usize),
}

impl Change {
    fn apply(&self, content: &mut Content) {
        match self {
            Self::Write { offset, bytes } => content.write(*offset, bytes),
            Self::Length(length) => content.set_length(*length),
        }
    }
}

/// What of a change survives or is lost by itself.
enum Part {
    Sector { number: usize, bytes: Vec<u8> },
    Length(usize),
}

impl Part {
    fn apply(&self, content: &mut Content) {
        match self {
            Self::Length(length) => content.set_length(*length),
            Self::Sector { number, bytes } => {
                // Data beyond the surviving length is unreachable.
                let offset = number * SECTOR_BYTES;
                let reachable = content.length().saturating_sub(offset).min(bytes.len());
                content.write_within(offset, &bytes[..reachable]);
            }
        }
    }
}

/// Everything up to a moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment(usize);

impl File {
    pub(super) fn length(&self) -> usize {
        self.current.length()
    }

    pub(super) fn read(&self, offset: usize, size: usize) -> Vec<u8> {
        self.current.read(offset, size)
    }

    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        self.change(Change::Write { offset, bytes: bytes.into() });
    }

    pub(super) fn set_length(&mut self, length: usize) {
        self.change(Change::Length(length));
    }

    fn change(&mut self, change: Change) {
        change.apply(&mut self.current);
        self.unsynced.push(change);
    }

    /// What a sync that begins now is about.
    pub(super) fn now(&self) -> Moment {
        Moment(self.synced + self.unsynced.len())
    }

    /// Makes everything up to `moment` durable. What was changed later stays as it is.
    pub(super) fn sync(&mut self, moment: Moment) {
        let count = moment.0.saturating_sub(self.synced);
        let changes: Vec<Change> = self.unsynced.drain(..count).collect();
        self.synced += count;
        changes.iter().for_each(|change| change.apply(&mut self.durable));
        if self.unsynced.is_empty() {
            for change in &changes {
                if let Change::Write { offset, bytes } = change {
                    self.durable.share(&self.current, *offset, bytes.len());
                }
            }
        }
    }

    /// As Linux after a failed sync: what was written can still be read, and no later sync takes it to the disk.
    pub(super) fn drop_unsynced(&mut self) {
        for change in &mut self.unsynced {
            if matches!(change, Change::Write { .. }) {
                *change = Change::Length(self.current.length());
            }
        }
    }

    /// Keeps what is durable and, as `random` says, parts of the rest.
    pub(super) fn lose_power(&mut self, random: &mut SmallRng) {
        let parts = self.parts();
        let survivors = Survivors::choose(random, parts.len());
        // Losing a length also loses the data that it added, so in half of the cuts all lengths survive.
        let keeps_lengths = random.random_bool(0.5);
        for (place, part) in parts.iter().enumerate() {
            if survivors.include(random, place) || keeps_lengths && matches!(part, Part::Length(_)) {
                part.apply(&mut self.durable);
            }
        }
        self.synced += self.unsynced.len();
        self.unsynced.clear();
        self.current = self.durable.clone();
    }

    /// The unsynced changes as a disk may get them: whole sectors, each as it was in memory after that change.
    fn parts(&self) -> Vec<Part> {
        let (mut memory, mut parts) = (self.durable.clone(), Vec::new());
        for change in &self.unsynced {
            let before = memory.length();
            change.apply(&mut memory);
            if memory.length() != before {
                parts.push(Part::Length(memory.length()));
            }
            if let Change::Write { offset, bytes } = change {
                for number in offset / SECTOR_BYTES..(offset + bytes.len()).div_ceil(SECTOR_BYTES) {
                    parts.push(Part::Sector {
                        number,
                        bytes: memory.read(number * SECTOR_BYTES, SECTOR_BYTES),
                    });
                }
            }
        }
        parts
    }

    /// Flips one bit, as a decaying disk does. Does nothing past the end of the file.
    pub(super) fn flip_bit(&mut self, byte: usize, bit: u8) {
        for content in [&mut self.current, &mut self.durable] {
            let flipped: Vec<u8> = content.read(byte, 1).iter().map(|byte| byte ^ (1 << bit)).collect();
            content.write_within(byte, &flipped);
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    fn after_power_cuts(file: &File) -> Vec<Vec<u8>> {
        let after = |seed| {
            let mut file = file.clone();
            file.lose_power(&mut SmallRng::seed_from_u64(seed));
            file.read(0, usize::MAX)
        };
        (0..200).map(after).collect()
    }

    #[test]
    fn what_was_synced_survives_every_power_cut() {
        let mut file = File::default();
        file.write(0, b"durable");
        file.sync(file.now());
        file.write(4_096, b"not");
        for left in after_power_cuts(&file) {
            assert_eq!(&left[..7], b"durable");
        }
    }

    #[test]
    fn unsynced_sectors_survive_or_are_lost_each_by_itself() {
        let mut file = File::default();
        file.set_length(2 * SECTOR_BYTES);
        file.sync(file.now());
        file.write(0, &[1; 2 * SECTOR_BYTES]);
        let left = after_power_cuts(&file);
        for expected in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            assert!(left.iter().any(|left| (left[0], left[SECTOR_BYTES]) == expected), "{expected:?}");
        }
        // Sectors are not torn.
        assert!(left.iter().all(|left| left[0] == left[SECTOR_BYTES - 1]));
    }

    #[test]
    fn a_write_during_a_sync_is_not_durable_with_it() {
        let mut file = File::default();
        file.write(0, b"a");
        let began = file.now();
        file.write(0, b"b");
        file.sync(began);
        let left = after_power_cuts(&file);
        assert!(left.iter().any(|left| left == b"a") && left.iter().any(|left| left == b"b"));
        assert_eq!(file.read(0, 1), b"b");
    }

    #[test]
    fn an_unsynced_truncation_may_be_undone() {
        let mut file = File::default();
        file.write(0, b"tide");
        file.sync(file.now());
        file.set_length(0);
        let left = after_power_cuts(&file);
        assert!(left.iter().any(|left| left == b"tide") && left.iter().any(Vec::is_empty));
    }

    #[test]
    fn what_a_failed_sync_dropped_is_read_and_never_durable() {
        let mut file = File::default();
        file.write(0, b"a");
        file.drop_unsynced();
        file.sync(file.now());
        assert_eq!(file.read(0, 1), b"a");
        assert!(after_power_cuts(&file).iter().all(|left| left == b"\0"));
    }

    #[test]
    fn a_flipped_bit_stays_flipped() {
        let mut file = File::default();
        file.write(0, b"a");
        file.sync(file.now());
        file.flip_bit(0, 1);
        file.flip_bit(5, 1);
        assert_eq!(file.read(0, 9), b"c");
        assert!(after_power_cuts(&file).iter().all(|left| left == b"c"));
    }
}
