//! Which disk decides whether a cluster takes saves. The leader acts on it, and status explains it.

use crate::peer::DiskSpace;

impl DiskSpace {
    /// Whether the disk has less free than it must keep.
    pub fn is_low(self) -> bool {
        self.free_bytes < self.min_free_bytes
    }

    /// Of the disks of those of the `voters` that respond: the emptiest without room that the cluster cannot spare, or else the
    /// fullest one with room. Saves are refused while it [is low](Self::is_low).
    ///
    /// Equal disks reach their limits one after the other, because logs and journals differ. To give the first one up would gain
    /// nothing: so a member is spared only if a majority has clearly more. A voter that does not say counts as such a one.
    pub fn deciding(answering: &[Option<Self>], voters: usize) -> Option<Self> {
        let (low, roomy): (Vec<Self>, Vec<Self>) = answering.iter().flatten().partition(|disk| disk.is_low());
        let is_needed = |low: &Self| {
            let has_more = |other: Self| {
                let margin = low.free_bytes.min(other.min_free_bytes) + low.reclaimable_bytes;
                other.free_bytes >= other.min_free_bytes.saturating_add(margin)
            };
            answering.iter().filter(|other| other.is_none_or(has_more)).count() <= voters / 2
        };
        let needed = low.into_iter().filter(is_needed).max_by_key(|disk| disk.free_bytes);
        needed.or_else(|| roomy.into_iter().min_by_key(|disk| disk.usable_bytes()))
    }

    /// Bytes that may still be written. They may take an eighth of the minimum: otherwise saves would become ever slower near the
    /// limit, and never be refused.
    pub fn usable_bytes(self) -> u64 {
        self.free_bytes.saturating_sub(self.min_free_bytes) + self.min_free_bytes / 8
    }
}
