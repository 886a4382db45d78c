//! One case: the life of a server with one failed call, and what is left after power cuts.

use std::{fs, time::Duration};

use fuser::Errno;
use futures::TryStreamExt;
use tidemark_client::{ApiError, Client, EventToSave, SaveRequest, v1};
use tidemark_local_cluster::{Cluster, Host, ProcessError};
use tokio::time::{Instant, sleep};

use super::{Args, Case, Phase};
use crate::{
    disk::{
        Disk, MountedDisk,
        calls::{Action, Calls, Failure},
    },
    processes::{
        Error,
        machine::disks::SMALL,
        servers::{PATIENCE, client_of},
    },
};

const BOUNDARY: &str = "failing";

/// A load lasts for checkpoints, flushes, a compaction and cuts of the log.
const LOAD_SAVES: usize = 300;
const FEW_SAVES: usize = 5;
const PAUSE: Duration = Duration::from_millis(10);

/// A server must exit within this time after a failed sync.
const END_PATIENCE: Duration = Duration::from_secs(15);

/// What a server must not say about files that are whole.
const UNTRUE: [&str; 6] = ["damaged", "corrupt", "replace this member", "locked", "readonly", "Direct I/O"];

#[derive(Default)]
pub(super) struct Outcome {
    pub(super) calls: Calls,
    /// What the server did after the failure.
    pub(super) reaction: String,
    pub(super) problems: Vec<String>,
}

struct Trial<'a> {
    case: &'a Case,
    cluster: Cluster,
    /// The node with the failing disk.
    node: u64,
    disk: MountedDisk,
    sent: u64,
    acknowledged: Vec<u64>,
    outcome: Outcome,
}

pub(super) async fn run(args: &Args, case: &Case) -> Result<Outcome, Error> {
    let mut arguments = SMALL.to_vec();
    if case.phase == Phase::Backup {
        arguments.push("--raft-snapshot-bytes-per-second=1 KiB");
    }
    arguments.extend(args.fault.arguments());
    let (mut cluster, _scratch) = args.servers.prepare(1, &arguments)?;
    let node = if case.phase == Phase::Join { cluster.add(Host::default())? } else { 1 };
    let path = cluster.data_dir(node);
    fs::create_dir(&path).map_err(|source| ProcessError::Prepare { path: path.clone(), source })?;
    let mut disk = Disk::new(args.seed);
    disk.watch(None);
    let disk = MountedDisk::mount(disk, &path)?;
    let mut trial =
        Trial { case, cluster, node, disk, sent: 0, acknowledged: Vec::new(), outcome: Outcome::default() };
    if let Err(error) = trial.run(args.servers.engine()).await {
        trial.outcome.problems.push(error.to_string());
    }
    trial.cluster.kill_all().await?;
    Ok(trial.outcome)
}

impl Trial<'_> {
    async fn run(&mut self, engine: &str) -> Result<(), Error> {
        let lived = self.live().await;
        self.outcome.calls = self.disk.disk().watch(None);
        let failure = self.case.failure.as_ref().filter(|_| self.outcome.calls.failure.is_none());
        self.judge(lived, failure, engine).await?;
        self.cluster.kill(self.node).await?;
        let (left, acknowledged) = (self.disk.disk().clone(), self.acknowledged.len());

        // The server sees pages that a failed sync has dropped, and builds on them.
        self.start(self.node).await?;
        self.save(FEW_SAVES).await?;
        self.cluster.kill(self.node).await?;
        self.check_after_power_cut().await?;

        // A member of a cluster must not go back in time.
        if self.case.phase != Phase::Join {
            *self.disk.disk() = left;
            self.acknowledged.truncate(acknowledged);
            self.check_after_power_cut().await?;
        }
        Ok(())
    }

    async fn live(&mut self) -> Result<(), Error> {
        if self.case.phase != Phase::Start {
            self.start(1).await?;
            self.save(FEW_SAVES).await?;
        }
        let mut _backup = None;
        match self.case.phase {
            Phase::Start | Phase::Load => {}
            Phase::Backup => {
                _backup = Some(self.client(1).await?.take_backup(v1::TakeBackupRequest::default()).await?)
            }
            Phase::Restart => self.cluster.kill(1).await?,
            Phase::Join => {
                while self.cluster.data_dir(1).join("log/0000000000000001.log").exists() {
                    self.save(FEW_SAVES).await?;
                }
            }
        }
        self.disk.disk().watch(self.case.failure.clone());
        match self.case.phase {
            Phase::Start | Phase::Restart | Phase::Join => self.start(self.node).await?,
            Phase::Load | Phase::Backup => {
                while self.acknowledged.len() < LOAD_SAVES
                    && (self.case.failure.is_none() || self.disk.disk().is_to_fail())
                {
                    self.save(FEW_SAVES).await?;
                }
            }
        }
        self.save(FEW_SAVES).await?;
        self.check().await
    }

    /// Judges how the server has met `failure`.
    async fn judge(
        &mut self,
        lived: Result<(), Error>,
        failure: Option<&Failure>,
        engine: &str,
    ) -> Result<(), Error> {
        let Some(Failure { call, error, .. }) = failure else { return lived };
        let is_in_engine = call.path.starts_with("/kv/db-");
        // SQLite hides that its sync of a directory failed. The server makes its own.
        let is_hidden = engine == "sqlite" && is_in_engine && !call.path.contains("sqlite3");
        let is_failed_sync = call.action == Action::Sync && *error != Errno::EINTR;
        let must_end = is_failed_sync && !is_hidden;
        let give_up = Instant::now() + END_PATIENCE;
        while (must_end || lived.is_err())
            && self.cluster.ended(self.node)?.is_none()
            && Instant::now() < give_up
        {
            sleep(PAUSE).await;
        }
        let Some(status) = self.cluster.ended(self.node)? else {
            self.outcome.reaction = "goes on".to_owned();
            // Without a WAL it would go on only until the log is cut.
            let wal = self.cluster.data_dir(self.node).join("kv/db-1/kv.sqlite3-wal");
            if engine == "sqlite" && self.case.phase != Phase::Join && !wal.exists() {
                self.outcome.problems.push("SQLite runs without a WAL".to_owned());
            }
            self.outcome
                .problems
                .extend(must_end.then(|| "the server goes on after a failed sync".to_owned()));
            return lived;
        };
        let said = self.last_words();
        self.outcome.reaction = format!("{status}, {said}");
        let may_end = *error != Errno::EINTR || engine == "rocksdb" && is_in_engine;
        let has_right_code = status.code() == Some(4)
            || status.code() == Some(1) && !is_failed_sync && said.contains("cannot start");
        if !may_end || !has_right_code || UNTRUE.iter().any(|untrue| said.contains(untrue)) {
            self.outcome.problems.push(format!("the server must not end so: {status}, {said}"));
        }
        Ok(())
    }

    async fn check_after_power_cut(&mut self) -> Result<(), Error> {
        self.disk.lose_power()?;
        self.start(self.node).await?;
        self.save(1).await?;
        self.check().await?;
        Ok(self.cluster.kill(self.node).await?)
    }

    /// Reads everything from the node with the failing disk.
    async fn check(&mut self) -> Result<(), Error> {
        let client = self.client(self.node).await?;
        let request =
            v1::GetEventsRequest { boundary: BOUNDARY.to_owned(), count: 100, ..Default::default() };
        let events: Vec<v1::Event> = self.unless_it_ends(client.read_all(request).try_collect()).await??;
        let intact =
            |event: &v1::Event| event.event_id.parse().ok().filter(|number| event.data == data(*number));
        let found: Vec<u64> = events.iter().filter_map(intact).collect();
        if found.len() < events.len() || !found.is_sorted_by(|one, next| one < next) {
            self.outcome.problems.push("events have changed, are doubled, or are out of order".to_owned());
        }
        let lost = self.acknowledged.iter().filter(|number| !found.contains(number)).count();
        if lost > 0 {
            self.outcome
                .problems
                .push(format!("{lost} of {} acknowledged events are lost", self.acknowledged.len()));
        }
        Ok(())
    }

    async fn start(&mut self, node: u64) -> Result<(), Error> {
        self.cluster.start(node)?;
        self.cluster.wait_ready(node, PATIENCE).await?;
        if self.acknowledged.is_empty() {
            let client = self.client(node).await?;
            let definition = v1::BoundaryDefinition { name: BOUNDARY.to_owned(), ..Default::default() };
            match self.unless_it_ends(client.create_boundary(definition)).await? {
                Ok(_) | Err(tidemark_client::Error::Api(ApiError::BoundaryExists { .. })) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    async fn save(&mut self, count: usize) -> Result<(), Error> {
        let client = self.client(1).await?;
        for _ in 0..count {
            self.sent += 1;
            let event = EventToSave::new("Written", data(self.sent)).event_id(self.sent.to_string());
            self.unless_it_ends(client.save(SaveRequest::new(BOUNDARY).event(event))).await??;
            self.acknowledged.push(self.sent);
            sleep(PAUSE).await;
        }
        Ok(())
    }

    async fn client(&mut self, node: u64) -> Result<Client, Error> {
        self.unless_it_ends(client_of([self.cluster.client_address(node)])).await?
    }

    /// A client would wait for a server that has ended.
    async fn unless_it_ends<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Error> {
        tokio::pin!(work);
        loop {
            if let Ok(done) = tokio::time::timeout(PAUSE, &mut work).await {
                return Ok(done);
            }
            if let Some(status) = self.cluster.ended(self.node)? {
                return Err(ProcessError::Ended { id: self.node, status, log: self.last_words() }.into());
            }
        }
    }

    fn last_words(&self) -> String {
        let log = fs::read_to_string(self.cluster.log_path(self.node)).unwrap_or_default();
        let last = log.lines().rfind(|line| line.starts_with("tidemark: ")).or(log.lines().last());
        last.unwrap_or_default().replace(&*self.cluster.data_dir(self.node).to_string_lossy(), "")
    }
}

/// 12 KB that are different in each event, and that compression does not shrink much.
fn data(number: u64) -> String {
    let hashes = (0..190).map(|part| blake3::hash(&(number << 8 | part).to_le_bytes()).to_string());
    format!(r#"{{"text":"{}"}}"#, hashes.collect::<String>())
}
