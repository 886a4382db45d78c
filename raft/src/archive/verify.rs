//! Reads every object that a restore could need.

use std::{collections::BTreeMap, sync::Arc};

use futures::{StreamExt, stream};
use tidemark_proto::record::ArchiveBase;
use tidemark_state_machine::{StateDigest, command::FEATURE_LEVEL};
use tidemark_storage::Db;

use super::{Archive, Damage, Error, Replay, Result, Stop, Tip, base, parts, plan::PATIENCE, record};

/// The search ends after this many problems.
const PROBLEMS_MAX: usize = 100;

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
        found.note(damage.map_or(Ok(()), Err))?;
        let archive = self.with_patience(PATIENCE);
        archive.verify_records(&tip, &mut found).await?;
        // A shared part is older than the newest base that needs it.
        let mut needed_by = BTreeMap::new();
        for bases in tip.runs() {
            let mut intact = Vec::new();
            for base in bases {
                let checked = archive.check_base(base).await;
                if let Err(Error::Object { name, .. }) = &checked {
                    needed_by.insert(name.clone(), base.record);
                }
                intact.extend(found.note(checked)?.map(|digest| (base, digest)));
            }
            found.bases += intact.len() as u64;
            if let Some(new_database) = new_database {
                archive.verify_replay(&tip, &intact, new_database, &mut found).await?;
            }
        }
        // The writer may have retired objects meanwhile.
        let first = archive.tip(tip.record.number).await.map_or(0, |now| now.manifest.first_record);
        let own_base = |name: &str| {
            [base::FOLDER, parts::FOLDER]
                .into_iter()
                .find_map(|folder| Some(record::split_name(folder, name)?.0))
        };
        found.problems.retain(|name, _| match needed_by.get(name).copied().or_else(|| own_base(name)) {
            Some(number) => number + 1 >= first,
            None => record::split_name(record::FOLDER, name).is_none_or(|(number, _)| number >= first),
        });
        // Only their existence matters, so their key may be gone.
        for name in tip.manifest.timelines.iter().map(|timeline| record::name(timeline.first_record)) {
            found.note(archive.get(&name).await?.ok_or_else(|| Damage::Missing.of(name)))?;
        }
        Ok(found)
    }

    async fn verify_records(&self, tip: &Tip, found: &mut Verified) -> Result<()> {
        let numbers = tip.manifest.first_record..=tip.record.number;
        let (mut records, mut previous) = (self.records(numbers.clone()).zip(stream::iter(numbers)), None);
        while let Some((record, number)) =
            records.next().await.filter(|_| found.problems.len() < PROBLEMS_MAX)
        {
            let base = tip.manifest.bases.iter().find(|base| base.record + 1 == number);
            previous = found.note(record.and_then(|record| {
                let mut hashes = previous.iter().chain(base.map(|base| &base.record_hash));
                hashes.try_for_each(|hash| record.check_follows(hash))?;
                record.entries().map(|_| record.seal.hash)
            }))?;
            found.records += u64::from(previous.is_some());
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
                    None => Replay::load(self, tip, base, new_database()?, FEATURE_LEVEL).await?,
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
