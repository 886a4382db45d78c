//! Reads every object that a restore could need.

mod bases;

use std::{collections::BTreeMap, sync::Arc};

use futures::{StreamExt, stream};
use tidemark_proto::record::ArchiveBase;
use tidemark_state_machine::{StateDigest, command::FEATURE_LEVEL_MAX};
use tidemark_storage::Db;

use self::bases::CheckedBases;
use super::{Archive, Costs, Damage, Error, Replay, Result, Stop, Tip, base, costs::Damaged, parts, record};

/// Makes an empty database. The previous one is closed by then.
type NewDatabase<'a> = &'a (dyn Fn() -> Result<Arc<dyn Db>> + Sync);

/// What was found.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Verified {
    /// Intact records.
    pub records: u64,
    /// Intact bases.
    pub bases: u64,
    /// Bases whose digest a replay has reproduced.
    pub replayed: u64,
    /// By the name of the object.
    pub problems: BTreeMap<String, Error>,
    /// What the problems mean for restores.
    pub costs: Costs,
}

impl Verified {
    /// Notes the error of an object, and passes others on.
    fn note<T>(&mut self, result: Result<T>) -> Result<Option<T>> {
        match result {
            Err(Error::Object { name, damage }) => {
                self.problems.insert(name.clone(), damage.of(name));
                Ok(None)
            }
            other => other.map(Some),
        }
    }
}

impl Archive {
    /// Checks all objects. With `new_database` it also replays each window, which blocks on disk.
    pub async fn verify(&self, new_database: Option<NewDatabase<'_>>) -> Result<Verified> {
        let ((tip, damage), mut found) = (self.readable_tip().await?, Verified::default());
        let has_end = damage.is_none();
        found.note(damage.map_or(Ok(()), Err))?;
        let archive = self.outlasting_outages();
        let records = archive.verify_records(&tip, &mut found).await?;
        let CheckedBases { digests, needed_by } =
            archive.check_bases(&tip.manifest.bases, &mut found).await?;
        found.bases = digests.len() as u64;
        if let Some(new_database) = new_database {
            for bases in tip.runs() {
                let intact =
                    Vec::from_iter(bases.iter().filter_map(|base| Some((base, *digests.get(&base.record)?))));
                archive.verify_replay(&tip, &intact, new_database, &mut found).await?;
            }
        }
        if !has_end {
            archive.verify_unreachable(&tip, &mut found).await?;
        }
        // The writer may have retired objects meanwhile.
        let first = archive.tip(tip.record.number).await.map_or(0, |now| now.manifest.first_record);
        let own_base = |name: &str| {
            [base::FOLDER, parts::FOLDER]
                .into_iter()
                .find_map(|folder| Some(record::split_name(folder, name)?.0))
        };
        // A shared part is older than the newest base that needs it.
        found.problems.retain(|name, _| match needed_by.get(name).copied().or_else(|| own_base(name)) {
            Some(number) => number + 1 >= first,
            None => record::split_name(record::FOLDER, name).is_none_or(|(number, _)| number >= first),
        });
        let is_damaged = |base: &&ArchiveBase| {
            !digests.contains_key(&base.record) || found.problems.contains_key(&base::first_name(base))
        };
        let bases = tip.manifest.bases.iter().filter(is_damaged).map(|base| base.record).collect();
        found.costs = Costs::of(&tip, &Damaged { bases, records }, first);
        found.costs.has_latest &= has_end;
        // Only their existence matters, so their key may be gone.
        for name in tip.manifest.timelines.iter().map(|timeline| record::name(timeline.first_record)) {
            found.note(archive.get(&name).await?.ok_or_else(|| Damage::Missing.of(name)))?;
        }
        Ok(found)
    }

    /// Returns the numbers of the damaged records, each with the time that the log had reached before it.
    async fn verify_records(&self, tip: &Tip, found: &mut Verified) -> Result<BTreeMap<u64, u64>> {
        let numbers = tip.manifest.first_record..=tip.record.number;
        let (mut records, mut previous) = (self.records(numbers.clone()).zip(stream::iter(numbers)), None);
        let mut damaged = BTreeMap::new();
        let mut reached_ms = 0;
        while let Some((record, number)) = records.next().await {
            let base = tip.manifest.bases.iter().find(|base| base.record + 1 == number);
            previous = found.note(record.and_then(|record| {
                let mut hashes = previous.iter().chain(base.map(|base| &base.record_hash));
                hashes.try_for_each(|hash| record.check_follows(hash))?;
                record.entries()?;
                reached_ms = record.content.clock_ms;
                Ok(record.seal.hash)
            }))?;
            if previous.is_some() {
                found.records += 1;
            } else {
                damaged.insert(number, reached_ms);
            }
        }
        Ok(damaged)
    }

    /// Names the damage among the records after the newest end that can be read.
    async fn verify_unreachable(&self, readable: &Tip, found: &mut Verified) -> Result<()> {
        let last = self.last_number(readable.record.number).await?;
        let mut records = self.records(readable.record.number + 1..=last);
        while let Some(record) = records.next().await {
            found.note(record)?;
        }
        Ok(())
    }

    async fn verify_replay(
        &self,
        tip: &Tip,
        bases: &[(&ArchiveBase, StateDigest)],
        new_database: NewDatabase<'_>,
        found: &mut Verified,
    ) -> Result<()> {
        let mut state = None;
        for (at, (base, _)) in bases.iter().enumerate() {
            let next = bases.get(at + 1);
            let step = async {
                let mut replay = match state {
                    Some(replay) => replay,
                    None => Replay::load(self, tip, base, new_database()?, FEATURE_LEVEL_MAX).await?,
                };
                replay
                    .run(
                        self,
                        next.map_or(tip.end_of(base).record, |(next, _)| next.record),
                        Stop::Latest,
                        &drop,
                    )
                    .await?;
                match next {
                    Some((next, digest)) if *digest != replay.digest()? => {
                        Err(Damage::Digest.of(base::first_name(next)))
                    }
                    _ => Ok(replay),
                }
            };
            state = found.note(step.await)?;
            found.replayed += u64::from(state.is_some() && next.is_some());
        }
        Ok(())
    }
}
