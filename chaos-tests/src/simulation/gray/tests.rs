//! Each gray fault by itself, when a leader may abstain, and what a silent leader costs.

use tidemark_state_machine::{LeaseName, lease};

use super::*;
use crate::simulation::{
    lost_leader::{begin, begin_with, save},
    network::Quality,
    run::in_simulated_time,
    slow_disks::node,
};

const SECOND: Duration = Duration::from_secs(1);

fn play(gray: Gray, nodes: u64, seed: u64) -> Result<(), Failure> {
    in_simulated_time(seed, async { episode(&begin_with(nodes, seed).await?.0, gray, seed).await })
}

/// Plays `scenario` on clusters whose clocks agree, so that no leader hands over because of its own.
fn each_seed(scenario: impl AsyncFn(&Cluster, u64)) {
    crate::simulation::slow_disks::each_seed(async |cluster, _| {
        cluster.nodes.values().for_each(|node| node.clock().set(0));
        run::create_boundary(cluster, BOUNDARY, 1).await.unwrap();
        sleep(5 * SECOND).await;
        scenario(cluster, cluster.leader().unwrap()).await;
    });
}

fn others(cluster: &Cluster, node: u64) -> Vec<u64> {
    cluster.nodes.keys().copied().filter(|other| *other != node).collect()
}

fn abstainers(cluster: &Cluster) -> Vec<u64> {
    let running = cluster.running().into_iter();
    running.filter(|(_, running)| running.raft.since_abstention().is_some()).map(|(id, _)| id).collect()
}

async fn append_large(cluster: &Cluster, node: u64, bytes: usize, timeout: Duration) -> bool {
    append(cluster, node, "large", format!(r#"{{"text":"{}"}}"#, "x".repeat(bytes)), timeout).await
}

#[test]
fn a_cluster_makes_progress_through_each_gray_fault_or_says_why_not() {
    for (seed, gray) in (0..).zip(Gray::ALL) {
        for nodes in [3, 5] {
            play(gray, nodes, seed).unwrap_or_else(|failure| panic!("{gray:?}, {nodes} nodes: {failure}"));
        }
    }
}

#[test]
#[cfg(feature = "seeded-faults")]
fn each_rule_catches_its_seeded_fault() {
    use tidemark_state_machine::seeded_faults::SeededFault;

    for (fault, gray, rule) in [
        (SeededFault::DeadlineEndsMovingTransfer, Gray::SlowLeader, "progress"),
        (SeededFault::DeadlineEndsMovingTransfer, Gray::SlowCatchUp, "progress"),
        (SeededFault::StatusIgnoresWaiting, Gray::QuorumInBlackHole, "truth"),
        (SeededFault::StatusIgnoresWaiting, Gray::FollowerInBlackHole, "truth"),
    ] {
        let _planted = fault.plant();
        let Err(Failure::Violated(violations)) = play(gray, 3, 0) else {
            panic!("{fault:?} passes {gray:?}")
        };
        assert!(violations.iter().any(|violation| violation.invariant == rule), "{violations:?}");
    }
}

#[test]
fn a_leader_does_not_abstain_while_its_bytes_move() {
    each_seed(async |cluster, leader| {
        cluster.network.narrow(leader, others(cluster, leader), Narrow::Slow(2_000));
        assert!(append_large(cluster, leader, 80_000, 60 * SECOND).await);
        assert_eq!((abstainers(cluster), cluster.leader()), (vec![], Some(leader)));
    });
}

/// Each repeat once became another entry of the full size, which took longer than its client waited before the next.
#[test]
fn a_large_append_that_is_repeated_crosses_a_slow_link_once() {
    each_seed(async |cluster, leader| {
        cluster.network.narrow(leader, others(cluster, leader), Narrow::Slow(20_000));
        let data = format!(r#"{{"text":"{}"}}"#, "x".repeat(300_000)).into();
        let request = v1::SaveEventsRequest {
            boundary: BOUNDARY.to_owned(),
            idempotency_key: "large".to_owned(),
            events: vec![v1::EventToSave { event_type: "Stored".to_owned(), data, ..Default::default() }],
            ..Default::default()
        };
        let api = node(cluster, leader).api;
        api.save_events(request.clone(), Instant::now() + 10 * SECOND).await.expect_err("it needs 15 s");
        let repeated = api.save_events(request, Instant::now() + 10 * SECOND).await.expect("5 s are left");
        assert!(repeated.already_applied);
    });
}

/// The problems and warnings that are about forwarding.
async fn said_of_forwarding(cluster: &Cluster, at: u64) -> Vec<String> {
    let problems = tidemark_proto::text::health::problems(&node(cluster, at).api.cluster_info().await, 0);
    problems.into_iter().map(|problem| problem.what).filter(|what| what.contains("forward")).collect()
}

/// A retry once went the same way as the attempt before it, while status said that all was well.
#[test]
fn a_follower_that_cannot_forward_says_so_and_refers_to_the_leader() {
    each_seed(async |cluster, leader| {
        let follower = others(cluster, leader)[0];
        cluster.network.narrow(follower, [leader], Narrow::BlackHole);
        // The leader's count of bytes once hid a standstill right after other requests.
        for _ in 0..20 {
            assert!(append_large(cluster, follower, 500, SECOND).await);
        }
        let began = Instant::now();
        assert!(!append_large(cluster, follower, TWO_PACKETS_BYTES, 30 * SECOND).await);
        assert!(began.elapsed() < 7 * SECOND, "the caller waited for {:?}", began.elapsed());

        let refusal = save(cluster, follower, "retry").await.unwrap().0.unwrap_err();
        let tidemark_proto::ApiError::NotLeader { leader: Some(hint) } = refusal else { panic!("{refusal}") };
        assert_eq!(hint.node_id, leader);
        let said = said_of_forwarding(cluster, leader).await;
        assert!(said.concat().starts_with(&format!("node {follower} cannot forward")), "{said:?}");

        let readiness = node(cluster, follower).api.node_state(Default::default()).await.unwrap();
        assert_eq!(readiness.state(), v1::NodeState::NoLeader);

        let log_bytes = || node(cluster, leader).raft.log().stats().written_bytes;
        let before = log_bytes();
        cluster.network.heal();
        sleep(2 * SECOND).await;
        assert!(log_bytes() < before + TWO_PACKETS_BYTES as u64, "the abandoned append was carried out");
        assert!(append_large(cluster, follower, TWO_PACKETS_BYTES, SECOND).await);
    });
}

#[test]
fn a_follower_goes_on_forwarding_while_its_bytes_move_or_the_leader_waits() {
    each_seed(async |cluster, leader| {
        // The request takes ten seconds to the leader, and its entry as long to a majority.
        cluster.network.narrow(leader, others(cluster, leader), Narrow::Slow(4_000));
        assert!(append_large(cluster, others(cluster, leader)[0], 40_000, 60 * SECOND).await);
        assert_eq!(said_of_forwarding(cluster, leader).await, [""; 0]);
    });
}

#[test]
fn a_leader_does_not_abstain_if_the_others_could_elect_none() {
    each_seed(async |cluster, leader| {
        cluster.nodes[&others(cluster, leader)[0]].crash(Crash::Kill);
        cluster.network.narrow(leader, others(cluster, leader), Narrow::BlackHole);
        assert!(!append_large(cluster, leader, TWO_PACKETS_BYTES, 30 * SECOND).await);
        assert_eq!(abstainers(cluster), [0; 0]);
    });
}

#[test]
fn a_leader_does_not_abstain_for_the_disks_of_its_followers() {
    each_seed(async |cluster, leader| {
        for follower in others(cluster, leader) {
            node(cluster, follower).executor.slow_disk(25 * SECOND, 25 * SECOND);
        }
        sleep(24 * SECOND).await;
        assert_eq!(abstainers(cluster), [0; 0]);
    });
}

#[test]
fn leaders_that_all_fare_alike_abstain_ever_more_rarely() {
    in_simulated_time(0, async {
        let (cluster, leader) = begin(0).await?;
        run::create_boundary(&cluster, BOUNDARY, 1).await?;
        let first_term = node(&cluster, leader).raft.status().term;
        (1..=3).for_each(|id| cluster.network.narrow(id, others(&cluster, id), Narrow::BlackHole));
        let data = format!(r#"{{"text":"{}"}}"#, "x".repeat(TWO_PACKETS_BYTES));
        let until = Instant::now() + 240 * SECOND;
        while Instant::now() < until {
            append(&cluster, cluster.leader().unwrap_or(leader), "large", data.clone(), SECOND).await;
            sleep(SECOND).await;
        }
        // Without pauses there would be twenty. Each member may abstain at once, a minute later, and after two more.
        let terms = node(&cluster, leader).raft.status().term - first_term;
        assert!((3..=9).contains(&terms), "{terms} terms");
        Ok(())
    })
    .unwrap();
}

#[test]
fn a_new_leader_knows_how_long_a_member_has_lagged() {
    each_seed(async |cluster, leader| {
        let [lagging, successor] = others(cluster, leader)[..] else { panic!("there are three nodes") };
        cluster.network.narrow(lagging, [leader, successor], Narrow::BlackHole);
        assert!(append_large(cluster, leader, TWO_PACKETS_BYTES, SECOND).await);
        sleep(15 * SECOND).await;
        node(cluster, leader).raft.hand_over(successor, Instant::now() + SECOND).await.unwrap();
        sleep(SECOND * 3 / 2).await;
        let info = node(cluster, successor).api.cluster_info().await;
        let problems = tidemark_proto::text::health::problems(&info, 0);
        let expected = format!("node {lagging} has not acknowledged the entries of the last");
        assert!(problems.iter().any(|problem| problem.what.starts_with(&expected)), "{problems:?}");
    });
}

/// A frozen leader once cost 1.9 s, and its fenced duties 4.8 s.
#[test]
fn a_silent_leader_and_its_fenced_duties_are_replaced_quickly() {
    each_seed(async |cluster, _| {
        let name = LeaseName::duty("boundary-provisioning");
        let holder = |at| {
            lease::lease(&*node(cluster, at).raft.database(), &name)
                .unwrap()
                .0
                .map(|lease| lease.holder.node_id)
        };
        let silent = holder(1).unwrap();
        if cluster.leader() != Some(silent) {
            let leader = node(cluster, cluster.leader().unwrap());
            leader.raft.hand_over(silent, Instant::now() + 5 * SECOND).await.unwrap();
        }
        sleep(15 * SECOND).await;

        let rest = others(cluster, silent);
        cluster.network.cut(rest.iter().flat_map(|other| [(silent, *other), (*other, silent)]));
        let began = Instant::now();
        while cluster.leader() == Some(silent) {
            sleep(SECOND / 200).await;
        }
        assert!(save(cluster, cluster.leader().unwrap(), "after").await.unwrap().0.is_ok());
        assert!(began.elapsed() < SECOND * 6 / 10, "appends after {:?}", began.elapsed());
        while holder(rest[0]).is_none_or(|now| now == silent) {
            sleep(SECOND / 20).await;
        }
        assert!(began.elapsed() < SECOND * 5 / 2, "the duty after {:?}", began.elapsed());
    });
}

#[test]
fn distant_members_whose_messages_are_often_late_elect_no_other_leader() {
    each_seed(async |cluster, leader| {
        let term = node(cluster, leader).raft.status().term;
        let way = Duration::from_millis(75);
        let distant = Quality { delay_min: way, delay_max: way, ..Quality::GOOD };
        cluster.network.set_quality(distant);
        sleep(15 * SECOND).await;
        cluster.network.set_quality(Quality { slow: 0.05, slow_max: SECOND * 3 / 2, ..distant });
        sleep(120 * SECOND).await;
        assert_eq!(node(cluster, leader).raft.status().term, term);
    });
}

/// Each node once waited longer for a silent member than a client waits for the node, so no client could connect.
#[test]
fn distant_members_describe_the_cluster_in_time_although_one_is_silent() {
    each_seed(async |cluster, leader| {
        let way = Duration::from_millis(75);
        cluster.network.set_quality(Quality { delay_min: way, delay_max: way, ..Quality::GOOD });
        sleep(15 * SECOND).await;
        let [silent, follower] = others(cluster, leader)[..] else { panic!("there are three nodes") };
        node(cluster, silent).executor.pause();
        for asked in [leader, follower] {
            let began = Instant::now();
            let info = node(cluster, asked).api.cluster_info_by(began + SECOND * 8 / 10).await;
            assert!(began.elapsed() < SECOND * 7 / 10, "node {asked} took {:?}", began.elapsed());
            assert_eq!(info.members.iter().filter(|member| member.reachable).count(), 2);
        }
        node(cluster, silent).executor.resume();
    });
}

/// Clocks were once not compared beyond 100 ms, so such a leader expired events and fired schedules a day early.
#[test]
fn a_distant_member_whose_clock_is_a_day_ahead_stamps_the_right_time() {
    each_seed(async |cluster, leader| {
        let way = Duration::from_millis(60);
        cluster.network.set_quality(Quality { delay_min: way, delay_max: way, ..Quality::GOOD });
        let wrong = others(cluster, leader)[0];
        cluster.nodes[&wrong].clock().jump(86_400_000);
        sleep(6 * SECOND).await;
        node(cluster, leader).raft.hand_over(wrong, Instant::now() + 5 * SECOND).await.unwrap();
        assert!(save(cluster, wrong, "later").await.unwrap().0.is_ok());
        let stamped_ms = node(cluster, wrong).raft.progress().borrow().clock_ms;
        let ahead_ms = stamped_ms.cast_signed() - cluster.nodes[&wrong].clock().true_ms();
        assert!(ahead_ms.abs() < 5_000, "{ahead_ms} ms ahead");
    });
}

/// Lets an attempt to make a boundary strict lose its leader at each of its steps, and repeats it elsewhere. Returns how often the boundary
/// then took an event without a schema.
fn strict_modes_undone() -> usize {
    let undone = in_simulated_time(0, async {
        let (cluster, _) = begin(0).await?;
        cluster.nodes.values().for_each(|node| node.clock().set(0));
        let way = Duration::from_millis(4);
        cluster.network.set_quality(Quality { delay_min: way, delay_max: way, ..Quality::GOOD });
        sleep(5 * SECOND).await;
        let leader = cluster.leader().unwrap();
        let follower = others(&cluster, leader)[0];
        let mut undone = 0;
        for step in 0..16 {
            let boundary = format!("typed_{step}");
            run::create_boundary(&cluster, &boundary, 1).await?;
            run::converge(&cluster).await?;
            let make_strict = async |at| {
                let mode = Some(v1::SchemaMode::Strict.into());
                let request =
                    v1::SetSchemaModeRequest { boundary: boundary.clone(), mode, ..Default::default() };
                let deadline = Instant::now() + SECOND / 2;
                cluster
                    .call(at, deadline + 9 * SECOND, move |api| async move {
                        api.set_schema_mode(request, deadline).await
                    })
                    .await
            };
            let repeating = async {
                sleep(way * step).await;
                cluster.network.cut([(follower, leader)]);
                sleep(SECOND).await;
                assert!(make_strict(leader).await.unwrap().unwrap().complete);
                cluster.network.heal();
            };
            let _first_attempt = tokio::join!(make_strict(follower), repeating);
            sleep(SECOND).await;

            let event =
                v1::EventToSave { event_type: "Unknown".to_owned(), data: "{}".into(), ..Default::default() };
            let request = v1::SaveEventsRequest { boundary, events: vec![event], ..Default::default() };
            let saved = node(&cluster, leader).api.save_events(request, Instant::now() + SECOND).await;
            undone += usize::from(saved.is_ok());
        }
        Ok(undone)
    });
    undone.unwrap()
}

/// An attempt that had given up in an outage once restored the previous mode after its repeat had reported success.
#[test]
fn an_attempt_that_gave_up_does_not_undo_the_strict_mode_of_its_repeat() {
    assert_eq!(strict_modes_undone(), 0);
    #[cfg(feature = "seeded-faults")]
    {
        let _planted = tidemark_state_machine::seeded_faults::SeededFault::StrictIsNotFenced.plant();
        assert!(strict_modes_undone() > 0);
    }
}
