//! Deletes what a manifest has retired, and looks for what it needs.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
};

use futures::{Stream, TryStreamExt};
use tidemark_state_machine::seeded;

use super::{Archive, Damage, Error, Result, Tip, base, parts, record};

const DELETIONS_AT_ONCE: usize = 8;

/// The objects of the bases in a manifest.
#[derive(Default)]
struct Needed {
    /// Each with the record of the newest complete base that has it.
    objects: BTreeMap<String, Option<u64>>,
    /// A list that cannot be read may name any part up to its record. A later writer may also have retired it and kept its parts.
    unknown_until: Option<u64>,
    /// Why a list cannot be read, and whether it is that of the newest complete base.
    unreadable: Option<(Error, bool)>,
}

impl Archive {
    /// Only the writer of the manifest of `tip` may call this. Returns the newest missing object, and whether a restore of the
    /// latest state needs it. `unfinished` names the record of a base that the caller is writing.
    pub async fn tidy(&self, tip: &Tip, unfinished: Option<u64>) -> Result<Option<(Error, bool)>> {
        let manifest = &tip.manifest;
        let newest_base = manifest.bases.last().map_or(0, |base| base.record);
        let Needed { objects, unknown_until, unreadable } = self.needed_objects(tip).await?;
        let mut missing = objects.clone();
        for folder in [base::FOLDER, parts::FOLDER] {
            let retired = self.list(folder, 0, tip.record.number).try_filter(|name| {
                let Some((number, _)) = record::split_name(folder, name) else { return ready(false) };
                missing.remove(name);
                // The writer of any other unlisted base collides before it can list it.
                ready(
                    !objects.contains_key(name)
                        && number < tip.record().manifest_number
                        && Some(number) != unfinished
                        && (folder == base::FOLDER || Some(number) > unknown_until),
                )
            });
            self.delete_all(retired).await?;
        }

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
        let missing = missing.into_iter().filter_map(|(name, base)| Some((base?, name)));
        let missing = missing.chain(number.map(|number| (number - 1, record::name(number)))).max();
        match (missing.map(|(after, name)| (Damage::Missing.of(name), after >= newest_base)), unreadable) {
            (_, Some((error, true))) | (Some((error, true)), _) => Ok(Some((error, true))),
            // Retired parts remain, which the caller must not take for deleted.
            (_, Some((error, false))) => Err(error),
            (missing, None) => Ok(missing),
        }
    }

    async fn needed_objects(&self, tip: &Tip) -> Result<Needed> {
        let (mut needed, bases) = (Needed::default(), &tip.manifest.bases);
        if let Some(unfinished) = &tip.manifest.unfinished {
            let name = parts::unfinished_name(unfinished);
            match self.read_list(name.clone()).await {
                Ok(list) => needed.objects.extend(list.parts.iter().map(|part| (parts::name(part), None))),
                Err(error @ Error::Object { .. }) => {
                    (needed.unknown_until, needed.unreadable) =
                        (Some(unfinished.record), Some((error, false)));
                }
                Err(error) => return Err(error),
            }
            needed.objects.insert(name, None);
        }
        for base in bases {
            match self.objects_of(base).await {
                Ok(names) => needed.objects.extend(names.into_iter().map(|name| (name, Some(base.record)))),
                Err(error @ Error::Object { .. }) => {
                    needed.unknown_until = needed.unknown_until.max(Some(base.record));
                    needed.unreadable = Some((error, Some(base) == bases.last()));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(needed)
    }

    async fn delete_all(&self, names: impl Stream<Item = Result<String>>) -> Result<()> {
        names.try_for_each_concurrent(DELETIONS_AT_ONCE, |name| async move { self.delete(&name).await }).await
    }
}
