//! Deletes what a manifest has retired, and looks for what it needs.

use std::{collections::BTreeSet, future::ready};

use futures::{Stream, TryStreamExt};
use tidemark_state_machine::seeded;

use super::{Archive, Damage, Error, Result, Tip, base, record};

const DELETIONS_AT_ONCE: usize = 8;

impl Archive {
    /// Only the writer of the manifest of `tip` may call this. Returns the newest missing object, and whether a restore of the
    /// latest state needs it. `unfinished` names the record of a base that the caller is writing.
    pub async fn tidy(&self, tip: &Tip, unfinished: Option<u64>) -> Result<Option<(Error, bool)>> {
        let manifest = &tip.manifest;
        let newest_base = manifest.bases.last().map_or(0, |base| base.record);
        let parts = manifest
            .bases
            .iter()
            .flat_map(|base| (1..=base.parts).map(|part| (base.record, base::part_name(base, part))));
        let needed_parts = BTreeSet::from_iter(parts);
        let mut missing = needed_parts.clone();
        let retired = self.list(base::FOLDER, 0, tip.record.number).try_filter(|name| {
            let Some((number, _)) = record::split_name(base::FOLDER, name) else { return ready(false) };
            let part = (number, name.clone());
            missing.remove(&part);
            // The writer of any other unlisted base collides before it can list it.
            ready(
                !needed_parts.contains(&part)
                    && number < tip.record().manifest_number
                    && Some(number) != unfinished,
            )
        });
        self.delete_all(retired).await?;

        let first = if seeded!(DeletesUnretired) { newest_base + 1 } else { manifest.first_record };
        let fences = BTreeSet::from_iter(manifest.timelines.iter().map(|timeline| timeline.first_record));
        let mut are_there = vec![false; (tip.record.number + 1 - first) as usize];
        let retired = self.list(record::FOLDER, 0, tip.record.number).try_filter(|name| {
            let Some((number, rest)) = record::split_name(record::FOLDER, name) else { return ready(false) };
            if let Some(is_there) = number.checked_sub(first).and_then(|at| are_there.get_mut(at as usize)) {
                *is_there |= rest.is_empty();
            }
            ready(number < first && !fences.contains(&number))
        });
        self.delete_all(retired).await?;

        let number = are_there.iter().rposition(|is_there| !is_there).map(|at| first + at as u64);
        missing.extend(number.map(|number| (number - 1, record::name(number))));
        Ok(missing.pop_last().map(|(after, name)| (Damage::Missing.of(name), after >= newest_base)))
    }

    async fn delete_all(&self, names: impl Stream<Item = Result<String>>) -> Result<()> {
        names.try_for_each_concurrent(DELETIONS_AT_ONCE, |name| async move { self.delete(&name).await }).await
    }
}
