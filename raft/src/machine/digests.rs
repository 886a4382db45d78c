//! Digests of the state that `Digest` commands asked for, computed in the background.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use bytes::Bytes;
use tidemark_proto::peer::GetDigestResponse;
use tidemark_storage::contract::Snapshot;
use tokio::sync::watch;

use crate::{Operations, convert, environment::Environment, peer::PeerError, types::LogId};

/// Digests that are remembered; older ones are forgotten.
const REMEMBERED: usize = 16;

/// The newest digests of this replica.
#[derive(Debug)]
pub struct Digests {
    known: watch::Sender<Known>,
}

#[derive(Debug)]
struct Known {
    /// By the ids of their commands, oldest first; `None` while it is computed.
    digests: VecDeque<(u64, Option<Result<GetDigestResponse, PeerError>>)>,
    /// Up to this index the state came from the disk or from a snapshot: commands up to there get no digest any more.
    skipped: u64,
}

impl Known {
    fn find(&self, digest_id: u64, index: u64) -> Option<Result<GetDigestResponse, PeerError>> {
        let found = self.digests.iter().find(|(id, _)| *id == digest_id);
        match found {
            Some((_, digest)) => digest.clone(),
            None if (1..=self.skipped).contains(&index) => Some(Err(PeerError::Unavailable(
                "it did not apply this entry, but started or received a snapshot after it; compare again"
                    .to_owned(),
            ))),
            None => None,
        }
    }
}

impl Digests {
    /// Of a replica whose state was at `applied` when it was opened.
    pub(crate) fn new(applied: u64) -> Self {
        Self { known: watch::Sender::new(Known { digests: VecDeque::new(), skipped: applied }) }
    }

    /// The state was replaced by one at `applied`: entries up to there will not be applied here.
    pub(crate) fn skip(&self, applied: u64) {
        self.known.send_modify(|known| known.skipped = applied);
    }

    /// Digests `snapshot`, the state at `applied`, without holding up apply.
    pub(crate) fn compute(
        self: &Arc<Self>,
        environment: &Environment,
        operations: Operations,
        digest_id: u64,
        applied: LogId,
        snapshot: Arc<dyn Snapshot>,
    ) {
        self.known.send_modify(|known| {
            known.digests.push_back((digest_id, None));
            if known.digests.len() > REMEMBERED {
                known.digests.pop_front();
            }
        });
        let digests = Arc::clone(self);
        environment.executor.spawn_background(Box::new(move || {
            let computed = operations
                .digest(&*snapshot)
                .map(|state| GetDigestResponse {
                    digest: Bytes::copy_from_slice(&state.hash),
                    applied: Some(convert::log_id_to_record(&applied)),
                    row_count: state.rows,
                })
                .inspect_err(|fault| tracing::error!(%fault, digest_id, "cannot digest the state"))
                .map_err(|fault| PeerError::Failed(fault.to_string()));
            digests.known.send_modify(|known| {
                if let Some((_, digest)) = known.digests.iter_mut().find(|(id, _)| *id == digest_id) {
                    *digest = Some(computed);
                }
            });
        }));
    }

    /// The digest of command `digest_id`, the entry at `index` of the log.
    ///
    /// # Errors
    ///
    /// [`PeerError::Unavailable`] if this replica did not apply the entry, but received it in a snapshot,
    /// [`PeerError::Failed`] if its state cannot be read, and [`PeerError::TimedOut`] if the digest is not there within
    /// `timeout`.
    pub async fn wait(
        &self,
        digest_id: u64,
        index: u64,
        timeout: Duration,
    ) -> Result<GetDigestResponse, PeerError> {
        let mut known = self.known.subscribe();
        let found = known.wait_for(|known| known.find(digest_id, index).is_some());
        match tokio::time::timeout(timeout, found).await {
            Ok(Ok(known)) => known.find(digest_id, index).unwrap_or(Err(PeerError::TimedOut)),
            Ok(Err(_)) | Err(_) => Err(PeerError::TimedOut),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(3600);

    fn digest(row_count: u64) -> GetDigestResponse {
        GetDigestResponse { row_count, ..GetDigestResponse::default() }
    }

    fn with(digests: &Digests, digest_id: u64, digest: Option<Result<GetDigestResponse, PeerError>>) {
        digests.known.send_modify(|known| {
            known.digests.retain(|(id, _)| *id != digest_id);
            known.digests.push_back((digest_id, digest));
        });
    }

    #[tokio::test(start_paused = true)]
    async fn who_waits_for_a_digest_that_a_snapshot_skipped_is_told_at_once() {
        let digests = Digests::new(10);
        assert!(
            matches!(digests.wait(1, 10, LONG).await, Err(PeerError::Unavailable(_))),
            "before the start"
        );
        let begun = tokio::time::Instant::now();
        let (answer, ()) = tokio::join!(digests.wait(2, 12, LONG), async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            digests.skip(12);
        });
        assert!(matches!(answer, Err(PeerError::Unavailable(_))), "{answer:?}");
        assert_eq!(begun.elapsed(), Duration::from_secs(1));
        assert_eq!(digests.wait(3, 13, LONG).await, Err(PeerError::TimedOut), "an entry still to come");
    }

    #[tokio::test(start_paused = true)]
    async fn a_digest_that_is_being_computed_is_waited_for_although_a_snapshot_came_after_it() {
        let digests = Digests::new(0);
        with(&digests, 1, None);
        digests.skip(20);
        let (answer, ()) = tokio::join!(digests.wait(1, 11, LONG), async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            with(&digests, 1, Some(Ok(digest(5))));
        });
        assert_eq!(answer, Ok(digest(5)));
    }
}
