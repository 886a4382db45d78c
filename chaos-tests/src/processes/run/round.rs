//! One round: things break while clients work; then everything must converge, and what clients saw is judged.

use std::{collections::BTreeSet, ops::Range, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_client::{Client, v1};
use tidemark_local_cluster::Cluster;
use tokio::{
    task::JoinSet,
    time::{Instant, timeout_at},
};

use super::{
    Workload,
    fault_injector::FaultInjector,
    nemesis::{Fault, Nemesis},
    security::admin_token,
    watch::Watch,
};
use crate::{
    history::{Append, Handled, History},
    invariants::liveness::{self, Observed, Poll, Transfer},
    processes::{
        Error,
        boundaries::wait_active,
        nodes::Processes,
        verify::verify,
        writers::load::{self, Load},
    },
    workloads::{
        Nodes, catalog, churn::Churn, decisions, erasure::ErasureClient, groups::Groups,
        ledger::LedgerClient, registration::RegistrationClient, retention::RetentionClient,
        revocations::Revocations, schedules::Scheduler, schemas::SchemaClient, subscriber::Subscriber,
    },
};

/// All clients have come to an end within this time after everything was repaired. They stop looking for what stays away
/// after 20 s, and the last request may take some more.
const ENDS_WITHIN: Duration = Duration::from_secs(45);

/// Writers that save as applications do, through the client library.
const WRITERS: u64 = 8;

/// Between two transfers of one client, at most.
const TRANSFER_PAUSE_MAX: Duration = Duration::from_millis(200);

/// What happened in a round.
pub(super) struct Round {
    pub(super) faults: Vec<Fault>,
    /// What the workloads did and saw.
    pub(super) history: History,
    /// Saves through the client library, all the time.
    pub(super) steady: Vec<Append>,
    /// Large appends and catch-ups that were waited for.
    pub(super) transfers: Vec<Transfer>,
    /// What the nodes said about the cluster.
    pub(super) polls: Vec<Poll>,
    pub(super) problems: Vec<String>,
    /// How long clients worked.
    pub(super) length: Duration,
}

impl Round {
    /// Runs one.
    ///
    /// # Errors
    ///
    /// When the cluster does not get well again.
    pub(super) async fn run(
        number: usize,
        workloads: &[Workload],
        seed: u64,
        cluster: &mut Cluster,
        client: &Client,
        injector: &mut FaultInjector,
    ) -> Result<Self, Error> {
        let mut random = SmallRng::seed_from_u64(seed);
        let name = |kind: &str| format!("round_{number}_{kind}");
        let (decided, steady) = (name("decided"), name("steady"));
        let (planned, jobs, guarded) = (name("planned"), name("jobs"), name("guarded"));
        let bucket_ms = [1, 10, 1_000, 60_000][random.random_range(0..4)];
        let boundaries = [(&decided, bucket_ms), (&steady, 0), (&planned, 1), (&jobs, 1), (&guarded, 1)];
        for (name, time_bucket_ms) in boundaries {
            let name = name.clone();
            client
                .create_boundary(v1::BoundaryDefinition { name, time_bucket_ms, ..Default::default() })
                .await?;
        }
        // They may have to wait until the lease of a node runs out that was there before; saves must not.
        wait_active(client, &name(""), boundaries.len() as u64).await?;
        let holds_events = number % 2 == 1;
        for index in crate::workloads::indexes(holds_events).into_iter().filter(|_| random.random_bool(0.7)) {
            client.create_index(&decided, index).await?;
        }
        let processes = Processes::new(cluster);
        let until = Instant::now() + injector.round_length();
        let history = Arc::new(Mutex::new(History::default()));
        let clients = start(
            workloads,
            &mut random,
            &processes,
            [&decided, &planned, &jobs, &guarded],
            number,
            &history,
            until,
        );
        let load = Load::start(client, &steady, WRITERS, processes.start());
        let watch = Watch::start(cluster, processes.start());
        let faults = injector.run(cluster, &processes, &load, &watch, until).await?;
        let observed = Observed {
            during: Duration::ZERO..processes.now(),
            acknowledged: load
                .appends()
                .iter()
                .filter(|one| one.is_acknowledged())
                .map(|one| one.ended)
                .collect(),
            troubles: faults.iter().filter_map(Fault::trouble).collect(),
            transfers: std::mem::take(&mut injector.transfers),
            polls: watch.polls(),
            unsound: injector.unsound_parts(),
        };
        drop(watch);
        let violations = liveness::violations(&observed, injector.plan.tolerance);
        let mut problems = Vec::from_iter(violations.iter().map(ToString::to_string));
        problems.extend(clients.end().await);
        problems.append(&mut injector.problems);
        let closed = load.pause().await;
        let length = processes.now();
        let mut refused = load.refused_for_good();
        let lacked_room = |fault: &Fault| {
            fault.nemesis == Nemesis::AllDisksFull || fault.nemesis == Nemesis::DiskFull && !fault.is_alone
        };
        if faults.iter().any(lacked_room) {
            refused.retain(|error| !error.is_out_of_space());
        }
        problems.extend(refused.iter().map(|error| format!("a save was refused for good: {error}")));
        let mut steadily = History { appends: load.appends(), ..History::default() };
        drop((load, closed));
        let nodes: Vec<(u64, String)> =
            cluster.ids().into_iter().map(|id| (id, cluster.client_address(id))).collect();
        problems.extend(verify(client, &nodes, &steady, &mut steadily).await?);
        let mut history = std::mem::take(&mut *history.lock());
        match catalog(&processes, 1).await {
            Ok(catalog) => history.catalog = catalog,
            Err(why) => problems.push(why),
        }
        problems.extend(verify(client, &nodes, &decided, &mut history).await?);
        let Observed { transfers, polls, .. } = observed;
        Ok(Self { faults, history, steady: steadily.appends, transfers, polls, problems, length })
    }

    /// The round in one line.
    pub(super) fn shown(&self) -> String {
        let acknowledged =
            |appends: &[Append]| appends.iter().filter(|append| append.is_acknowledged()).count();
        let ordered = self.history.consumed.iter().filter(|group| group.ordered_by.is_some());
        let steps = ordered.flat_map(|group| &group.steps);
        format!(
            "{} faults, {} saves of workloads and {} of applications acknowledged, {} reads, \
             {} ordered deliveries, {} problems",
            self.faults.len(),
            acknowledged(&self.history.appends),
            acknowledged(&self.steady),
            self.history.reads.len(),
            steps.filter(|step| matches!(step, Handled::Delivered(_))).count(),
            self.problems.len()
        )
    }

    /// The times between two acknowledged saves of applications while something was broken. Nothing: none came after it.
    pub(super) fn silences(&self, fault: &Fault) -> Option<Vec<Range<Duration>>> {
        load::silences(&self.steady, fault.began..fault.ended)
    }
}

/// Clients at work.
#[derive(Default)]
struct Clients {
    tasks: JoinSet<String>,
    names: BTreeSet<String>,
}

impl Clients {
    fn add(&mut self, name: String, work: impl Future<Output = ()> + Send + 'static) {
        self.names.insert(name.clone());
        self.tasks.spawn(async {
            work.await;
            name
        });
    }

    /// Waits until all have come to an end, and gives what was wrong with that.
    async fn end(mut self) -> Vec<String> {
        let (mut problems, give_up) = (Vec::new(), Instant::now() + ENDS_WITHIN);
        loop {
            match timeout_at(give_up, self.tasks.join_next()).await {
                Ok(None) => return problems,
                Ok(Some(Ok(name))) => drop(self.names.remove(&name)),
                Ok(Some(Err(error))) => problems.push(format!("a client ended early: {error}")),
                Err(_elapsed) => {
                    let late =
                        |name: &String| format!("{name} did not end within {} s", ENDS_WITHIN.as_secs());
                    problems.extend(self.names.iter().map(late));
                    return problems;
                }
            }
        }
    }
}

fn start(
    workloads: &[Workload],
    random: &mut SmallRng,
    processes: &Processes,
    [decided, planned, jobs, guarded]: [&String; 4],
    round: usize,
    history: &Arc<Mutex<History>>,
    until: Instant,
) -> Clients {
    let mut clients = Clients::default();
    let shared = || (processes.clone(), Arc::clone(history));
    // Subscribers need events to be told of.
    if workloads.iter().any(|workload| matches!(workload, Workload::Decisions | Workload::Subscriptions)) {
        let pause_max = Duration::from_millis([60, 200, 600][random.random_range(0..3)]);
        for id in 1..=random.random_range(2..=6) {
            let (processes, history) = shared();
            let client = decisions::Client::new(id, random.random(), processes, decided, history);
            clients.add(format!("client {id}"), client.run(until, pause_max));
        }
    }
    for workload in workloads {
        match workload {
            Workload::Decisions => {}
            Workload::Ledger => {
                for id in 101..=104 {
                    let (processes, history) = shared();
                    let ledger_client = LedgerClient::new(id, random.random(), processes, decided, history);
                    clients.add(format!("teller {id}"), ledger_client.run(until, TRANSFER_PAUSE_MAX));
                }
            }
            Workload::Registration => {
                for id in 201..=206 {
                    let (processes, history) = shared();
                    let registration_client =
                        RegistrationClient::new(id, random.random(), processes, decided, history);
                    clients.add(format!("registrant {id}"), registration_client.run(until));
                }
            }
            Workload::Churn => {
                for number in 1..=2 {
                    let (processes, history) = shared();
                    let name = format!("churn_{round}_{number}");
                    let churn = Churn::new(name.clone(), random.random(), processes, history);
                    clients.add(name, churn.run(until));
                }
                let ((processes, history), name) = (shared(), format!("people_{round}"));
                clients.add(
                    name.clone(),
                    ErasureClient::new(random.random(), processes, name, until).run(history),
                );
                let ((nodes, history), boundary) = (shared(), format!("typed_{round}"));
                clients.add(boundary.clone(), SchemaClient { nodes, boundary, history, until }.run());
                let ((processes, history), name) = (shared(), format!("limited_{round}"));
                clients.add(
                    name.clone(),
                    RetentionClient::new(random.random(), processes, name).run(history, until),
                );
            }
            Workload::Subscriptions => {
                for (number, name) in (1..).zip([None, None, Some("named"), Some("named")]) {
                    let (processes, history) = shared();
                    let name = name.map(str::to_owned);
                    let subscriber = Subscriber::new(name, random.random(), processes, decided, history);
                    clients.add(format!("subscriber {number}"), subscriber.run(until));
                }
            }
            Workload::Schedules => {
                let (processes, history) = shared();
                let scheduler = Scheduler::new(random.random(), processes, planned, history);
                clients.add("the client with schedules".to_owned(), scheduler.run(until));
            }
            Workload::Revocations => {
                let ((processes, history), token) = (shared(), admin_token().unwrap_or_default().to_owned());
                let revocations = Revocations::new(random.random(), processes, guarded, token);
                clients.add("the client that revokes".to_owned(), revocations.run(history, until));
            }
            Workload::Groups => {
                let (processes, history) = shared();
                let groups = Groups::new(random.random(), processes, jobs, history);
                clients.add("the client with consumer groups".to_owned(), groups.run(until));
            }
        }
    }
    clients
}
