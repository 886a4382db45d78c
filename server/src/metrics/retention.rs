//! The boundaries whose retention is paused or held.

use std::{cmp::Reverse, fmt};

use prometheus_client::metrics::MetricType;
use tidemark_proto::text::retention::holder;
use tidemark_state_machine::{BoundaryState, Fault, read, retention};
use tidemark_storage::Snapshot;

use super::{backlogs::SERIES_MAX, page::Page};
use crate::convert::hold_to_message;

#[derive(Default)]
pub(super) struct Retentions {
    paused: Vec<String>,
    /// The boundary, its earliest hold, and for how many milliseconds a limit has been exceeded.
    held: Vec<(String, String, u64)>,
}

impl Retentions {
    pub(super) fn read(snapshot: &dyn Snapshot, has_relay: bool, now_ms: u64) -> Result<Self, Fault> {
        let mut boundaries = read::boundaries(snapshot, None, usize::MAX)?.boundaries;
        boundaries.retain(|known| known.state == BoundaryState::Active && known.definition.removes_events());
        let paused = boundaries.iter().filter(|known| known.definition.policy.paused).take(SERIES_MAX);
        let mut all =
            Self { paused: paused.map(|known| known.definition.name.clone()).collect(), held: Vec::new() };
        let mut held = Vec::from_iter(
            boundaries
                .iter()
                .filter_map(|known| Some((known, now_ms.saturating_sub(known.trim.held_since_ms?)))),
        );
        held.sort_by_key(|(_, held_ms)| Reverse(*held_ms));
        for (boundary, held_ms) in held.into_iter().take(SERIES_MAX) {
            let earliest = retention::holds(snapshot, boundary, has_relay)?.into_iter().next();
            all.held.extend(
                earliest
                    .map(|hold| (boundary.definition.name.clone(), holder(&hold_to_message(hold)), held_ms)),
            );
        }
        Ok(all)
    }

    pub(super) fn write(&self, page: &mut Page<'_>) -> fmt::Result {
        let paused = self.paused.iter().map(|name| (name.as_str(), 1_i64));
        page.gauges(
            "tidemark_retention_paused",
            "1 for a boundary whose retention is paused",
            "boundary",
            paused,
        )?;
        let help = "How long a hold has kept a boundary above a limit";
        let mut encoder =
            page.0.encode_descriptor("tidemark_retention_held_seconds", help, None, MetricType::Gauge)?;
        self.held.iter().try_for_each(|(boundary, hold, held_ms)| {
            encoder
                .encode_family(&[("boundary", boundary.as_str()), ("hold", hold.as_str())])?
                .encode_gauge(&(*held_ms as f64 / 1e3))
        })
    }
}
