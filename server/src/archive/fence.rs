//! Decides whether this node may serve, or whether another cluster has taken its place (ADR 055).

use std::{convert::Infallible, io::ErrorKind, sync::atomic::Ordering::Relaxed, time::Duration};

use tidemark_proto::text::archive as text;
use tidemark_raft::archive::{Archive, Error, Tip};
use tidemark_state_machine::{
    catalog::archive::{ArchiveRow, ArchiveState},
    read, seeded,
    timeline::Timeline,
};
use tokio::time::{Instant, sleep, timeout};

use super::{Archiver, REPORT_INTERVAL, RETRY_PAUSE, STEP_TIMEOUT, reported};

/// A bucket that gives no response for this long is down, and the node serves without it.
const PATIENCE: Duration = Duration::from_secs(5);

const SUPERSEDED: &str = "this cluster is superseded: another one was promoted, or has taken its archive over. Do not start \
    the node again, except with --archive-superseded serve and without clients, for `tidemark archive salvage`";

enum Finding {
    /// The node knows its fate, and has acted on it.
    Known,
    Unreachable,
    /// This record may be another cluster's.
    Unreadable(u64, Error),
}

impl Archiver {
    /// Tells `admit` whether the node may serve, from its recovery on. While it may not, it decides nothing by itself either, even if
    /// it serves all the same.
    pub(crate) async fn guard(&self, admit: impl Fn(bool)) -> Infallible {
        let admit = |may_serve: bool| {
            self.router.write_path().hold_decisions(!may_serve);
            admit(may_serve);
        };
        // Such a cluster may be what is left of a site that has lost all its disks.
        let mut may_be_wiped = !self.serves_if_superseded()
            && Timeline::read(&*self.raft.database()).is_ok_and(|own| own.ancestors().is_empty());
        let mut doubted = None;
        loop {
            match self.consult(&self.row(), may_be_wiped).await {
                Finding::Known => (doubted, may_be_wiped) = (None, false),
                Finding::Unreachable => {}
                Finding::Unreadable(..) if seeded!(ServesInDoubt) => {}
                Finding::Unreadable(number, error) => {
                    let is_news = doubted.replace(number).is_none();
                    if is_news && self.serves_if_superseded() {
                        tracing::warn!(
                            "the node fires no deadline and removes nothing, because it cannot tell whether its cluster is superseded: \
                             {error}. Repair that; or, if no other site serves, run `tidemark archive stop`"
                        );
                    } else if is_news {
                        tracing::error!(
                            "the node takes no requests, because it cannot tell whether its cluster is superseded: {error}. Repair \
                             that; or, if no other site serves, start it with --archive-superseded serve"
                        );
                    }
                }
            }
            if let Some(number) = doubted {
                admit(false);
                // Another member may have written it, with a key that this one lacks.
                if timeout(REPORT_INTERVAL + STEP_TIMEOUT, self.row_with(|row| reported(row) >= number))
                    .await
                    .is_err()
                {
                    continue;
                }
                doubted = None;
            }
            if self.is_superseded(&self.row()) || self.own.exit.borrow().is_some() {
                admit(false);
                sleep(RETRY_PAUSE).await;
                continue;
            }
            admit(true);
            // A writer that reports has not collided with a successor.
            let mut seen = self.row();
            while let Ok(row) = timeout(2 * REPORT_INTERVAL, self.row_with(|row| *row != seen)).await
                && row.state() == ArchiveState::Started
                && row.token == seen.token
            {
                seen = row;
            }
        }
    }

    /// Says once that a cluster with a stopped archive would not notice a successor.
    fn warn_of_blindness(&self, error: &Error) {
        if !self.own.has_warned_of_blindness.swap(true, Relaxed) {
            tracing::warn!(
                "the node cannot tell whether its cluster is superseded, and serves because its archive is stopped: {error}"
            );
        }
    }

    async fn consult(&self, row: &ArchiveRow, may_be_wiped: bool) -> Finding {
        let is_started = row.state() == ArchiveState::Started;
        let is_stopped = row.state() == ArchiveState::Stopped;
        let must_ask = is_started || is_stopped || may_be_wiped && row.timeline == 0;
        let archive = self.own.archive.get().filter(|_| must_ask && !self.is_superseded(row));
        let Some(archive) = archive.map(|archive| archive.with_patience(PATIENCE)) else {
            return Finding::Known;
        };
        if !archive.responds().await {
            return if is_stopped { Finding::Known } else { Finding::Unreachable };
        }
        let identity = self.reads.cluster_identity().to_string();
        match archive.tip_for(&identity, row).await {
            Ok(tip) if is_started || is_stopped => drop(self.check_owner(tip, row).await),
            Ok(tip) => self.check_not_wiped(&archive, &tip).await,
            Err(Error::Empty) => {}
            // An archive is also stopped because its key or its objects are lost, so only a successor that is seen counts.
            Err(error) if is_stopped => self.warn_of_blindness(&error),
            // A record that is listed but refused may be under a key of the bucket that only the successor has.
            Err(Error::Store { action, source, .. })
                if action == "list" || source.kind() != ErrorKind::PermissionDenied =>
            {
                return Finding::Unreachable;
            }
            Err(error) => {
                if let Some(number) =
                    archive.unexplained(&identity, reported(&self.row())).await.unwrap_or(Some(u64::MAX))
                {
                    return Finding::Unreadable(number, error);
                }
            }
        }
        Finding::Known
    }

    async fn check_not_wiped(&self, archive: &Archive, tip: &Tip) {
        let Some(earlier) = tip.manifest().timelines.iter().rfind(|timeline| archive.is_of_site(timeline))
        else {
            return;
        };
        // An earlier release has let such a cluster serve, and an upgrade must not stop one that has data.
        if earlier.sites.is_empty()
            && self.raft.database().snapshot().is_ok_and(|view| {
                read::boundaries(&*view, None, 2).is_ok_and(|page| page.boundaries.len() > 1)
            })
        {
            return;
        }
        // Another member may have started the archive just now.
        let _ = self.raft.read_barrier(Instant::now() + STEP_TIMEOUT).await;
        if self.row().timeline == 0 && earlier.cluster_identity != self.reads.cluster_identity().to_string() {
            self.own.exit.send_replace(Some(format!(
                "this cluster began empty, but one with its configuration has had timeline {} of the archive, which now belongs to {}. \
                 If it is meant to be a new cluster, choose another archive.url. Otherwise move its data directory away, and run \
                 `tidemark restore --archive` or start a standby",
                earlier.id,
                text::owner(&tip.timeline())
            )));
        }
    }

    /// Waits until the node must exit, and says why.
    pub(crate) async fn superseded(&self) -> String {
        let recorded = async {
            loop {
                self.row_with(|row| row.state() == ArchiveState::Superseded).await;
                // The log may go on with a take-over.
                let _ = self.raft.read_barrier(Instant::now() + STEP_TIMEOUT).await;
                if self.row().state() == ArchiveState::Superseded {
                    return;
                }
            }
        };
        let mut exit = self.own.exit.subscribe();
        let mut found = self.own.superseded.subscribe();
        tokio::select! {
            biased;
            Ok(why) = exit.wait_for(Option::is_some) => why.clone().unwrap_or_default(),
            Ok(_) = found.wait_for(Option::is_some) => SUPERSEDED.to_owned(),
            () = recorded => SUPERSEDED.to_owned(),
        }
    }
}
