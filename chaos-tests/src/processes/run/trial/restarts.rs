//! Members that come back changed: with an earlier copy of their disk, or with other settings.

use std::{fs, io, path::Path, time::Duration};

use rand::seq::IndexedRandom;
use tidemark_local_cluster::{Keep, ProcessError, Scratch};
use tokio::time::Instant;

use super::{
    Done, Trial,
    ballast::{self, Ballast},
    megabytes,
};
use crate::{
    invariants::liveness::{Link, Poll, Transfer},
    processes::{
        Error,
        machine::command,
        run::members::Replacement,
        servers::{PATIENCE, client_of},
    },
};

/// More than any other limits of a run let into an entry.
const RAISED_APPEND_BYTES: u64 = 20 << 20;

const RAISED_LIMITS: [&str; 3] =
    ["--limits-max-save-bytes=20 MiB", "--limits-max-entry-bytes=30 MiB", "--raft-segment-bytes=120 MiB"];

/// A message to another member holds one entry, or very many.
const MESSAGE_SIZES: [&str; 2] = ["--limits-peer-append-bytes=1", "--limits-peer-append-bytes=32 MiB"];

/// Each set is valid by itself. The heartbeats of the last one are rarer than the election timeout of the first one.
const TIMEOUTS: [[&str; 3]; 3] = [
    ["--raft-heartbeat-ms=50", "--raft-election-min-ms=250", "--raft-election-max-ms=500"],
    ["--raft-heartbeat-ms=200", "--raft-election-min-ms=1000", "--raft-election-max-ms=2000"],
    ["--raft-heartbeat-ms=500", "--raft-election-min-ms=1500", "--raft-election-max-ms=3000"],
];

impl Trial<'_> {
    /// A follower loses entries that it has acknowledged. It must catch up, or stop, and then be replaced.
    pub(super) async fn reverted_disk(&mut self) -> Result<Done, Error> {
        let id = self.any_follower().await?;
        let data = self.cluster.data_dir(id);
        let copy = Scratch::new(None, "reverted", Keep::Remove)?;
        self.cluster.kill(id).await?;
        copy_content(&data, copy.path()).await?;
        self.start_and_catch_up(id).await?;
        self.cluster.kill(id).await?;
        // The others must hold all that it is about to forget, or the fault itself could lose a committed entry.
        self.catch_up("the catch-up of the other members", &self.others_than(id), Duration::ZERO).await;
        remove_content(&data).map_err(|source| ProcessError::Prepare { path: data.clone(), source })?;
        copy_content(copy.path(), &data).await?;
        self.cluster.start(id)?;
        let mut what = format!("the disk of node {id} reverted");
        if self.catches_up_or_stops(id).await? {
            self.expect_advice_to_replace(id).await;
            what += &self.replace(id).await?;
        }
        Ok(Done { what, delay: Duration::ZERO })
    }

    /// Waits for either, for as long as the rule of progress allows. Whether the node has to be replaced.
    async fn catches_up_or_stops(&mut self, id: u64) -> Result<bool, Error> {
        let began = Instant::now();
        let needs = Link::default().time_for(self.database_bytes().await, 1);
        let goal = self.watch.next_poll().await.committed_index();
        let (mut has_caught_up, mut has_stopped) = (false, false);
        while !has_caught_up && !has_stopped && began.elapsed() < self.plan.tolerance.limit(needs) {
            let poll = self.watch.next_poll().await;
            has_caught_up = poll.status(id).is_some_and(|status| status.applied_index >= goal);
            has_stopped = self.cluster.ended(id)?.is_some();
        }
        let what = format!("the catch-up or the refusal of node {id}, whose disk was reverted,");
        let is_done = has_caught_up || has_stopped;
        self.transfers.push(Transfer { what, needs, took: began.elapsed(), is_done });
        // One that hangs is replaced too, so that the round can be checked.
        Ok(!has_caught_up)
    }

    async fn expect_advice_to_replace(&mut self, id: u64) {
        let advises = |poll: &Poll| {
            let mut problems = poll.statuses().flat_map(|(_, status)| &status.problems);
            problems.any(|problem| problem.next.to_lowercase().contains("replace"))
        };
        if !self.watch.until(self.plan.tolerance.limit(Duration::ZERO), advises).await {
            self.problems
                .push(format!("truth: status does not advise to replace node {id}, whose disk was reverted"));
        }
    }

    /// Removes a member and lets a new node join. Returns the steps, each after a comma.
    async fn replace(&mut self, id: u64) -> Result<String, Error> {
        self.cluster.kill(id).await?;
        let (mut replacement, mut steps) = (Replacement::leave_first(id), String::new());
        let give_up = Instant::now() + PATIENCE;
        while !replacement.is_done() {
            let hosts = self.hosts.as_deref_mut();
            let step = replacement.step(self.client, self.cluster, self.processes, hosts, give_up).await?;
            let late = || Error::Late { what: format!("the replacement of node {id}"), patience: PATIENCE };
            steps += &format!(", {}", step.ok_or_else(late)?);
            self.watch.follow(self.cluster);
        }
        Ok(steps)
    }

    /// One member gets higher limits and commits an append that the others would not admit. Then a rolling restart sets
    /// the limits back, with that entry in all logs. Meanwhile the timeouts and the sizes of messages differ too.
    pub(super) async fn other_settings(&mut self, ballast: &Ballast) -> Result<Done, Error> {
        let raised = self.any_follower().await?;
        let mut order = self.others_than(raised);
        let other = *order.choose(self.random).expect("a cluster has several nodes");
        let other_flags = self.draw_flags();
        let raised_flags = [&RAISED_LIMITS[..], &self.draw_flags()].concat();
        self.restart_with(other, &other_flags).await?;
        self.restart_with(raised, &raised_flags).await?;
        let mut what = format!("node {other} with {other_flags:?}, node {raised} with {raised_flags:?}");
        let delay = Link::default().time_for(RAISED_APPEND_BYTES, 1);
        if self.make_leader(raised).await {
            what += &format!(", and an append of {}", megabytes(RAISED_APPEND_BYTES));
            self.append_above_other_limits(raised, delay, ballast).await?;
        }
        order.push(raised);
        for id in order {
            self.restart_with(id, &[]).await?;
        }
        Ok(Done { what, delay })
    }

    /// Sends the append to the node that admits it. Should another one lead by then, it may be refused instead.
    async fn append_above_other_limits(
        &mut self,
        id: u64,
        needs: Duration,
        ballast: &Ballast,
    ) -> Result<(), Error> {
        let client = client_of([self.cluster.client_address(id)]).await?;
        let append = ballast.append(RAISED_APPEND_BYTES, self.random);
        let (watch, term) = (self.watch, self.watch.next_poll().await.term());
        let what = format!("an append above the limits of the followers of node {id}");
        self.transfer(what, needs, async |timeout| match ballast::send(&client, append, timeout).await {
            Err(tidemark_client::Error::Api(_)) if watch.next_poll().await.term() > term => Ok(()),
            sent => sent,
        })
        .await;
        self.catch_up("the catch-up after an append above the limits", &self.cluster.ids(), needs).await;
        Ok(())
    }

    /// Timeouts and a size of messages.
    fn draw_flags(&mut self) -> Vec<&'static str> {
        let timeouts = TIMEOUTS.choose(self.random).into_iter().flatten();
        timeouts.chain(MESSAGE_SIZES.choose(self.random)).copied().collect()
    }

    /// One step of a rolling restart.
    async fn restart_with(&mut self, id: u64, flags: &[&str]) -> Result<(), Error> {
        self.cluster.stop(id, self.plan.tolerance.limit(Duration::ZERO)).await?;
        self.cluster.set_flags(id, flags.iter().map(|flag| (*flag).to_owned()));
        self.start_and_catch_up(id).await
    }
}

async fn copy_content(from: &Path, to: &Path) -> Result<(), Error> {
    let arguments = ["-R".to_owned(), format!("{}/.", from.display()), to.display().to_string()];
    command::run(Path::new("cp"), &arguments).await.map(drop)
}

/// The directory itself stays, because a disk may be mounted there.
fn remove_content(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
    }
    Ok(())
}
