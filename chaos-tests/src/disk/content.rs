//! The bytes of a file, in pages: reserved space takes no memory, and copies share what is equal.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

const PAGE_BYTES: usize = 4_096;

#[derive(Clone, Debug, Default)]
pub(super) struct Content {
    /// Missing pages are zero. **Invariant**: so are all bytes after the end of the file.
    pages: BTreeMap<usize, Arc<[u8; PAGE_BYTES]>>,
    length: usize,
}

impl Content {
    pub(super) fn length(&self) -> usize {
        self.length
    }

    /// Up to `size` bytes; fewer only at the end.
    pub(super) fn read(&self, offset: usize, size: usize) -> Vec<u8> {
        let end = offset.saturating_add(size).min(self.length);
        let offset = offset.min(end);
        let mut bytes = Vec::with_capacity(end - offset);
        for (page, within) in pieces(offset, end) {
            match self.pages.get(&page) {
                Some(page) => bytes.extend_from_slice(&page[within]),
                None => bytes.resize(bytes.len() + within.len(), 0),
            }
        }
        bytes
    }

    pub(super) fn write(&mut self, offset: usize, mut bytes: &[u8]) {
        let end = offset + bytes.len();
        for (page, within) in pieces(offset, end) {
            let (now, later) = bytes.split_at(within.len());
            let page = self.pages.entry(page).or_insert_with(|| Arc::new([0; PAGE_BYTES]));
            Arc::make_mut(page)[within].copy_from_slice(now);
            bytes = later;
        }
        self.length = self.length.max(end);
    }

    /// Writes bytes that are within the length; nothing is no write.
    pub(super) fn write_within(&mut self, offset: usize, bytes: &[u8]) {
        if !bytes.is_empty() {
            assert!(offset + bytes.len() <= self.length, "the length does not change");
            self.write(offset, bytes);
        }
    }

    /// Cuts the end off, or adds zeros.
    pub(super) fn set_length(&mut self, length: usize) {
        if length < self.length {
            let kept = length.div_ceil(PAGE_BYTES);
            drop(self.pages.split_off(&kept));
            if let Some(last) = self.pages.get_mut(&(length / PAGE_BYTES)) {
                Arc::make_mut(last)[length % PAGE_BYTES..].fill(0);
            }
        }
        self.length = length;
    }

    /// Takes the pages of a range from `other`, which has the same bytes there, so that they are in memory once.
    pub(super) fn share(&mut self, other: &Self, offset: usize, size: usize) {
        for (page, _) in pieces(offset, offset + size) {
            if let Some(shared) = other.pages.get(&page) {
                self.pages.insert(page, Arc::clone(shared));
            }
        }
    }
}

/// The pages of a range, and what of each is in it.
fn pieces(offset: usize, end: usize) -> impl Iterator<Item = (usize, Range<usize>)> {
    (offset / PAGE_BYTES..end.div_ceil(PAGE_BYTES)).map(move |page| {
        let start = page * PAGE_BYTES;
        (page, offset.saturating_sub(start)..(end - start).min(PAGE_BYTES))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_read_back_across_pages_and_gaps_are_zero() {
        let mut content = Content::default();
        content.write(PAGE_BYTES - 2, b"tide");
        content.write(3 * PAGE_BYTES, b"mark");
        assert_eq!(content.length(), 3 * PAGE_BYTES + 4);
        assert_eq!(content.read(PAGE_BYTES - 3, 6), b"\0tide\0");
        assert_eq!(content.read(3 * PAGE_BYTES - 1, 100), b"\0mark");
        assert_eq!(content.read(3 * PAGE_BYTES + 5, 1), b"");
    }

    #[test]
    fn what_was_cut_off_does_not_come_back() {
        let mut content = Content::default();
        content.write(0, &[7; 2 * PAGE_BYTES]);
        content.set_length(10);
        content.set_length(2 * PAGE_BYTES);
        assert_eq!(content.read(9, 2), [7, 0]);
        assert_eq!(content.read(PAGE_BYTES, 1), [0]);
    }
}
