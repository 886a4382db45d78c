//! Waits until the present can be restored, and repairs an archive in which it cannot (ADR 069).

use std::time::Duration;

use tidemark_proto::{
    ApiError,
    record::{ArchiveProgress, ArchiveWindow},
    text::times::moment,
};
use tidemark_raft::archive::{Archive, Damage, Error, Tip};
use tidemark_state_machine::{
    catalog::archive::{ArchiveRow, ArchiveState},
    seeded,
};
use tokio::time::{Instant, sleep, timeout_at};

use super::{
    Archiver, RETRY_PAUSE,
    policy::{in_time, require_started},
    reported,
};

/// A check may take many requests, and one that fails must not cost them all.
const PATIENCE: Duration = Duration::from_secs(10);

/// A writer that is at work has answered a flush by then.
const WRITER_PATIENCE: Duration = Duration::from_secs(15);

const EARLIER_RELEASE: &str =
    "the member that writes the archive runs a release without repairs: finish the upgrade, and repeat this";

impl Archiver {
    /// Returns the latest restorable time.
    pub(crate) async fn flush(&self, deadline: Instant) -> Result<u64, ApiError> {
        if !self.is_configured() || seeded!(FlushTrustsWriter) {
            // This node cannot look into the archive.
            let row = self.shipped(deadline).await?;
            return Ok(row.report.unwrap_or_default().windows.last().map_or(0, |window| window.to_ms));
        }
        Ok(latest_window(&self.restorable_end(deadline).await?).to_ms)
    }

    /// Returns the window that the new base begins.
    pub(crate) async fn repair(&self, confirm: bool, deadline: Instant) -> Result<ArchiveWindow, ApiError> {
        let row = self.started(deadline).await?;
        self.let_writer_pass_damage(deadline).await?;
        let marked = in_time(self.doubt_all(&row, confirm), deadline).await?;
        let end = self.restorable_end(deadline).await?;
        if end.manifest().doubted_before < marked.manifest().doubted_before {
            return Err(ApiError::invalid("archive", EARLIER_RELEASE));
        }
        Ok(latest_window(&end))
    }

    /// If the end of the archive is damaged, a writer that still has it in memory can add a sound one. That gives up no points, so a
    /// repair tries it first.
    async fn let_writer_pass_damage(&self, deadline: Instant) -> Result<(), ApiError> {
        let (_, damage) = in_time(async { self.patient_archive()?.readable_tip().await }, deadline).await?;
        if damage.is_some() {
            let patience = WRITER_PATIENCE.min(deadline.saturating_duration_since(Instant::now()) / 2);
            // The next look at the archive shows whether it has worked.
            _ = self.shipped(Instant::now() + patience).await;
        }
        Ok(())
    }

    /// Waits for an end of the archive that has everything so far, and none of whose objects is missing. The writer looks for its
    /// older objects only once a day.
    async fn restorable_end(&self, deadline: Instant) -> Result<Tip, ApiError> {
        loop {
            let row = self.shipped(deadline).await?;
            if let Some(tip) = in_time(self.complete_end(&row), deadline).await? {
                return Ok(tip);
            }
            sleep(RETRY_PAUSE / 4).await;
        }
    }

    /// Waits until the writer reports everything that was acknowledged before the call, and a base that leads to it.
    async fn shipped(&self, deadline: Instant) -> Result<ArchiveRow, ApiError> {
        let token = self.started(deadline).await?.token;
        // That is the request's own entry at the latest, so even in an idle cluster the window reaches the time of the call.
        let wanted_index = self.raft.progress().borrow().index() + 1;
        self.submit(ArchiveProgress { token, wanted_index, ..ArchiveProgress::default() }, deadline).await?;
        let shipped = self.row_with(|row| {
            let is_shipped =
                row.report.as_ref().is_some_and(|report| report.index >= wanted_index && !report.needs_base);
            is_shipped || row.state() != ArchiveState::Started
        });
        require_started(timeout_at(deadline, shipped).await.map_err(|_| ApiError::DeadlineExceeded)?)
    }

    /// The end of the archive, if all objects of its latest state are there. A missing one makes the writer take a base.
    async fn complete_end(&self, row: &ArchiveRow) -> Result<Option<Tip>, Error> {
        let archive = self.patient_archive()?;
        let tip = self.check_owner(archive.tip(reported(row)).await.map_err(advise_repair)?, row).await?;
        if tip.needs_base() || tip.awaits_repair() {
            return Ok(None);
        }
        let damage = match archive.check_listed(&tip).await {
            Ok(()) => return Ok(Some(tip)),
            Err(damage @ Error::Object { .. }) if !is_beyond_node(&damage) => damage,
            Err(error) => return Err(error),
        };
        // A newer base may have retired the object meanwhile.
        let now = self.check_owner(archive.tip(tip.report().record).await?, row).await?;
        if now.base() == tip.base() {
            tracing::warn!("{damage}, so the archive gets a new base");
            archive.doubt_all(now).await?;
        }
        Ok(None)
    }

    /// Marks all bases as doubtful. If the end of the archive is damaged, that first needs a gap.
    async fn doubt_all(&self, row: &ArchiveRow, confirm: bool) -> Result<Tip, Error> {
        let archive = self.patient_archive()?;
        if let (readable, Some(damage)) = archive.readable_tip().await? {
            let readable = self.check_owner(readable, row).await?;
            self.check_may_break_off(&archive, &damage).await?;
            if !confirm {
                return Err(Error::Refused(format!(
                    "{damage}, so nothing after {} can be restored. Put the object back, or repeat this command with --yes to give \
                     those points up for good",
                    moment(readable.record().clock_ms)
                )));
            }
            match archive.break_off_after(readable).await {
                Ok(()) | Err(Error::Overtaken) => {}
                Err(error) => return Err(error),
            }
        }
        let tip = self.check_owner(archive.tip(reported(row)).await.map_err(advise_repair)?, row).await?;
        archive.doubt_all(tip).await
    }

    /// Refuses to pass over records that may be intact, or that may be those of a successor.
    async fn check_may_break_off(&self, archive: &Archive, damage: &Error) -> Result<(), Error> {
        let why = if is_beyond_node(damage) {
            "it may be intact"
        } else if archive.unexplained(&self.identity().await, reported(&self.row())).await?.is_some() {
            "another cluster may have written it"
        } else {
            return Ok(());
        };
        Err(Error::Refused(format!(
            "{damage}. A repair does not pass over it, because {why}: make it readable, or start a new archive in an empty prefix"
        )))
    }

    fn patient_archive(&self) -> Result<Archive, Error> {
        Ok(self.archive()?.with_patience(PATIENCE))
    }
}

/// Whether another key file or a newer release might read the object.
fn is_beyond_node(error: &Error) -> bool {
    matches!(error, Error::Object { damage: Damage::Key(_) | Damage::Format(_) | Damage::Level(_), .. })
}

fn advise_repair(error: Error) -> Error {
    if matches!(error, Error::Object { .. }) && !is_beyond_node(&error) {
        Error::Refused(format!("{error}: run `tidemark archive repair`"))
    } else {
        error
    }
}

fn latest_window(tip: &Tip) -> ArchiveWindow {
    tip.trusted_windows().pop().unwrap_or_default()
}
