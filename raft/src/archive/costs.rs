//! Works out which restore points remain when some bases and records are damaged.

use std::collections::{BTreeMap, BTreeSet};

use tidemark_proto::record::{ArchiveBase, ArchiveWindow};

use super::Tip;

/// The objects that cannot be used, as far as they decide about restore points.
#[derive(Debug, Default)]
pub(super) struct Damaged {
    /// By the records after which they lie.
    pub(super) bases: BTreeSet<u64>,
    /// By number, each with the time that the log had reached before it.
    pub(super) records: BTreeMap<u64, u64>,
}

/// Points that a restore reaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Restorable {
    /// Both ends count.
    pub window: ArchiveWindow,
    /// The base that the restore must be given, because the nearest one is damaged.
    pub base: Option<u64>,
}

/// The windows of an archive, divided by what its damage has left of them. The lists have the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Costs {
    /// What is left.
    pub restorable: Vec<Restorable>,
    /// What cannot be restored unless the objects are put back.
    pub lost: Vec<ArchiveWindow>,
    /// Whether the newest base and all records after it are intact.
    pub has_latest: bool,
}

impl Costs {
    /// Goes through the periods between the bases of `tip`, except bases whose records before `first_record` are retired.
    pub(super) fn of(tip: &Tip, damaged: &Damaged, first_record: u64) -> Self {
        let mut costs = Self::default();
        for bases in tip.runs() {
            let mut intact = None;
            for (at, base) in bases.iter().enumerate().filter(|(_, base)| base.record + 1 >= first_record) {
                if !damaged.bases.contains(&base.record) {
                    intact = Some(base);
                }
                let end = tip.end_of(base);
                // The time of the next base is restored from that one.
                let (last_record, until_ms) = bases
                    .get(at + 1)
                    .map_or((end.record, end.clock_ms + 1), |next| (next.record, next.clock_ms));
                let first_damage = intact.and_then(|intact| {
                    damaged
                        .records
                        .range(intact.record + 1..)
                        .next()
                        .filter(|(number, _)| **number <= last_record)
                });
                // A replay ends only at an entry after its point, so the last time before the damage is lost too.
                let reached_ms = match (intact, first_damage) {
                    (None, _) => base.clock_ms,
                    (Some(_), Some((_, before_ms))) => until_ms.min(*before_ms).max(base.clock_ms),
                    (Some(_), None) => until_ms,
                };
                let other_base = intact.map(|intact| intact.record).filter(|record| *record != base.record);
                costs.add_restorable(span(base, base.clock_ms, reached_ms), other_base);
                costs.add_lost(span(base, reached_ms, until_ms));
                costs.has_latest = intact == Some(base) && first_damage.is_none();
            }
        }
        costs.has_latest &= !tip.needs_base();
        costs
    }

    fn add_restorable(&mut self, window: Option<ArchiveWindow>, base: Option<u64>) {
        let Some(window) = window else { return };
        match self.restorable.last_mut() {
            Some(last) if last.base == base && is_followed_by(&last.window, &window) => {
                last.window.to_ms = window.to_ms
            }
            _ => self.restorable.push(Restorable { window, base }),
        }
    }

    fn add_lost(&mut self, window: Option<ArchiveWindow>) {
        let Some(window) = window else { return };
        match self.lost.last_mut() {
            Some(last) if is_followed_by(last, &window) => last.to_ms = window.to_ms,
            _ => self.lost.push(window),
        }
    }
}

/// The times from `from_ms` on and before `until_ms`, if there are any.
fn span(base: &ArchiveBase, from_ms: u64, until_ms: u64) -> Option<ArchiveWindow> {
    (from_ms < until_ms).then(|| ArchiveWindow { timeline: base.timeline, from_ms, to_ms: until_ms - 1 })
}

fn is_followed_by(window: &ArchiveWindow, next: &ArchiveWindow) -> bool {
    window.timeline == next.timeline && window.to_ms + 1 == next.from_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Bases after the records 10, 20 and 30, and 40 records. Record N ends at the time 100 N.
    fn costs(bases: &[u64], records: &[u64]) -> Costs {
        let mut tip = Tip::default();
        tip.record.number = 40;
        tip.record.content.clock_ms = 4_000;
        let base = |record| ArchiveBase { record, clock_ms: 100 * record, ..ArchiveBase::default() };
        tip.manifest.bases = [10, 20, 30].map(base).into();
        let damaged = Damaged {
            bases: bases.iter().copied().collect(),
            records: records.iter().map(|number| (*number, 100 * (number - 1))).collect(),
        };
        Costs::of(&tip, &damaged, 1)
    }

    fn restorable(costs: &Costs) -> Vec<(u64, u64, Option<u64>)> {
        costs.restorable.iter().map(|one| (one.window.from_ms, one.window.to_ms, one.base)).collect()
    }

    fn lost(costs: &Costs) -> Vec<(u64, u64)> {
        costs.lost.iter().map(|window| (window.from_ms, window.to_ms)).collect()
    }

    #[test]
    fn a_damaged_record_costs_the_points_up_to_the_next_base() {
        let costs = costs(&[], &[15]);
        assert_eq!(restorable(&costs), [(1_000, 1_399, None), (2_000, 4_000, None)]);
        assert_eq!(lost(&costs), [(1_400, 1_999)]);
        assert!(costs.has_latest);
    }

    #[test]
    fn an_earlier_base_stands_in_for_a_damaged_one_as_far_as_its_log_is_intact() {
        let costs = costs(&[20, 30], &[35]);
        assert_eq!(restorable(&costs), [(1_000, 1_999, None), (2_000, 3_399, Some(10))]);
        assert_eq!(lost(&costs), [(3_400, 4_000)]);
        assert!(!costs.has_latest);
    }

    #[test]
    fn a_part_that_all_bases_share_costs_every_point() {
        let costs = costs(&[10, 20, 30], &[]);
        assert_eq!(restorable(&costs), []);
        assert_eq!(lost(&costs), [(1_000, 4_000)]);
    }
}
