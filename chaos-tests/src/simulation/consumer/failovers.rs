//! Scenarios in which a consumer of an ordered group keeps its events while its leader or its node goes away. Unlike those of the
//! workloads, it goes on handling them after its stream has ended, as a real handler does.

use std::{collections::BTreeMap, time::Duration};

use tidemark_proto::v1::{self, consume_request, consume_response::Item, settle_request::Verdict};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::{
    invariants::Violation,
    simulation::{
        cluster::{Cluster, NODES},
        lost_leader::begin,
        node::{Crash, Running},
        run::{BOUNDARY, Failure, in_simulated_time},
    },
    workloads::{ATTEMPT, Connection, Nodes},
};

const GROUP: &str = "ordered";
const ACK_TIMEOUT: Duration = Duration::from_secs(20);
const SECOND: Duration = Duration::from_secs(1);

/// What happens while the consumer has an event of the value `held`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setback {
    /// The leader is killed.
    Kill,
    /// The same, and the events were scheduled.
    KillAfterDelay,
    /// The timeout is lowered, and then the leader is killed.
    LowerTimeout,
    /// The leader is cut off, and the consumer asks it for more time.
    CutOff,
    /// The same by a firewall that rejects, so it is replaced at once.
    Firewall,
    /// The leader is replaced without notice, and follows its successor.
    Deposal,
    /// The event expires, and then two leaders are killed.
    Expiry,
    /// The leader is killed, the event expires under the next one, and that is killed, too.
    LateExpiry,
    /// The group skips the event, and then two leaders are killed.
    Skip,
    /// Leadership is handed over twice.
    Handovers,
    /// The leader is killed, and its successor hands over.
    KillAndHandover,
    /// The leader prepares a handover, and is killed later.
    SlowHandover,
    /// The leader gives a handover up, and is killed later.
    AbandonedHandover,
    /// The follower that forwards the consumer is drained.
    Drain,
    /// That follower is killed.
    FollowerKill,
    /// That follower is cut off for some seconds.
    FollowerCutOff,
    /// That follower freezes, and the consumer gives it up meanwhile.
    FollowerFreeze,
}

/// Returns the values that another consumer gets within a second after the setback. The value `backlog` has an event from before it,
/// and `new` one from after it.
///
/// # Errors
///
/// [`Failure::Violated`] if a value is with both consumers at once.
pub fn values_at_once(seed: u64, setback: Setback) -> Result<Vec<String>, Failure> {
    in_simulated_time(seed, simulate(seed, setback))
}

async fn simulate(seed: u64, setback: Setback) -> Result<Vec<String>, Failure> {
    let (cluster, first) = begin(seed).await?;
    // The members agree on the feature level.
    sleep(3 * SECOND).await;
    let (raft, follower) = (running(&cluster, first).raft, first % NODES + 1);
    let is_forwarded = matches!(
        setback,
        Setback::Drain | Setback::FollowerKill | Setback::FollowerCutOff | Setback::FollowerFreeze
    );
    let connection = connect(&cluster, if is_forwarded { follower } else { first }, 1).await;
    let credit = connection.requests.clone();
    let ask_for_more =
        || _ = credit.send(v1::ConsumeRequest { item: Some(consume_request::Item::Credit(9)) });
    let leaves_at = Instant::now() + ACK_TIMEOUT / 2;
    let keeper = tokio::spawn(keep(connection, leaves_at));
    let ttl_ms = match setback {
        Setback::Expiry => Some(500),
        Setback::LateExpiry => Some(7_000),
        _ => None,
    };
    let delivery = (setback == Setback::KillAfterDelay).then_some(v1::event_to_save::Delivery::DelayMs(300));
    save_as(&cluster, "held", v1::EventToSave { ttl_ms, delivery, ..Default::default() }).await;
    save_as(&cluster, "backlog", v1::EventToSave { delivery, ..Default::default() }).await;
    sleep(SECOND + Duration::from_millis(seed % 10 * 200)).await;
    match setback {
        Setback::Kill | Setback::KillAfterDelay => kill(&cluster).await,
        Setback::LowerTimeout => {
            let (boundary, name) = (BOUNDARY.to_owned(), GROUP.to_owned());
            let change =
                v1::ChangeGroupRequest { boundary, name, ack_timeout_ms: 1_000, ..Default::default() };
            running(&cluster, first)
                .api
                .change_group(&change, Instant::now() + ATTEMPT)
                .await
                .expect("changed");
            kill(&cluster).await;
        }
        Setback::CutOff => {
            cluster.network.cut((1..=NODES).flat_map(|other| [(first, other), (other, first)]));
            successor(&cluster, first).await;
        }
        Setback::Firewall => {
            cluster.network.reject(first, 1..=NODES);
            successor(&cluster, first).await;
        }
        Setback::Deposal => {
            raft.transfer_leader(follower).await;
            successor(&cluster, first).await;
            ask_for_more();
        }
        Setback::Expiry | Setback::LateExpiry | Setback::Skip => {
            if setback == Setback::Skip {
                let skip = v1::SkipBacklogRequest {
                    boundary: BOUNDARY.to_owned(),
                    name: GROUP.to_owned(),
                    until_position: None,
                    confirm: true,
                };
                running(&cluster, first)
                    .api
                    .skip_backlog(&skip, Instant::now() + ATTEMPT)
                    .await
                    .expect("skipped");
            }
            kill(&cluster).await;
            save(&cluster, "other").await;
            // This leader could move the floor past the event.
            let _idle = connect(&cluster, leader(&cluster), 0).await;
            sleep(7 * SECOND).await;
            kill(&cluster).await;
        }
        Setback::Handovers => {
            hand_over(&cluster).await;
            hand_over(&cluster).await;
        }
        Setback::KillAndHandover => {
            kill(&cluster).await;
            let _idle = connect(&cluster, leader(&cluster), 0).await;
            hand_over(&cluster).await;
        }
        Setback::SlowHandover | Setback::AbandonedHandover => {
            let _handover =
                raft.drain().prepare_handover().await.filter(|_| setback == Setback::SlowHandover);
            ask_for_more();
            sleep(SECOND).await;
            kill(&cluster).await;
        }
        Setback::FollowerKill => {
            cluster.nodes[&follower].crash(Crash::Kill);
            sleep(SECOND).await;
        }
        Setback::FollowerCutOff => {
            cluster.network.cut((1..=NODES).flat_map(|other| [(follower, other), (other, follower)]));
            sleep(5 * SECOND).await;
            cluster.network.heal();
        }
        Setback::FollowerFreeze => {
            let executor = running(&cluster, follower).executor;
            tokio::time::sleep_until(leaves_at - SECOND).await;
            executor.pause();
            sleep(2 * SECOND).await;
            executor.resume();
        }
        Setback::Drain => {
            running(&cluster, follower).raft.drain().set(true);
            sleep(SECOND / 10).await;
            ask_for_more();
        }
    }
    save(&cluster, "held").await;
    save(&cluster, "new").await;
    let began = Instant::now();
    let arrivals = work(connect(&cluster, leader(&cluster), 9).await).await;
    let kept = keeper.await.expect("the consumer does not panic");
    assert!(kept.contains_key("held") && arrivals.contains_key("held"), "{kept:?} {arrivals:?}");
    if let Some((value, at)) =
        arrivals.iter().find(|(value, at)| kept.get(*value).is_some_and(|until| until > *at))
    {
        let evidence =
            format!("{value} came {:?} before the time of another consumer was up", kept[value] - *at);
        return Err(Failure::Violated(vec![Violation { invariant: "one_consumer_per_key", evidence }]));
    }
    Ok(arrivals.into_iter().filter(|(_, at)| *at < began + SECOND).map(|(value, _)| value).collect())
}

/// Settles nothing, and extends for some seconds. Returns until when it may handle each value.
async fn keep(mut connection: Connection, leaves_at: Instant) -> BTreeMap<String, Instant> {
    // Messages take time, and leaders count in milliseconds.
    let lasts = ACK_TIMEOUT - SECOND / 10;
    let (mut kept, mut deliveries, mut extensions) =
        (BTreeMap::new(), Vec::new(), Vec::<(String, Instant)>::new());
    while Instant::now() < leaves_at {
        match timeout(SECOND / 4, connection.responses.recv()).await {
            Ok(Some(Ok(response))) => match response.item {
                Some(Item::Deliveries(batch)) => {
                    kept.extend(
                        batch.deliveries.iter().map(|delivery| (value(delivery), Instant::now() + lasts)),
                    );
                    deliveries.extend(batch.deliveries);
                }
                Some(Item::Settled(settled)) if settled.results().eq([v1::SettleResult::Done]) => {
                    kept.extend([extensions[settled.request_id as usize].clone()]);
                }
                _ => {}
            },
            Ok(_) => break,
            Err(_) => {
                for delivery in &deliveries {
                    say(&connection, extensions.len() as u64, delivery, Verdict::Extend(v1::Extend {}));
                    extensions.push((value(delivery), Instant::now() + lasts));
                }
            }
        }
    }
    kept
}

/// Acknowledges everything. Returns when each value came first.
async fn work(mut connection: Connection) -> BTreeMap<String, Instant> {
    let (mut arrivals, until) = (BTreeMap::new(), Instant::now() + ACK_TIMEOUT + 5 * SECOND);
    while let Ok(Some(Ok(response))) = timeout_at(until, connection.responses.recv()).await {
        let Some(Item::Deliveries(batch)) = response.item else { continue };
        for delivery in &batch.deliveries {
            arrivals.entry(value(delivery)).or_insert_with(Instant::now);
            say(&connection, 0, delivery, Verdict::Ack(v1::Ack {}));
        }
    }
    arrivals
}

fn value(delivery: &v1::Delivery) -> String {
    delivery.event.as_ref().expect("a delivery has its event").event_type.clone()
}

fn say(connection: &Connection, request_id: u64, delivery: &v1::Delivery, verdict: Verdict) {
    let deliveries =
        vec![v1::DeliveryTag { delivery_tag: delivery.delivery_tag.clone(), attempt: delivery.attempt }];
    connection.say(consume_request::Item::Settle(v1::SettleRequest {
        request_id,
        deliveries,
        verdict: Some(verdict),
    }));
}

async fn connect(cluster: &Cluster, node: u64, credit: u32) -> Connection {
    let create = v1::GroupDefinition {
        name: GROUP.to_owned(),
        ordered_by: "value".to_owned(),
        ack_timeout_ms: ACK_TIMEOUT.as_millis() as u64,
        ..Default::default()
    };
    let open = v1::ConsumeOpen {
        boundary: BOUNDARY.to_owned(),
        group: GROUP.to_owned(),
        credit,
        create: Some(create),
        ..Default::default()
    };
    let mut connection = super::open(cluster, node, open).expect("the node is up");
    connection.responses.recv().await.expect("it answers").expect("it serves the consumer");
    connection
}

async fn save(cluster: &Cluster, value: &str) {
    save_as(cluster, value, v1::EventToSave::default()).await;
}

async fn save_as(cluster: &Cluster, value: &str, timing: v1::EventToSave) {
    let event = v1::EventToSave {
        event_id: format!("{value}-{}", cluster.now().as_millis()),
        event_type: value.to_owned(),
        data: format!(r#"{{"value":"{value}"}}"#).into(),
        ..timing
    };
    let request =
        v1::SaveEventsRequest { boundary: BOUNDARY.to_owned(), events: vec![event], ..Default::default() };
    cluster.ask(leader(cluster), request, Instant::now() + ATTEMPT).await.expect("answered").expect("saved");
}

fn running(cluster: &Cluster, node: u64) -> Running {
    cluster.nodes[&node].running().expect("the node is up")
}

fn leader(cluster: &Cluster) -> u64 {
    cluster.leader().expect("a node leads")
}

async fn successor(cluster: &Cluster, of: u64) {
    while cluster.leader().is_none_or(|leader| leader == of) {
        sleep(SECOND / 100).await;
    }
}

async fn kill(cluster: &Cluster) {
    let killed = leader(cluster);
    cluster.nodes[&killed].crash(Crash::Kill);
    successor(cluster, killed).await;
    cluster.start_all();
}

async fn hand_over(cluster: &Cluster) {
    sleep(2 * SECOND).await;
    let from = leader(cluster);
    running(cluster, from)
        .raft
        .hand_over(from % NODES + 1, Instant::now() + 5 * SECOND)
        .await
        .expect("handed over");
    successor(cluster, from).await;
}
