//! The node that serves a subscription, and the leader, are killed under load: nothing is missed, nothing comes twice.

use std::time::Duration;

use futures::TryStreamExt;
use tidemark_client::{Client, Received, v1};
use tidemark_local_cluster::Cluster;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use super::{Args, BOUNDARY, Error, everything};
use crate::processes::{
    servers::{PATIENCE, client_of, client_of_all, say},
    writers::load::Load,
};

/// Writers of the load.
const WRITERS: u64 = 8;

/// Load before each kill, and after the return of the node.
const QUIET: Duration = Duration::from_millis(700);

/// How long a killed node stays down.
const ABSENCE: Duration = Duration::from_millis(1_500);

/// Who is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Victim {
    Serving,
    Leader,
}

/// What a subscriber has so far.
#[derive(Clone, Debug, Default)]
struct Seen {
    node_id: Option<u64>,
    events: Vec<(v1::Position, String)>,
    /// Longest time between two events.
    silence: Duration,
}

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let (mut cluster, _scratch) = args.servers.start(3, &[], &[BOUNDARY]).await?;
    let writer = client_of_all(&cluster).await?;
    let load = Load::start(&writer, BOUNDARY, WRITERS, Instant::now());
    // One goes where the leader is, the other stays where it is as long as that works.
    let followers: Vec<String> = [2, 3, 1].map(|id| cluster.client_address(id)).to_vec();
    let clients = [writer.clone(), client_of(followers).await?];
    let subscribers: Vec<_> = clients.into_iter().map(Subscriber::start).collect();
    let mut silences = Vec::new();
    for victim in [Victim::Serving, Victim::Leader] {
        for _ in 0..args.kills {
            sleep(QUIET).await;
            let node = match victim {
                // Of the subscriber that does not follow the leader.
                Victim::Serving => subscribers[1].seen.borrow().node_id,
                Victim::Leader => Some(cluster.wait_leader(PATIENCE).await?),
            };
            silences.push((victim, kill(&mut cluster, node.unwrap_or(2), &subscribers).await?));
        }
    }
    let _paused = load.pause().await;
    let expected = all_events(&writer).await?;
    let mut misses = Vec::new();
    for (number, subscriber) in subscribers.into_iter().enumerate() {
        let seen = subscriber.finish(expected.len()).await;
        let problem = compare(&expected, &seen.events);
        misses.extend(problem.map(|problem| format!("subscriber {number}: {problem}")));
    }
    for victim in [Victim::Serving, Victim::Leader] {
        let mut of: Vec<Duration> =
            silences.iter().filter(|(who, _)| *who == victim).map(|(_, silence)| *silence).collect();
        of.sort_unstable();
        say(&format!(
            "{} kills of the {victim:?} node: no event for {:.2} s (median), {:.2} s (longest); {} events, {} refused writers",
            of.len(),
            of[of.len() / 2].as_secs_f64(),
            of[of.len() - 1].as_secs_f64(),
            expected.len(),
            load.refused_for_good().len()
        ));
    }
    cluster.kill_all().await?;
    Ok(misses)
}

/// Kills a node for a while; the longest time without an event that a subscriber had meanwhile.
async fn kill(cluster: &mut Cluster, node: u64, subscribers: &[Subscriber]) -> Result<Duration, Error> {
    for subscriber in subscribers {
        subscriber.seen.send_modify(|seen| seen.silence = Duration::ZERO);
    }
    cluster.kill(node).await?;
    sleep(ABSENCE).await;
    cluster.start(node)?;
    cluster.wait_ready(node, PATIENCE).await?;
    sleep(QUIET).await;
    Ok(subscribers.iter().map(|subscriber| subscriber.seen.borrow().silence).max().unwrap_or_default())
}

async fn all_events(client: &Client) -> Result<Vec<(v1::Position, String)>, Error> {
    let request = v1::GetEventsRequest {
        boundary: BOUNDARY.to_owned(),
        count: 5_000,
        ..v1::GetEventsRequest::default()
    };
    let events: Vec<v1::Event> = client.read_all(request).try_collect().await?;
    Ok(events.into_iter().map(|event| (event.position.unwrap_or_default(), event.event_id)).collect())
}

fn compare(expected: &[(v1::Position, String)], seen: &[(v1::Position, String)]) -> Option<String> {
    let differs = expected.iter().zip(seen).position(|(expected, seen)| expected != seen);
    match differs {
        Some(at) => Some(format!("event {at} is {:?}, not {:?}", seen[at], expected[at])),
        None if expected.len() != seen.len() => {
            Some(format!("it has {} events, and there are {}", seen.len(), expected.len()))
        }
        None => None,
    }
}

/// Takes events until it is told to stop.
struct Subscriber {
    seen: watch::Sender<Seen>,
    taking: tokio::task::JoinHandle<Result<(), tidemark_client::Error>>,
}

impl Subscriber {
    fn start(client: Client) -> Self {
        let seen = watch::Sender::new(Seen::default());
        let sender = seen.clone();
        let taking = tokio::spawn(async move {
            let mut subscription = client.subscribe(everything());
            let mut last = Instant::now();
            loop {
                if let Received::Event(event) = subscription.next().await? {
                    let now = Instant::now();
                    let silence = now - std::mem::replace(&mut last, now);
                    sender.send_modify(|seen| {
                        seen.silence = seen.silence.max(silence);
                        seen.node_id = subscription.node_id();
                        seen.events.push((event.position.unwrap_or_default(), event.event_id));
                    });
                }
            }
        });
        Self { seen, taking }
    }

    /// Waits until it has that many events, and a little for more.
    async fn finish(self, count: usize) -> Seen {
        let mut seen = self.seen.subscribe();
        // One that lacks some is judged by what it has.
        let _ = timeout(PATIENCE / 4, seen.wait_for(|seen| seen.events.len() >= count)).await;
        sleep(QUIET).await;
        self.taking.abort();
        self.seen.borrow().clone()
    }
}
