//! Keeps an age limit from emptying a boundary that comes from a backup or an export.

use bytes::Bytes;
use tidemark_storage::{Read, tables};

use super::has_aged;
use crate::{boundary::Boundary, fault::Fault};

/// The time of the last trim of a boundary that no trim has seen since it was restored. All founders must restore the same rows,
/// so a restore reads no clock. Below feature level 19 this looks like a jump of the clock, which pauses the limit too.
const RESTORED_MS: u64 = 1;

/// The value that a restore stores instead of this row of a backup, if the row is that of a boundary with an age limit.
pub fn restored_row(key: &[u8], value: &[u8]) -> Result<Option<Bytes>, Fault> {
    if key.first() != Some(&tables::BOUNDARIES) {
        return Ok(None);
    }
    let mut boundary = Boundary::decode(key, value)?;
    boundary.mark_restored();
    Ok((boundary.is_restored() && boundary.state.keeps_rows()).then(|| boundary.encode().into()))
}

impl Boundary {
    pub(crate) fn mark_restored(&mut self) {
        if self.definition.policy.max_age_ms.is_some() {
            self.trim.trimmed_at_ms = RESTORED_MS;
        }
    }

    pub(super) fn is_restored(&self) -> bool {
        self.trim.trimmed_at_ms == RESTORED_MS
    }

    /// Pauses the retention of a boundary that was just restored, if its age limit would remove events at `now_ms`.
    pub(crate) fn observe_restore(
        &mut self,
        source: &(impl Read + ?Sized),
        now_ms: u64,
    ) -> Result<(), Fault> {
        if self.is_restored() {
            if !self.definition.policy.paused && has_aged(source, self, now_ms)? {
                self.definition.policy.paused = true;
                (self.trim.paused_by_restore, self.trim.held_since_ms) = (true, None);
            }
            self.trim.trimmed_at_ms = now_ms;
        }
        Ok(())
    }
}
