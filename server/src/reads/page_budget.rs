//! Shares one budget of memory among the streams that send pages of events (ADR 068).
//!
//! What a stream has handed to its connection cannot be taken back, and a stalled reader keeps it. So no stream waits for the budget: when it
//! runs out, pages get smaller.

use std::sync::Arc;

use parking_lot::Mutex;

/// What the streams of a node may keep in memory beyond their smallest pages.
const BUDGET_BYTES: usize = 256 << 20;

/// Streams that have sent little get nothing while this much is being sent. The rest is for those whose readers have shown that they read.
const NEWCOMERS_BYTES: usize = BUDGET_BYTES / 4;

/// A stream that has sent this much has filled more than the buffers between the node and its reader.
const PROVEN_BYTES: usize = 8 << 20;

/// The page that every stream gets.
const PAGE_BYTES_MIN: usize = 16 << 10;

/// A stream that is behind keeps this many pages: one that is read ahead, one in its encoder, and two in its connection.
const PAGES_WHILE_BEHIND: usize = 4;

/// Reserved bytes, of one stream or of all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Usage {
    /// For pages on their way.
    sending: usize,
    /// For the buffers that encoders keep while there is nothing to send.
    resting: usize,
}

/// What all streams have reserved. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct PageBudget(Arc<Mutex<Usage>>);

impl PageBudget {
    /// The share of a new stream whose pages have up to `page_bytes_max`.
    pub(crate) fn share(&self, page_bytes_max: usize) -> PageShare {
        PageShare { budget: self.clone(), page_bytes_max, own: Usage::default(), largest_page: 0, sent: 0 }
    }
}

/// The part of the budget that one stream uses. It is given back when this is dropped.
pub(crate) struct PageShare {
    budget: PageBudget,
    page_bytes_max: usize,
    own: Usage,
    /// The stream's encoder keeps a buffer of this size.
    largest_page: usize,
    sent: usize,
}

impl PageShare {
    /// Reserves what it can for the next page, and returns its size. A page has one event even if that is larger.
    pub(crate) fn next_page_bytes(&mut self) -> usize {
        let wanted = PAGES_WHILE_BEHIND * self.page_bytes_max;
        if self.own.sending < wanted {
            let is_proven = self.sent >= PROVEN_BYTES;
            self.replace(|own, others| {
                // Idle streams give nothing back for as long as they last, so they must not slow down a long read.
                let sending_max = if is_proven {
                    BUDGET_BYTES
                } else {
                    BUDGET_BYTES.saturating_sub(others.resting).min(NEWCOMERS_BYTES)
                };
                let free = sending_max.saturating_sub(others.sending);
                Usage { sending: wanted.min(free).max(own.sending + own.resting), resting: 0 }
            });
        }
        (self.own.sending / PAGES_WHILE_BEHIND).clamp(PAGE_BYTES_MIN, self.page_bytes_max)
    }

    /// Replaces this stream's reservation by what `choose` makes of it and of that of all others.
    fn replace(&mut self, choose: impl FnOnce(Usage, Usage) -> Usage) {
        let mut all = self.budget.0.lock();
        let others =
            Usage { sending: all.sending - self.own.sending, resting: all.resting - self.own.resting };
        self.own = choose(self.own, others);
        *all =
            Usage { sending: others.sending + self.own.sending, resting: others.resting + self.own.resting };
    }

    /// Notes a page that was read.
    pub(crate) fn note_page(&mut self, bytes: usize) {
        self.sent = self.sent.saturating_add(bytes);
        self.largest_page = self.largest_page.max(bytes);
    }

    /// Gives back all but the buffer of the encoder. The stream has nothing to send, and its connection has taken the last page.
    pub(crate) fn rest(&mut self) {
        if self.own.sending > 0 {
            let buffer = if self.largest_page > 2 * PAGE_BYTES_MIN { self.largest_page } else { 0 };
            self.replace(|own, _| Usage { sending: 0, resting: buffer.min(own.sending) });
        }
    }
}

impl Drop for PageShare {
    fn drop(&mut self) {
        self.replace(|_, _| Usage::default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: usize = 256 << 10;

    fn stalled(budget: &PageBudget, count: usize) -> (Vec<PageShare>, Vec<usize>) {
        let mut shares = Vec::from_iter((0..count).map(|_| budget.share(PAGE)));
        let pages = shares.iter_mut().map(PageShare::next_page_bytes).collect();
        (shares, pages)
    }

    #[test]
    fn stalled_streams_get_small_pages_and_leave_large_ones_to_a_stream_that_is_read() {
        let budget = PageBudget::default();
        let (_stalled, pages) = stalled(&budget, 5_000);
        assert_eq!(pages.iter().filter(|page| **page > PAGE_BYTES_MIN).count(), 64);

        let mut reader = budget.share(PAGE);
        assert_eq!(reader.next_page_bytes(), PAGE_BYTES_MIN);
        reader.note_page(PROVEN_BYTES);
        assert_eq!(reader.next_page_bytes(), PAGE);
    }

    #[test]
    fn idle_streams_leave_large_pages_to_a_stream_that_is_read() {
        let budget = PageBudget::default();
        let mut idle = Vec::from_iter((0..5_000).map(|_| budget.share(PAGE)));
        for share in &mut idle {
            let page = share.next_page_bytes();
            share.note_page(page);
            share.rest();
        }
        assert!(budget.0.lock().resting <= BUDGET_BYTES);

        let mut reader = budget.share(PAGE);
        assert!(reader.next_page_bytes() < PAGE / 4);
        reader.note_page(PROVEN_BYTES);
        assert_eq!(reader.next_page_bytes(), PAGE);
    }

    #[test]
    fn a_stream_that_rests_keeps_only_its_buffer_and_one_that_ends_nothing() {
        let budget = PageBudget::default();
        let (mut shares, _) = stalled(&budget, 2);
        shares[0].note_page(PAGE);
        shares[1].note_page(100);
        shares.iter_mut().for_each(PageShare::rest);
        assert_eq!(*budget.0.lock(), Usage { sending: 0, resting: PAGE });
        drop(shares);
        assert_eq!(*budget.0.lock(), Usage::default());
    }
}
