//! The metrics of the archive, on a member and on a standby.

use std::fmt;

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, prometheus_text},
    registry::Registry,
};
use tidemark_proto::v1::{ArchiveState, ArchiveStatus};

use super::{page::Page, readings::write_expiries};
use crate::archive::Archiver;

pub(super) fn write(page: &mut Page<'_>, archiver: &Archiver) -> fmt::Result {
    let status =
        archiver.status(archiver.own_report()).filter(|status| status.state() == ArchiveState::Started);
    let seconds = |ms: &dyn Fn(&ArchiveStatus) -> u64| status.as_ref().map(|status| ms(status) as f64 / 1e3);
    let base_age_ms = |status: &ArchiveStatus| {
        let since_ms = if status.base_at_ms > 0 { status.base_at_ms } else { archiver.row().started_at_ms };
        archiver.environment.clock.wall_ms().saturating_sub(since_ms)
    };
    page.gauge(
        "tidemark_archive_configured",
        "1 if this node has an archive.url",
        i64::from(archiver.is_configured()),
    )?;
    page.gauge("tidemark_archive_started", "1 while the archive is started", i64::from(status.is_some()))?;
    page.gauge(
        "tidemark_archive_failing",
        "1 if this node's latest use of the archive failed, or an object is missing",
        i64::from(!archiver.problem().is_empty()),
    )?;
    page.gauge(
        "tidemark_archive_needs_base",
        "1 while new appends cannot be restored, until a base is complete",
        i64::from(status.as_ref().is_some_and(|status| status.needs_base)),
    )?;
    page.gauge(
        "tidemark_archive_held_bytes",
        "Log that this node keeps until the archive has it",
        archiver.raft.held_bytes(),
    )?;
    page.optional(
        "tidemark_archive_lag_seconds",
        "What was acknowledged longer ago is archived; exact on the writer, up to 6 s more elsewhere",
        seconds(&|status| status.lag_ms),
    )?;
    page.optional(
        "tidemark_archive_base_age_seconds",
        "Age of the newest base, or the time since the start if there is none",
        seconds(&base_age_ms),
    )?;
    page.optional(
        "tidemark_archive_base_interval_seconds",
        "The policy's interval between bases",
        seconds(&|status| status.base_every_ms),
    )?;
    page.optional(
        "tidemark_archive_gaps",
        "Gaps of this timeline that have not expired",
        status.map(|status| status.gaps as f64),
    )
}

/// The page of a standby.
#[derive(Debug)]
pub(crate) struct StandbyReadings {
    pub(crate) is_failing: bool,
    pub(crate) expiries_ms: Vec<(&'static str, u64)>,
    pub(crate) timeline: u64,
    pub(crate) applied_index: u64,
    pub(crate) lag_ms: Option<u64>,
}

impl StandbyReadings {
    pub(crate) fn text(self) -> String {
        let (mut registry, mut text) = (Registry::default(), String::new());
        registry.register_collector(Box::new(self));
        prometheus_text::encode(&mut text, &registry).expect("a string grows");
        text
    }
}

impl Collector for StandbyReadings {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut page = Page(encoder);
        write_expiries(&mut page, self.expiries_ms.iter().copied())?;
        page.gauge(
            "tidemark_standby_failing",
            "1 if the standby cannot follow the archive, or could not be a member",
            i64::from(self.is_failing),
        )?;
        page.gauge(
            "tidemark_standby_timeline",
            "The timeline of its state; 0 until a base is loaded",
            self.timeline,
        )?;
        page.gauge(
            "tidemark_standby_applied_index",
            "The last entry of the log that it has applied",
            self.applied_index,
        )?;
        page.optional(
            "tidemark_standby_lag_seconds",
            "Age of its state; up to a minute if the cluster is idle",
            self.lag_ms.map(|ms| ms as f64 / 1e3),
        )
    }
}
