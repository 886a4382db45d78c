//! Estimates how much compactions read. They write at most as much before they free anything.

use std::collections::BTreeSet;

use rocksdb::LiveFile;

/// The first and the last key.
pub(super) type Span<'a> = (&'a [u8], &'a [u8]);

/// The table files of one family.
pub(super) struct Levels {
    pub(super) files: Vec<LiveFile>,
    /// Flushed files are compacted into this level.
    pub(super) base: i32,
}

impl Levels {
    /// Bytes of the largest compaction that RocksDB may begin next.
    pub(super) fn largest_compaction(&self) -> u64 {
        let last = self.files.iter().map(|file| file.level).max().unwrap_or(0);
        let (flushed, others): (Vec<_>, Vec<_>) =
            (0..self.files.len()).partition(|file| self.files[*file].level == 0);
        let others = others.into_iter().filter(|file| self.files[*file].level < last).map(|file| vec![file]);
        others.chain([flushed]).map(|inputs| self.bytes(self.with_level_below(inputs))).max().unwrap_or(0)
    }

    /// Bytes of the files that compactions of `spans` through all levels read.
    pub(super) fn read_for<'a>(&self, spans: impl IntoIterator<Item = Span<'a>>) -> u64 {
        let levels: BTreeSet<i32> = self.files.iter().map(|file| file.level).collect();
        let mut read = BTreeSet::new();
        for span in spans {
            for level in &levels {
                let mut inputs = self.overlapping(*level, span);
                // Flushed files overlap, and each takes those along that it touches.
                while let Some(wider) = self.span_of(&inputs).map(|span| self.overlapping(*level, span))
                    && wider.len() > inputs.len()
                {
                    inputs = wider;
                }
                read.extend(self.with_level_below(inputs));
            }
        }
        self.bytes(read)
    }

    fn with_level_below(&self, mut inputs: Vec<usize>) -> Vec<usize> {
        if let Some(span) = self.span_of(&inputs) {
            let below = (self.files[inputs[0]].level + 1).max(self.base);
            inputs.extend(self.overlapping(below, span));
        }
        inputs
    }

    fn overlapping(&self, level: i32, (first, last): Span<'_>) -> Vec<usize> {
        let overlaps = |file: &LiveFile| file.level == level && span(file).0 <= last && first <= span(file).1;
        (0..self.files.len()).filter(|file| overlaps(&self.files[*file])).collect()
    }

    fn span_of(&self, files: &[usize]) -> Option<Span<'_>> {
        files
            .iter()
            .map(|file| span(&self.files[*file]))
            .reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)))
    }

    fn bytes(&self, files: impl IntoIterator<Item = usize>) -> u64 {
        files.into_iter().map(|file| self.files[file].size as u64).sum()
    }
}

pub(super) fn span(file: &LiveFile) -> Span<'_> {
    (file.start_key.as_deref().unwrap_or_default(), file.end_key.as_deref().unwrap_or_default())
}
