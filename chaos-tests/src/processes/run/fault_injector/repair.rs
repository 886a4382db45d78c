//! Repairs one fault and leaves the other open faults in place.

use std::time::Duration;

use tidemark_local_cluster::Cluster;
use tokio::time::{Instant, sleep};

use super::{CHANGES_WITHIN, FaultInjector, PATIENCE};
use crate::{
    processes::{
        Error,
        nodes::Processes,
        process::{Signal, signal},
        run::{
            members::Replacement,
            nemesis::{Fault, Nemesis},
        },
    },
    workloads::Nodes,
};

const POLL: Duration = Duration::from_millis(20);

/// Exit codes of a server whose disk is full.
const STOPPED: i32 = 4;
const CANNOT_START: i32 = 1;

/// A fault that is to be repaired.
pub(super) struct Open {
    pub(super) nemesis: Nemesis,
    pub(super) what: String,
    pub(super) began: Duration,
    pub(super) is_alone: bool,
    pub(super) holds: Holds,
}

impl Open {
    /// Its record for the report.
    pub(super) fn ended(self, ended: Duration) -> Fault {
        let Self { nemesis, what, began, is_alone, .. } = self;
        Fault { nemesis, what, began, ended, is_alone, delay: Duration::ZERO }
    }
}

/// What a fault does as long as it lasts. Others may do the same to the same nodes, and go on with it.
#[derive(Default, PartialEq, Eq)]
pub(super) struct Holds {
    /// Messages from the first one to the second one are dropped.
    pub(super) cuts: Vec<(u64, u64)>,
    /// The connections between a follower and its leader are reset and refused.
    pub(super) rejected: Vec<(u64, u64)>,
    pub(super) down: Vec<u64>,
    pub(super) paused: Option<u64>,
    /// A node, and by how many milliseconds its clock is ahead.
    pub(super) clock: Option<(u64, i64)>,
    /// A node whose disk takes nothing more.
    pub(super) full: Option<u64>,
    /// Nodes whose disks have no room for saves.
    pub(super) nearly_full: Vec<u64>,
    /// There are more or fewer members than before.
    pub(super) replacement: Option<Replacement>,
}

impl FaultInjector {
    /// Undoes what was done first, and nothing that another fault does.
    pub(super) async fn repair(&mut self, cluster: &mut Cluster, processes: &Processes) -> Result<(), Error> {
        if self.open.is_empty() {
            return Ok(());
        }
        let mut open = self.open.remove(0);
        if !self.prepare(&mut open, cluster, processes).await? {
            self.open.push(open);
            return Ok(());
        }
        let holds = std::mem::take(&mut open.holds);
        self.mend(&holds.cuts)?;
        holds.rejected.iter().try_for_each(|(follower, leader)| self.hosts().accept(*follower, *leader))?;
        if let Some(pid) = holds.paused.filter(|id| !self.is_paused(*id)).and_then(|id| cluster.pid(id)) {
            signal(pid, Signal::Continue)?;
        }
        if let Some((id, _)) = holds.clock.filter(|(id, _)| cluster.ids().contains(id)) {
            let mut others = self.open.iter().rev().filter_map(|open| open.holds.clock);
            let ahead_ms = others.find(|(node, _)| *node == id).map(|(_, ahead_ms)| ahead_ms);
            self.set_clock(cluster, id, ahead_ms).await?;
        }
        for id in holds.full.into_iter().chain(holds.nearly_full) {
            if !self.is_full(id) {
                self.disks().of(id).disk().make_space();
            }
        }
        for id in holds.down.into_iter().chain(holds.full) {
            self.start(cluster, id).await?;
        }
        self.faults.push(open.ended(processes.now()));
        Ok(())
    }

    /// Waits until a node has stopped whose disk is full, and lets the members be as many as before. Whether that was possible
    /// beside the other faults.
    async fn prepare(
        &mut self,
        open: &mut Open,
        cluster: &mut Cluster,
        processes: &Processes,
    ) -> Result<bool, Error> {
        let patience = if self.open.is_empty() { PATIENCE } else { CHANGES_WITHIN };
        let give_up = Instant::now() + patience;
        let what = if let Some(id) = open.holds.full
            && !stops_when_full(cluster, id, give_up).await?
        {
            format!("the end of node {id}, whose disk is full,")
        } else if !self.replace(open, cluster, processes, give_up).await? {
            format!("a change of members ({})", open.what)
        } else {
            return Ok(true);
        };
        if self.open.is_empty() { Err(Error::Late { what, patience }) } else { Ok(false) }
    }

    /// Takes all steps that are left of a replacement; whether it did so until `give_up`.
    async fn replace(
        &mut self,
        open: &mut Open,
        cluster: &mut Cluster,
        processes: &Processes,
        give_up: Instant,
    ) -> Result<bool, Error> {
        let Some(replacement) = &mut open.holds.replacement else { return Ok(true) };
        while !replacement.is_done() {
            let hosts = self.hosts.as_mut();
            match replacement.step(&self.client, cluster, processes, hosts, give_up).await? {
                Some(step) => open.what += &format!(", {step}"),
                None => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Starts a node that does not run, as well as the faults allow that are open.
    pub(super) async fn start(&self, cluster: &mut Cluster, id: u64) -> Result<(), Error> {
        let is_member = cluster.ids().contains(&id);
        if !is_member
            || cluster.pid(id).is_some()
            || self.open.iter().any(|open| open.holds.down.contains(&id))
        {
            return Ok(());
        }
        cluster.start(id)?;
        if let Some(pid) = cluster.pid(id).filter(|_| self.is_paused(id)) {
            signal(pid, Signal::Stop)?;
        }
        Ok(())
    }

    pub(super) fn is_full(&self, id: u64) -> bool {
        self.open.iter().any(|open| open.holds.full == Some(id))
    }

    fn is_paused(&self, id: u64) -> bool {
        self.open.iter().any(|open| open.holds.paused == Some(id))
    }

    /// Restarts a node with its clock shifted by the given offset, or with the right time.
    pub(super) async fn set_clock(
        &self,
        cluster: &mut Cluster,
        id: u64,
        ahead_ms: Option<i64>,
    ) -> Result<(), Error> {
        let clock = self.clock.as_ref().expect("it is compiled when it is asked for");
        cluster.set_variables(id, ahead_ms.into_iter().flat_map(|ahead_ms| clock.variables(ahead_ms)));
        cluster.kill(id).await?;
        self.start(cluster, id).await
    }
}

/// Waits until a node has noticed that its disk is full; whether it has. It says so with its exit code: by itself, or when it
/// was killed and cannot start.
async fn stops_when_full(cluster: &mut Cluster, id: u64, give_up: Instant) -> Result<bool, Error> {
    while cluster.pid(id).is_some() {
        match cluster.ended(id)? {
            Some(status) if !matches!(status.code(), Some(STOPPED | CANNOT_START)) => {
                return Err(Error::FullDisk { id, status });
            }
            None if Instant::now() >= give_up => return Ok(false),
            _ => sleep(POLL).await,
        }
    }
    Ok(true)
}
