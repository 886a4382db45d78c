//! What the holder of the lease `archive` does, and when: it ships records, takes bases and deletes what has expired.

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::future::try_join3;
use parking_lot::Mutex;
use tidemark_proto::record::{ArchiveProgress, ArchiveReport};
use tidemark_raft::archive::{Archive, Error, Persistence, Shipped, Tip, Writer};
use tidemark_state_machine::catalog::archive::{ArchiveRow, ArchiveState};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, sleep_until},
};

use super::{Archiver, REPORT_INTERVAL, STEP_TIMEOUT, reported};
use crate::{lease_holder::HeldLease, scrub::describe_others};

const RECORD_INTERVAL: Duration = Duration::from_secs(1);
const IDLE_RECORD_INTERVAL: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const TIDY_INTERVAL: Duration = Duration::from_secs(24 * 3_600);
const TIDY_AGAIN: Duration = Duration::from_secs(60);

/// After failing for this long, the holder lets another voter try.
const PATIENCE: Duration = Duration::from_secs(10);

/// Another voter would begin a base again. So the holder of an unfinished one tries for the first time in any case, and for the
/// second one while the others fail too. It holds a view of the database meanwhile.
const BASE_PATIENCE: [Duration; 2] = [Duration::from_secs(60), Duration::from_secs(3_600)];

const WINDOWS_MAX: usize = 32;

pub(super) async fn run(archiver: Arc<Archiver>, lease: HeldLease) {
    let row = archiver.row();
    tokio::select! {
        biased;
        _ = archiver.row_with(|now| now.state() != ArchiveState::Started || now.token != row.token) => {}
        ended = write(&archiver, &lease, &row) => archiver.note(ended.err().as_ref()),
    }
}

/// Returns without an error if another member should write.
async fn write(archiver: &Arc<Archiver>, lease: &HeldLease, row: &ArchiveRow) -> Result<(), Error> {
    let epoch = lease.epoch().get();
    loop {
        let writes_base = Arc::<AtomicBool>::default();
        let archive = archiver
            .archive()?
            .with_patience(PATIENCE)
            .with_persistence(persistence(Arc::clone(archiver), Arc::clone(&writes_base)));
        let row = ArchiveRow { token: row.token, ..archiver.row() };
        let tip = archiver.survey(&row).await?;
        let is_current = archiver.raft.read_barrier(Instant::now() + STEP_TIMEOUT).await.is_ok();
        if is_current {
            tip.check_log(&archiver.raft).await?;
        }
        if !is_current || tip.record().epoch > epoch || !archiver.may_continue(&tip).await {
            return Ok(());
        }
        if reported(&row) > tip.report().record {
            tracing::warn!("the newest records have vanished from the archive, and are written again");
        }
        let written = async {
            let writer =
                Writer::begin(archiver.raft.clone(), archive.clone(), tip, archiver.identity().await, epoch)
                    .await?;
            let known = Known { report: row.report.unwrap_or_default(), ..Known::default() };
            let (writer, known, archive) = (writer.into(), known.into(), &archive);
            let duty = Duty {
                archiver,
                archive,
                lease,
                token: row.token,
                writer,
                writes_base,
                known,
                news: Notify::new(),
            };
            let ended = try_join3(duty.ship(), duty.take_bases(), duty.tidy()).await;
            duty.report_last_record().await;
            ended
        };
        match written.await {
            Err(Error::Overtaken) => {}
            Err(error) => return Err(error),
        }
    }
}

fn persistence(archiver: Arc<Archiver>, writes_base: Arc<AtomicBool>) -> Persistence {
    Arc::new(move |error, failing| {
        archiver.note(Some(error));
        let (raft, writes_base, [always, alone]) =
            (archiver.raft.clone(), writes_base.load(Relaxed), BASE_PATIENCE);
        let others_fail = async move {
            let others = describe_others(&raft, |member| member.voter).await;
            others.iter().all(|(_, other)| !other.archive_configured || !other.archive_problem.is_empty())
        };
        Box::pin(async move { writes_base && (failing < always || failing < alone && others_fail.await) })
    })
}

fn awaits_flush(row: &ArchiveRow) -> bool {
    row.wanted_index > row.report.as_ref().map_or(0, |report| report.index)
}

struct Duty<'a> {
    archiver: &'a Archiver,
    archive: &'a Archive,
    lease: &'a HeldLease,
    token: u64,
    writer: tokio::sync::Mutex<Writer>,
    writes_base: Arc<AtomicBool>,
    known: Mutex<Known>,
    /// There is something that the members should learn at once.
    news: Notify,
}

#[derive(Default)]
struct Known {
    /// Only the fields that the archive itself does not know count.
    report: ArchiveReport,
    is_catching_up: bool,
    has_listed: bool,
    /// Of the latest listing.
    problem: Option<Error>,
}

impl Drop for Duty<'_> {
    fn drop(&mut self) {
        *self.archiver.own.report.lock() = None;
    }
}

impl Duty<'_> {
    async fn ship(&self) -> Result<Infallible, Error> {
        let Archiver { environment, scrubber, .. } = self.archiver;
        let (mut shipped_at, mut report_at) = (Instant::now(), Instant::now());
        loop {
            let mut writer = self.writer.lock().await;
            let (began, now_ms, row) = (Instant::now(), environment.clock.wall_ms(), self.archiver.row());
            // A scrub waits for the archive before it purges.
            let is_awaited = awaits_flush(&row) || scrubber.scrubs().wanted > scrubber.scrubs().finished;
            let shipped = writer.ship(is_awaited || shipped_at.elapsed() >= IDLE_RECORD_INTERVAL).await?;
            if shipped != Shipped::Nothing {
                shipped_at = began;
            }
            // A report confirms a flush, and only the first listing shows whether an object is missing.
            let may_report = self.known.lock().has_listed || !awaits_flush(&self.archiver.row());
            let reports = may_report && (began >= report_at || is_awaited && shipped == Shipped::All);
            if reports {
                writer.mend_manifest().await?;
            }
            if reports && is_awaited {
                // A successor takes the policy from the manifest, so a flush covers a change of it too.
                writer.expire().await?;
            }
            let report = self.report(&writer, shipped, now_ms);
            drop(writer);
            if reports {
                report_at = if self.submit(report).await { began + REPORT_INTERVAL } else { began };
            }
            if shipped != Shipped::Part {
                tokio::select! {
                    biased;
                    _ = self.archiver.row_with(|now| now.wanted_index > row.wanted_index) => report_at = began,
                    () = self.news.notified() => report_at = began,
                    () = sleep_until(began + RECORD_INTERVAL) => {}
                }
            }
        }
    }

    async fn submit(&self, report: ArchiveReport) -> bool {
        let fence = Some(self.lease.fence().to_record());
        let progress = ArchiveProgress { fence, token: self.token, report: Some(report), wanted_index: 0 };
        self.archiver.submit(progress, Instant::now() + RECORD_INTERVAL).await.is_ok()
    }

    /// If the key is lost, the members must still know that these records are their own. This releases no log.
    async fn report_last_record(&self) {
        let record = self.writer.lock().await.tip().report().record;
        let report = self
            .archiver
            .row()
            .report
            .unwrap_or(ArchiveReport { needs_base: true, ..ArchiveReport::default() });
        if record > report.record {
            self.submit(ArchiveReport { record, ..report }).await;
        }
    }

    fn report(&self, writer: &Writer, shipped: Shipped, began_ms: u64) -> ArchiveReport {
        let mut known = self.known.lock();
        known.is_catching_up = shipped == Shipped::Part;
        if !writer.waits_for_base() {
            known.report.current_at_ms =
                if known.is_catching_up { writer.tip().record().clock_ms } else { began_ms };
        }
        let ArchiveReport { current_at_ms, scrubbed, deleted_to_ms, .. } = known.report;
        let mut report = ArchiveReport { current_at_ms, scrubbed, deleted_to_ms, ..writer.tip().report() };
        report.windows.drain(..report.windows.len().saturating_sub(WINDOWS_MAX));
        self.archiver.note(known.problem.as_ref());
        self.archiver.own.report.lock().insert(report).clone()
    }

    async fn take_bases(&self) -> Result<Infallible, Error> {
        loop {
            self.take_base_if_due().await?;
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn take_base_if_due(&self) -> Result<(), Error> {
        let Archiver { raft, backups, .. } = self.archiver;
        let mut writer = self.writer.lock().await;
        writer.expire().await?;
        let (row, tip, now_ms) = (self.archiver.row(), writer.tip(), raft.progress().borrow().clock_ms);
        let is_old = tip.base().is_none_or(|base| now_ms.saturating_sub(base.clock_ms) >= row.base_every_ms);
        let is_due = is_old || tip.needs_base() || tip.awaits_repair();
        // The view would be held until the backlog is shipped.
        let must_wait = || self.known.lock().is_catching_up || raft.database().is_held_back_by_views();
        if !is_due && row.scrub_wanted <= tip.manifest().scrubbed || must_wait() {
            return Ok(());
        }
        let (Ok(_place), _reading) = (backups.begin(), backups.reading.read().await) else { return Ok(()) };
        let Some(base) = writer.begin_base(!is_due).await? else { return Ok(()) };
        drop(writer);
        self.news.notify_one();
        self.writes_base.store(true, Relaxed);
        let note = |unfinished| async move { self.writer.lock().await.note_unfinished(unfinished).await };
        let (scrub, parts) = (base.scrub, base.write_noting(raft, self.archive, note).await?);
        self.writer.lock().await.finish_base(parts, scrub).await?;
        self.writes_base.store(false, Relaxed);
        tracing::info!(new_parts = parts, "the archive has a new base");
        self.news.notify_one();
        Ok(())
    }

    /// A failure here must not stop the shipping: the bucket may only forbid deletions.
    async fn tidy(&self) -> Result<Infallible, Error> {
        let retired = |tip: &Tip| {
            let has_sound_base = tip.base().is_some() && !tip.awaits_repair();
            (tip.manifest().first_record, tip.manifest().scrubbed, has_sound_base)
        };
        let mut previous = None;
        loop {
            let (tip, unfinished) = {
                let writer = self.writer.lock().await;
                (writer.tip().clone(), writer.unfinished_base())
            };
            let tidied = self.archive.tidy(&tip, unfinished).await;
            // A late request of an earlier holder may create a retired object again, so each listing is repeated once.
            let is_settled = previous.replace(retired(&tip)) == previous && tidied.is_ok();
            let damaged_until = match &tidied {
                Ok(Some((_, true))) => Some(tip.newest_base_record()),
                Ok(Some((Error::Object { name, .. }, false))) | Err(Error::Object { name, .. }) => {
                    Some(self.archive.last_base_with(&tip, name).await)
                }
                Ok(_) | Err(_) => None,
            };
            if let Some(until) = damaged_until {
                self.writer.lock().await.note_damage(&tip, until).await?;
            }
            self.note_tidied(&tip, tidied);
            let next = Instant::now() + if is_settled { TIDY_INTERVAL } else { TIDY_AGAIN };
            while Instant::now() < next && retired(self.writer.lock().await.tip()) == retired(&tip) {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    fn note_tidied(&self, tip: &Tip, tidied: Result<Option<(Error, bool)>, Error>) {
        let mut known = self.known.lock();
        known.has_listed = true;
        self.news.notify_one();
        let Ok(missing) = tidied.map_err(|error| known.problem = Some(error)) else { return };
        // Without the newest base's list, retired parts were kept.
        if !matches!(missing, Some((_, true))) {
            known.report.scrubbed = tip.manifest().scrubbed;
            known.report.deleted_to_ms = tip.erased_before_ms().unwrap_or(0);
        }
        known.problem = missing.map(|(error, _)| error);
    }
}
