//! What operators ask of the archive: to start, and which points it has.

use std::collections::BTreeSet;

use bytes::Bytes;
use tidemark_proto::{
    ApiError,
    text::{archive as text, figures::counted},
    v1,
};
use tidemark_raft::archive::{Error, Policy, Tip};
use tidemark_state_machine::{
    catalog::archive::{ArchiveEvent, ArchiveRow, ArchiveState},
    erasure, seeded,
};
use tokio::time::{Instant, timeout_at};

use super::{Archiver, reported};
use crate::convert::errors;

const DAY_MS: u64 = 24 * 3_600_000;
const KEEP_MS_DEFAULT: u64 = 7 * DAY_MS;
const DURATIONS_MS: std::ops::RangeInclusive<u64> = 1_000..=36_500 * DAY_MS;

/// Each manifest lists them all.
const BASES_MAX: u64 = 1_000;

/// Of the erasures in a response.
const LISTED_MAX: usize = 1_000;

impl Archiver {
    pub(crate) async fn start(
        &self,
        request: v1::StartArchiveRequest,
        author: Bytes,
        deadline: Instant,
    ) -> Result<v1::StartArchiveResponse, ApiError> {
        self.raft.read_barrier(deadline).await.map_err(errors::barrier)?;
        let (response, token) = in_time(self.open_timeline(request), deadline).await?;
        if let v1::StartArchiveResponse { started: true, timeline, keep_ms, base_every_ms, .. } = response {
            self.record(ArchiveEvent::Started { timeline, token, keep_ms, base_every_ms }, author, deadline)
                .await?;
        }
        Ok(response)
    }

    /// Returns the token of the timeline, too.
    async fn open_timeline(
        &self,
        request: v1::StartArchiveRequest,
    ) -> Result<(v1::StartArchiveResponse, u64), Error> {
        let (archive, row, identity) = (self.archive()?, self.row(), self.identity().await);
        let mut tip = match archive.tip(reported(&row)).await {
            Err(Error::Empty) => Tip::default(),
            Err(error @ Error::Object { .. }) => {
                return Err(Error::Refused(format!("{error}: repair that, or choose an empty prefix")));
            }
            found => found?,
        };
        let newest = tip.timeline();
        let is_own = newest.cluster_identity == identity || tip.check_owner(&identity, &row).is_ok();
        let continues = newest.id > 0 && is_own && (!request.take_over || self.leads_to(&tip).await);
        let ends = newest.id > 0 && !continues;
        if ends && !request.take_over {
            return Err(tip.foreign());
        }
        let policy = policy(&request, &row, &tip)?;
        let now_ms = self.environment.clock.wall_ms();
        let expires_as_before =
            continues && row.state() == ArchiveState::Started && policy.keep_ms >= row.keep_ms;
        let lost =
            if expires_as_before { Vec::new() } else { tip.expiring(now_ms.saturating_sub(policy.keep_ms)) };
        let mut response = v1::StartArchiveResponse {
            started: request.confirm || !ends && lost.is_empty(),
            timeline: newest.id + u64::from(!continues),
            keep_ms: policy.keep_ms,
            base_every_ms: policy.base_every_ms,
            ended_written_at_ms: if ends { tip.record().written_at_ms } else { 0 },
            lost: lost.into_iter().map(Into::into).collect(),
            ..Default::default()
        };
        if response.started {
            archive.check_conditions().await?;
            if !continues {
                let accept = |tip: &Tip| match &*self.lacking_erasures(tip)? {
                    all @ [first, ..] if !request.undo_erasures => Err(Error::Refused(format!(
                        "a take-over would undo {}, beginning with {first}: first run `tidemark erase --replay FILE --yes` on this \
                         cluster. Add --undo-erasures to keep the values, or if the replay skips a boundary that this cluster lacks",
                        counted(all.len() as u64, "erasure")
                    ))),
                    _ => Ok(()),
                };
                tip = archive.take_over_if(tip, &identity, policy, &accept).await?;
            }
        }
        if ends {
            (response.ended_cluster, response.undone_erasures) =
                (text::owner(&newest), self.lacking_erasures(&tip)?);
            response.undone_erasures.truncate(LISTED_MAX);
        }
        Ok((response, tip.timeline().token))
    }

    /// The ids of the archive's erasures that are not in effect in this cluster.
    fn lacking_erasures(&self, tip: &Tip) -> Result<Vec<String>, Error> {
        let (db, mut lacking) = (self.raft.database(), Vec::new());
        for id in BTreeSet::from_iter(tip.erasures().map(|erasure| &erasure.id)) {
            let is_in_effect = erasure::is_in_effect(&*db, id)?;
            lacking.extend((!is_in_effect && !seeded!(TakeOverIgnoresErasures)).then(|| id.clone()));
        }
        Ok(lacking)
    }

    async fn leads_to(&self, tip: &Tip) -> bool {
        self.raft.read_barrier(Instant::now() + super::STEP_TIMEOUT).await.is_err()
            || tip.check_log(&self.raft).await.is_ok()
    }

    /// The current row, if the archive is started.
    pub(super) async fn started(&self, deadline: Instant) -> Result<ArchiveRow, ApiError> {
        self.raft.read_barrier(deadline).await.map_err(errors::barrier)?;
        require_started(self.row())
    }

    /// All that the archive has now.
    pub(crate) async fn windows(&self, deadline: Instant) -> Result<Vec<v1::ArchiveWindow>, ApiError> {
        let row = self.started(deadline).await?;
        Ok(in_time(self.survey(&row), deadline).await?.windows().into_iter().map(Into::into).collect())
    }
}

/// The cause must reach the client before its own deadline.
pub(super) async fn in_time<T>(
    work: impl Future<Output = Result<T, Error>>,
    deadline: Instant,
) -> Result<T, ApiError> {
    let done = timeout_at(deadline - deadline.saturating_duration_since(Instant::now()) / 10, work).await;
    let late = |_| {
        ApiError::invalid(
            "archive",
            "the archive's server has not responded in time: check it, or allow a longer timeout",
        )
    };
    done.map_err(late)?.map_err(|error| ApiError::invalid("archive", error.to_string()))
}

pub(super) fn require_started(row: ArchiveRow) -> Result<ArchiveRow, ApiError> {
    match row.state() {
        ArchiveState::Started => Ok(row),
        ArchiveState::Superseded => {
            Err(ApiError::invalid("archive", "another cluster has superseded this one"))
        }
        _ => Err(ApiError::invalid("archive", "the archive is not started: run `tidemark archive start`")),
    }
}

fn policy(request: &v1::StartArchiveRequest, row: &ArchiveRow, tip: &Tip) -> Result<Policy, Error> {
    let first_set = |values: [u64; 3]| values.into_iter().find(|ms| *ms > 0);
    let keep_ms =
        first_set([request.keep_ms, row.keep_ms, tip.manifest().keep_ms]).unwrap_or(KEEP_MS_DEFAULT);
    let base_every_ms =
        first_set([request.base_every_ms, row.base_every_ms, tip.manifest().base_every_ms]).unwrap_or(DAY_MS);
    if !DURATIONS_MS.contains(&keep_ms) || !DURATIONS_MS.contains(&base_every_ms) {
        return Err(Error::Refused(
            "--keep and --base-every must be between a second and 100 years".to_owned(),
        ));
    } else if keep_ms / base_every_ms > BASES_MAX {
        return Err(Error::Refused(format!(
            "this policy would keep more than {BASES_MAX} bases: shorten --keep, or lengthen --base-every"
        )));
    }
    Ok(Policy { keep_ms, base_every_ms })
}
