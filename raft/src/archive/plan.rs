//! Chooses the base for a restore point, and says what can be restored instead if that point cannot.

use std::{collections::BTreeSet, fmt::Display, future::ready, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tidemark_proto::{
    record::ArchiveBase,
    text::{archive as text, figures::duration_ms, times::moment},
};
use tidemark_state_machine::command::FEATURE_LEVEL_MAX;
use tidemark_storage::Db;
use tokio::time::Instant;

use super::{Archive, Damage, Error, Replay, Result, Stop, Tip};
use crate::Progress;

/// An outage of the bucket must not cost the work of hours.
const OUTAGE_MAX: Duration = Duration::from_secs(15 * 60);

/// While a request keeps failing, the log says so this often.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

impl Archive {
    /// The same archive for long work, which waits for the end of an outage.
    pub(super) fn outlasting_outages(&self) -> Self {
        let warned_at = Mutex::new(None::<Instant>);
        self.with_patience(WARNING_INTERVAL).with_persistence(Arc::new(move |error, failing| {
            let left = OUTAGE_MAX.saturating_sub(failing);
            let mut warned_at = warned_at.lock();
            if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                *warned_at = Some(Instant::now());
                tracing::warn!("{error}; trying again for {}", duration_ms(left.as_secs() * 1_000));
            }
            Box::pin(ready(!left.is_zero()))
        }))
    }
}

/// A restore point. The default is the latest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wanted {
    /// `None`: the newest.
    pub timeline: Option<u64>,
    /// The point on it.
    pub stop: Stop,
    /// The number in the name of the base to begin with. `None`: the nearest.
    pub base: Option<u64>,
}

/// The way to a restore point.
pub struct Plan {
    archive: Archive,
    tip: Tip,
    /// Why `tip` is not the real end.
    damage: Option<Error>,
    base: ArchiveBase,
    stop: Stop,
}

impl Plan {
    /// Finds the end of the archive, and the base.
    pub async fn new(archive: &Archive, wanted: Wanted) -> Result<Self> {
        let (tip, damage) = archive.readable_tip().await?;
        let (timeline, stop) = (wanted.timeline.unwrap_or(tip.record().timeline), wanted.stop);
        let newest = tip.manifest.bases.iter().rfind(|base| base.timeline == timeline);
        let base = tip.manifest.bases.iter().rfind(|base| {
            let end = tip.end_of(base);
            let is_within = match stop {
                Stop::Latest if end.record == tip.record.number => damage.is_none(),
                Stop::Latest => {
                    wanted.timeline.is_some() && newest.is_some_and(|newest| newest.record <= end.record)
                }
                Stop::Until(ms) => ms <= end.clock_ms,
                Stop::Before(id) => id <= tip.record().highest_event_id,
                Stop::Index(index) => index <= end.index,
            };
            is_within
                && base.timeline == timeline
                && wanted.base.is_none_or(|number| number == base.record)
                && !stop.is_passed_at(base.index, base.clock_ms, base.last_event_id)
        });
        match base.cloned() {
            Some(base) => Ok(Self { archive: archive.outlasting_outages(), tip, damage, base, stop }),
            None => Err(tip.lacks(Wanted { timeline: Some(timeline), ..wanted }, damage.as_ref())),
        }
    }

    /// The end of the archive.
    pub fn tip(&self) -> &Tip {
        &self.tip
    }

    /// Why the newest records cannot be read. They may list further erasures.
    pub fn damage(&self) -> Option<&Error> {
        self.damage.as_ref()
    }

    /// Whether nothing in the archive comes after the point.
    pub fn is_latest(&self) -> bool {
        self.stop == Stop::Latest && self.tip.end_of(&self.base).record == self.tip.record.number
    }

    /// The ids of the erasures after the point. Without the `replay`, these are only the certain ones.
    pub fn undone_erasures(&self, replay: Option<&Replay>) -> BTreeSet<&str> {
        let stop = replay.map_or(self.stop, |replay| Stop::Before(replay.progress().last_event_id + 1));
        self.tip.erasures_after(self.base.timeline, stop)
    }

    /// Fills the empty `db` with the state at the point. Blocks on disk.
    pub async fn run(&self, db: Arc<dyn Db>, report: &(dyn Fn(Progress) + Sync)) -> Result<Replay> {
        self.run_at_level(db, FEATURE_LEVEL_MAX, report).await
    }

    pub(super) async fn run_at_level(
        &self,
        db: Arc<dyn Db>,
        level_max: u32,
        report: &(dyn Fn(Progress) + Sync),
    ) -> Result<Replay> {
        let Self { archive, tip, base, stop, damage } = self;
        let mut replay = match Replay::load(archive, tip, base, db, level_max).await {
            Ok(replay) => replay,
            Err(error) => return Err(self.advise(error, None).await),
        };
        let is_reached = match replay.run(archive, tip.end_of(base).record, *stop, report).await {
            Ok(is_reached) => is_reached,
            Err(error) => {
                return Err(self.advise(error, Some((replay.cursor.record, replay.progress()))).await);
            }
        };
        if !is_reached && matches!(stop, Stop::Before(_)) {
            return Err(
                tip.lacks(Wanted { timeline: Some(base.timeline), stop: *stop, base: None }, damage.as_ref())
            );
        }
        Ok(replay)
    }

    /// Adds to the error of an object the nearest points that do without it. `reached` is the last record and the state of a replay
    /// whose base was intact.
    async fn advise(&self, error: Error, reached: Option<(u64, Progress)>) -> Error {
        let Error::Object { name, damage } = &error else { return error };
        if matches!(damage, Damage::Format(_) | Damage::Level(_)) {
            return error;
        }
        let at = reached.map_or(self.base.record, |(record, _)| record);
        let bases = || self.tip.manifest.bases.iter().filter(|base| base.timeline == self.base.timeline);
        let before = match reached {
            Some((_, reached)) => {
                let highest_event_id = self.tip.record().highest_event_id;
                let point = text::point(self.base.timeline, reached.index(), highest_event_id, false);
                Some(format!("--point {point} ({})", moment(reached.clock_ms)))
            }
            None => {
                let earlier =
                    self.first_without(name, bases().rev().filter(|base| base.record < at).collect()).await;
                earlier.map(|earlier| match self.tip.end_of(earlier) {
                    end if end.record >= at => {
                        format!("the same point from an earlier base, with --base {}", earlier.record)
                    }
                    end => format!("--until {} --base {}", moment(end.clock_ms), earlier.record),
                })
            }
        };
        let later = self.first_without(name, bases().filter(|base| base.record > at).collect()).await;
        let after = later.map(|later| format!("--until {}", moment(later.clock_ms)));
        let nearest = before.into_iter().chain(after).reduce(|before, after| format!("{before} or {after}"));
        Error::Refused(format!(
            "{error}; the nearest points that do not need it: {} (`tidemark archive verify` lists all damage, and what can be restored)",
            nearest.as_deref().unwrap_or("none on this timeline")
        ))
    }

    /// The first of `bases` that does not share the object `name`.
    async fn first_without<'b>(&self, name: &str, bases: Vec<&'b ArchiveBase>) -> Option<&'b ArchiveBase> {
        for base in bases {
            if self.archive.objects_of(base).await.is_ok_and(|own| own.iter().all(|own| own != name)) {
                return Some(base);
            }
        }
        None
    }
}

impl Tip {
    /// The ids of the erasures that a state at this point lacks.
    pub fn erasures_after(&self, timeline: u64, stop: Stop) -> BTreeSet<&str> {
        let later = self.erasures().filter(|erasure| {
            erasure.timeline > timeline
                || erasure.timeline == timeline && stop.is_passed_at(0, erasure.at_ms, erasure.event_id)
        });
        later.map(|erasure| &*erasure.id).collect()
    }

    fn lacks(&self, wanted: Wanted, damage: Option<&Error>) -> Error {
        let point = match wanted.stop {
            Stop::Latest => "the latest state".to_owned(),
            Stop::Until(ms) => moment(ms),
            Stop::Before(id) => format!("the point before event id {id}"),
            Stop::Index(index) => format!("entry {index}"),
        };
        let base = wanted.base.map(|number| format!(" from base {number}")).unwrap_or_default();
        let why = damage.map(|damage| format!(", and {damage}")).unwrap_or_default();
        self.unrestorable(format!(
            "{point} of timeline {} cannot be restored{base}{why}",
            wanted.timeline.unwrap_or(0)
        ))
    }

    /// An error that goes on to say what can be restored.
    pub fn unrestorable(&self, what: impl Display) -> Error {
        let trusted = self.trusted_windows();
        let doubted = if trusted == self.windows() {
            ""
        } else {
            "; damage may have cost other points, and `tidemark archive verify` lists those that remain"
        };
        let windows = Vec::from_iter(trusted.into_iter().map(|window| text::window(&window.into())));
        Error::Refused(match (windows.is_empty(), doubted.is_empty()) {
            (true, true) => format!("{what}: the archive has no complete base"),
            (true, false) => format!("{what}{doubted}"),
            (false, _) => {
                format!("{what}; restorable with --until and --timeline: {}{doubted}", windows.join(", "))
            }
        })
    }
}
