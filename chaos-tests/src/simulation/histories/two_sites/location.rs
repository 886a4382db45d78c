//! One of the two sites: its machines are members or standbys.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use parking_lot::{Mutex, MutexGuard};
use rand::{RngExt, rngs::SmallRng};
use tidemark_node::{
    config::{Config, Sources},
    node::archive::founders,
};
use tidemark_proto::{ApiError, Retry, v1};
use tidemark_raft::archive::Archive;
use tokio::time::{Instant, sleep};

use super::{
    Done,
    bucket::{Bucket, Connection, FAST, Link},
    standby::SimulatedStandby,
};
use crate::{
    simulation::{
        cluster::Cluster,
        environment::{SimulatedClock, SimulatedRandom},
        histories::site::SimulatedSite,
        node::Crash,
    },
    whole_history::{Record, SERVES_WITHIN, Site, SiteName, SiteStep, stops_within},
    workloads::{ATTEMPT, Nodes, Request, WithToken},
};

const PROBES: &str = "probes";
const PAUSE: Duration = Duration::from_millis(700);
const PATIENCE: Duration = Duration::from_secs(90);

/// Longer than any pause between two looks of a node at the archive.
const QUIET: Duration = Duration::from_secs(12);

pub(super) struct Location<'r> {
    name: SiteName,
    pub site: SimulatedSite,
    pub standbys: Vec<SimulatedStandby>,
    pub config: Config,
    pub archive: Archive,
    connection: Arc<Connection>,
    record: &'r Record,
}

impl<'r> Location<'r> {
    pub(super) fn new(
        name: SiteName,
        site: SimulatedSite,
        bucket: &Arc<Mutex<Bucket>>,
        random: &mut SmallRng,
        record: &'r Record,
    ) -> Self {
        let members =
            Vec::from_iter(site.nodes().nodes.keys().map(|id| format!("{id}=127.0.0.1:74{id}1"))).join(",");
        // Above the baseline in a build for tests, so that a standby can lack the level.
        let level = tidemark_state_machine::command::FEATURE_LEVEL_MAX.to_string();
        let flags =
            [("id_token", name), ("node_id", "1"), ("initial_members", &members), ("feature_level", &level)];
        let flags = flags.map(|(key, value)| (format!("cluster.{key}"), value.to_owned())).into();
        let config =
            Config::load(&Sources { flags, ..Sources::default() }).expect("the settings are valid").config;
        let connection = Arc::new(Connection::new(random.random(), Arc::clone(bucket)));
        let (clock, random) = (SimulatedClock::new(0, 0), SimulatedRandom::new(random.random()));
        let archive = Archive::new(connection.clone(), connection.clone(), Arc::new(clock), Arc::new(random))
            .with_part_bytes(crate::simulation::archive::PART_BYTES);
        site.nodes().nodes.values().for_each(|node| node.belong_to_site(&config, &archive));
        let location = Self { name, site, standbys: Vec::new(), config, archive, connection, record };
        location.connect(Some(FAST));
        location
    }

    fn cluster(&self) -> &Cluster {
        self.site.nodes()
    }

    pub(super) fn note(&self, step: SiteStep) {
        self.record.note_site(self.cluster().now(), self.name, step);
    }

    pub(super) fn remark(&self, text: impl Into<String>) {
        self.note(SiteStep::Remark(text.into()));
    }

    pub(super) fn link(&self) -> MutexGuard<'_, Link> {
        self.connection.link.lock()
    }

    pub(super) fn connect(&self, delay: Option<Duration>) {
        self.link().delay = delay;
        self.note(SiteStep::Reaches(delay));
    }

    pub(super) fn is_isolated(&self) -> bool {
        self.link().delay.is_none()
    }

    pub(super) fn is_down(&self) -> bool {
        self.cluster().nodes.values().all(|node| node.is_down())
    }

    pub(super) fn cut_power(&self) {
        self.remark("loses power");
        self.cluster().nodes.values().for_each(|node| node.crash(Crash::PowerLoss));
    }

    /// All nodes must be down.
    pub(super) fn start(&self) {
        self.cluster().start_all();
        self.note(SiteStep::Started);
    }

    pub(super) fn wipe(&mut self) {
        self.remark("loses its disks");
        self.standbys.clear();
        self.site.cluster.0.wipe();
    }

    pub(super) fn start_empty_standbys(&mut self) {
        self.wipe();
        let members = std::mem::take(&mut self.site.cluster.0.members);
        let nodes = self.cluster().nodes.values().cloned();
        self.standbys =
            nodes.map(|node| SimulatedStandby::new(node, founders(&self.config), members.clone())).collect();
        self.start_standbys();
        self.note(SiteStep::Started);
    }

    pub(super) fn start_standbys(&mut self) {
        self.standbys
            .iter_mut()
            .for_each(|standby| standby.start(&self.archive, self.config.feature_level()));
    }

    pub(super) async fn stop_standbys(&mut self) {
        self.remark("its standbys lose power");
        join_all(self.standbys.iter_mut().map(SimulatedStandby::cut_power)).await;
    }

    /// Repeats a request until it succeeds or is refused for good.
    pub(super) async fn ask<R: Clone, T>(&self, request: R) -> Done<T>
    where
        WithToken<R>: Request<Response = T>,
    {
        let give_up = Instant::now() + PATIENCE;
        loop {
            match Box::pin(self.cluster().ask(
                1,
                WithToken(self.site.admin_token(), request.clone()),
                give_up,
            ))
            .await
            {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(error)) if error.retryable() == Retry::Never => return Err(error.to_string()),
                failed if Instant::now() >= give_up => {
                    return Err(format!(
                        "{} keeps failing: {:?}",
                        std::any::type_name::<R>(),
                        failed.map(Result::err)
                    ));
                }
                _ => sleep(PAUSE).await,
            }
        }
    }

    pub(super) async fn flush(&self) -> Done {
        self.ask(v1::FlushArchiveRequest {}).await.map(drop)
    }

    /// Flushes, unless the site is isolated, and records its erasures.
    pub(super) async fn take_stock(&self) -> Done {
        let mut erasures = BTreeMap::new();
        for v1::Erasure { id, finished_at, .. } in
            self.ask(v1::ListErasuresRequest::default()).await?.erasures
        {
            erasures.extend(
                finished_at
                    .map(|at| (id, (at.seconds * 1_000 + i64::from(at.nanos) / 1_000_000).unsigned_abs())),
            );
        }
        let are_archived = !self.is_isolated();
        if are_archived {
            self.flush().await?;
        }
        self.note(SiteStep::HasErased { erasures, are_archived });
        Ok(())
    }

    /// Sends a write to each node, and returns whether one was acknowledged.
    async fn probe(&self) -> bool {
        let write = async |node: &u64| {
            let events = vec![v1::EventToSave {
                event_type: "Probed".to_owned(),
                data: "{}".into(),
                ..Default::default()
            }];
            let save = v1::SaveEventsRequest { boundary: PROBES.to_owned(), events, ..Default::default() };
            let definition = Some(v1::BoundaryDefinition { name: PROBES.to_owned(), ..Default::default() });
            let (create, deadline) =
                (v1::CreateBoundaryRequest { definition, wait_ms: None }, Instant::now() + ATTEMPT);
            let is_acknowledged = match self.cluster().ask(*node, save, deadline).await {
                Ok(Err(ApiError::BoundaryUnknown { .. })) => {
                    matches!(self.cluster().ask(*node, create, deadline).await, Ok(Ok(_)))
                }
                saved => matches!(saved, Ok(Ok(_))),
            };
            if is_acknowledged {
                self.note(SiteStep::Acknowledged);
            }
            is_acknowledged
        };
        join_all(self.cluster().nodes.keys().map(write)).await.contains(&true)
    }

    /// Whether it acknowledges a write within about this time. It gives up once all processes have exited.
    async fn serves_within(&self, time: Duration) -> bool {
        let give_up = Instant::now() + time;
        while !self.probe().await {
            if Instant::now() > give_up || self.is_down() && self.standbys.is_empty() {
                self.note(SiteStep::Silent);
                return false;
            }
            sleep(PAUSE / 4).await;
        }
        true
    }

    pub(super) async fn await_service(&self) -> Done {
        self.serves_within(SERVES_WITHIN)
            .await
            .then_some(())
            .ok_or_else(|| format!("{} does not serve", self.name))
    }

    /// Keeps writing to a replaced site until it has fallen silent, or has certainly served for too long.
    pub(super) async fn await_silence(&self) {
        let request = self.link().delay.unwrap_or_default();
        let limit = Instant::now() + stops_within(request) + ATTEMPT;
        while self.serves_within(QUIET + 5 * request).await && Instant::now() <= limit {
            sleep(PAUSE).await;
        }
    }
}
