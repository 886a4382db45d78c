//! Faults that half work. Each one strikes a whole cluster alone, and lasts until certain bytes have arrived, or until
//! the rule of truth has had its time. The files of the folder have the faults, and this one the steps they share.

mod ballast;
mod full_load;
mod links;
mod outages;
mod restarts;

use std::time::Duration;

use rand::{rngs::SmallRng, seq::IndexedRandom};
use tidemark_client::{Client, v1};
use tidemark_local_cluster::Cluster;
use tidemark_proto::v1::change_members_request::Change;
use tokio::time::Instant;

use self::ballast::Ballast;
use super::{
    hosts::Hosts,
    members,
    nemesis::{Fault, LongFault, Nemesis},
    sizes::{Cargo, Sizes},
    watch::{self, Watch},
};
use crate::{
    invariants::liveness::{Link, Poll, Tolerance, Transfer},
    processes::{Error, nodes::Processes, servers::PATIENCE, writers::load::Load},
    workloads::Nodes,
};

/// The workloads write less than this.
const WORKLOAD_BYTES_PER_SECOND: u64 = 300_000;

/// What is the same for all trials of a run.
#[derive(Clone, Copy)]
pub(super) struct Plan {
    pub(super) cargo: Cargo,
    pub(super) sizes: Sizes,
    pub(super) tolerance: Tolerance,
}

/// The running round, as a fault sees it.
pub(super) struct Trial<'a> {
    pub(super) plan: Plan,
    pub(super) cluster: &'a mut Cluster,
    pub(super) hosts: Option<&'a mut Hosts>,
    pub(super) client: &'a Client,
    pub(super) processes: &'a Processes,
    pub(super) load: &'a Load,
    pub(super) watch: &'a Watch,
    pub(super) random: &'a mut SmallRng,
    /// What the rule of progress is to judge.
    pub(super) transfers: &'a mut Vec<Transfer>,
    /// What a fault must not have caused.
    pub(super) problems: &'a mut Vec<String>,
}

/// What a fault has done.
struct Done {
    what: String,
    /// How long its bytes may have held up other appends.
    delay: Duration,
}

impl Trial<'_> {
    /// Injects a fault and repairs it.
    pub(super) async fn run(&mut self, nemesis: Nemesis, fault: LongFault) -> Result<Fault, Error> {
        let ballast = Ballast::create(self.client, self.random).await?;
        let began = self.processes.now();
        let Done { what, delay } = match fault {
            LongFault::Link(link) => self.bad_link(link, &ballast).await?,
            LongFault::DistantMembers => self.distant_members(&ballast).await?,
            LongFault::MemberProxy => self.member_proxy(&ballast).await?,
            LongFault::ClientProxy => self.client_proxy(&ballast).await?,
            LongFault::BlackHoleLeader => self.black_hole_at_leader(&ballast).await?,
            LongFault::BlackHoleFollower => self.black_hole_at_follower(&ballast).await?,
            LongFault::BlackHoleQuorum => self.black_hole_in_quorum(&ballast).await?,
            LongFault::FullLoad => self.full_load(&ballast).await?,
            LongFault::NoMajority => self.no_majority().await?,
            LongFault::RevertedDisk => self.reverted_disk().await?,
            LongFault::OtherSettings => self.other_settings(&ballast).await?,
        };
        let ended = self.processes.now();
        self.recover().await;
        ballast.delete(self.client).await?;
        Ok(Fault { nemesis, what, began, ended, is_alone: true, delay })
    }

    /// Waits until appends commit and all members have caught up. Nothing may be broken.
    pub(super) async fn recover(&mut self) {
        self.load.acknowledged(self.plan.tolerance.limit(Duration::ZERO)).await;
        // A member may need a snapshot.
        let needs = Link::default().time_for(self.database_bytes().await, 1);
        self.catch_up("the catch-up of all members on sound links", &self.cluster.ids(), needs).await;
    }

    /// Waits until `members` have applied what is committed now, for as long as the rule of progress allows.
    async fn catch_up(&mut self, what: &str, members: &[u64], needs: Duration) {
        // The round has failed, and more waits would only postpone the report.
        if self.has_failed() {
            return;
        }
        let began = Instant::now();
        let goal = self.watch.next_poll().await.committed_index().max(1);
        let has_it = |poll: &Poll, id| poll.status(id).is_some_and(|status| status.applied_index >= goal);
        let patience = self.plan.tolerance.limit(needs).saturating_sub(began.elapsed());
        let is_done = self.watch.until(patience, |poll| members.iter().all(|id| has_it(poll, *id))).await;
        self.transfers.push(Transfer { what: what.to_owned(), needs, took: began.elapsed(), is_done });
    }

    /// Waits for `work` for as long as the rule of progress allows. It gets that time as its timeout.
    async fn transfer(
        &mut self,
        what: String,
        needs: Duration,
        work: impl AsyncFnOnce(Duration) -> Result<(), tidemark_client::Error>,
    ) {
        let began = Instant::now();
        let limit = self.plan.tolerance.limit(needs);
        let (what, is_done) = match tokio::time::timeout(limit, work(limit)).await {
            Ok(Ok(())) => (what, true),
            Ok(Err(error)) => (format!("{what} ({error})"), false),
            Err(_elapsed) => (what, false),
        };
        self.transfers.push(Transfer { what, needs, took: began.elapsed(), is_done });
    }

    fn has_failed(&self) -> bool {
        self.transfers.iter().any(|transfer| !transfer.is_done)
    }

    /// What each running node says about itself.
    async fn members(&self) -> Vec<v1::MemberInfo> {
        let mut members = Vec::new();
        for id in self.cluster.running() {
            let info = watch::cluster_info(&self.cluster.client_address(id)).await;
            members.extend(info.into_iter().flat_map(|info| info.members).find(|own| own.node_id == id));
        }
        members
    }

    /// The size of the largest database, which no snapshot exceeds.
    async fn database_bytes(&self) -> u64 {
        self.members().await.iter().map(|member| member.database_bytes).max().unwrap_or(0)
    }

    async fn leader(&self) -> Result<u64, Error> {
        Ok(self.cluster.wait_leader(PATIENCE).await?)
    }

    fn others_than(&self, id: u64) -> Vec<u64> {
        self.cluster.ids().into_iter().filter(|other| *other != id).collect()
    }

    async fn any_follower(&mut self) -> Result<u64, Error> {
        let followers = self.others_than(self.leader().await?);
        Ok(*followers.choose(self.random).expect("a cluster has followers"))
    }

    /// Asks until a node leads; whether it does. Another election may undo that at any time.
    async fn make_leader(&self, node_id: u64) -> bool {
        let give_up = Instant::now() + self.plan.tolerance.limit(Duration::ZERO);
        members::change(self.client, Change::Transfer(v1::TransferLeadership { node_id }), give_up).await
    }

    /// Starts a node, and waits until it has caught up over sound links.
    async fn start_and_catch_up(&mut self, id: u64) -> Result<(), Error> {
        self.cluster.start(id)?;
        let needs = Link::default().time_for(self.database_bytes().await, 1);
        self.catch_up(&format!("the catch-up of the restarted node {id}"), &[id], needs).await;
        Ok(())
    }

    fn hosts(&mut self) -> &mut Hosts {
        self.hosts.as_mut().expect("they are made when a nemesis needs them")
    }
}

fn megabytes(bytes: u64) -> String {
    format!("{:.1} MB", bytes as f64 / 1e6)
}
