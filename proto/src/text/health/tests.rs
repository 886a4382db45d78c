//! Each trouble is named once, with its severity and what follows for writes.

use super::*;
use crate::v1::Replication;

const NOW_MS: u64 = 1_000_000_000_000;
const HEALTHY: &str = "all 3 nodes are up to date; node 1 leads in term 7";

/// Every figure is just within its limit.
fn member(node_id: u64) -> MemberInfo {
    MemberInfo {
        node_id,
        peer_address: format!("db{node_id}:7401"),
        store_id: vec![1; 16].into(),
        voter: true,
        reachable: true,
        feature_level: FEATURE_LEVEL_BASELINE,
        first_log_index: 1,
        last_log_index: 5_000,
        committed_index: 5_000,
        applied_index: 5_000 - LAG_ENTRIES,
        lag_entries: LAG_ENTRIES,
        fsync_p50_us: 1_000,
        uptime_ms: 100_000,
        disk_bytes: 100 << 30,
        free_bytes: Some(10 << 30),
        min_free_bytes: 1 << 30,
        clock_offset_ms: Some(-500),
        certificate_expires_at_ms: Some(NOW_MS + CERTIFICATE_NOTICE_MS),
        ..MemberInfo::default()
    }
}

fn three(change: impl FnOnce(&mut GetClusterInfoResponse)) -> GetClusterInfoResponse {
    let mut cluster = GetClusterInfoResponse {
        node_id: 1,
        leader_id: 1,
        term: 7,
        max_clock_offset_ms: 500,
        members: (1..=3).map(member).collect(),
        ..GetClusterInfoResponse::default()
    };
    change(&mut cluster);
    cluster
}

/// The problems, and then the summary.
fn said(change: impl FnOnce(&mut GetClusterInfoResponse)) -> Vec<String> {
    let cluster = three(change);
    let found = problems(&cluster, NOW_MS);
    let lines = found.iter().map(|problem| format!("{:?}: {}", problem.severity, problem.what));
    lines.chain([summary(&cluster, &found)]).collect()
}

#[test]
fn a_healthy_cluster_names_its_leader() {
    assert_eq!(said(|_| ()), [HEALTHY]);
    assert_eq!(
        said(|cluster| cluster.members.truncate(1)),
        ["the only node is up to date and leads in term 7"]
    );
}

#[test]
fn each_trouble_of_a_member_is_named() {
    let check = |change: fn(&mut MemberInfo), expected: &str| {
        let said = said(|cluster| change(&mut cluster.members[1]));
        assert!(said.len() == 2 && said[0].starts_with(expected), "{said:?}");
        assert_eq!(said[1] == HEALTHY, expected.starts_with("Warning"), "{said:?}");
    };
    check(
        |node| (node.reachable, node.problem) = (false, "refused".into()),
        "Problem: node 2 is unreachable (refused)",
    );
    check(|node| node.draining = true, "Problem: node 2 is drained");
    check(
        |node| (node.draining, node.indexed_percent) = (true, Some(41)),
        "Problem: node 2 builds its indexes (41%), and takes no clients yet",
    );
    check(|node| node.disk_problem = "stalled".into(), "Problem: the disk of node 2 is unhealthy: stalled");
    check(|node| node.lag_entries = 1_234, "Problem: node 2 lags by 1,234 entries");
    check(
        |node| (node.lag_entries, node.uptime_ms) = (65, 1),
        "Problem: node 2 lags by 65 entries because it was",
    );
    check(|node| node.abstained_ms_ago = Some(90_000), "Warning: node 2 gave up leadership 1m 30s ago");
    check(|node| node.forwarding_stalled_ms_ago = Some(400), "Problem: node 2 cannot forward requests");
    check(
        |node| node.forwarding_stalled_ms_ago = Some(90_000),
        "Warning: node 2 could not forward requests 1m 30s ago",
    );
    check(
        |node| (node.lag_entries, node.applied_index) = (4_000, 1_000),
        "Problem: node 2 applies slowly: 4,000",
    );
    check(|node| node.role = Role::Candidate.into(), "Problem: node 2 stands for election");
    check(
        |node| node.free_bytes = Some(8 << 30),
        "Warning: the disk of node 2 is filling up: 8.0 GiB are free",
    );
    check(|node| node.free_bytes = Some(1 << 20), "Problem: the disk of node 2 is full: 1.0 MiB are free");
    check(
        |node| node.clock_offset_ms = Some(-3_000),
        "Problem: the clock of node 2 is 3.0s behind the others",
    );
    check(
        |node| node.clock_offset_ms = Some(600_000),
        "Problem: the clock of node 2 is 10m 0s ahead of the others",
    );
    check(|node| node.nats_problem = "refused".into(), "Warning: node 2 cannot reach NATS");
    check(
        |node| node.feature_level = 33,
        "Warning: what is new in feature level 33 waits for the upgrade of node 1, 3",
    );
    check(|node| node.feature_level = 31, "Problem: node 2 cannot run beside this release");
    check(
        |node| node.certificate_expires_at_ms = Some(NOW_MS + 86_400_000),
        "Warning: node 2's server certificate expires in 1d 0h",
    );
    check(
        |node| node.peer_certificate_expires_at_ms = Some(NOW_MS - 1_000),
        "Problem: node 2's peer certificate expired 1s ago",
    );
}

/// Status once counted entries, and so called a cluster up to date whose leader could not commit a single one.
#[test]
fn a_lag_counts_by_its_age_and_has_the_cause_that_was_measured() {
    let of_node_2 = |progress: Replication| {
        said(|cluster| {
            cluster.members[1].fsync_p50_us = 50_000;
            cluster.members[1].lag_entries = if progress.wait_ms < 5_000 { 900 } else { 1 };
            cluster.members[1].replication = Some(progress);
        })
    };
    assert_eq!(
        of_node_2(Replication { wait_ms: 4_999, apply_wait_ms: 4_999, ..Default::default() }),
        [HEALTHY]
    );

    let waits = || Replication { wait_ms: 7_000, bytes_per_second: Some(500 << 10), ..Default::default() };
    for (progress, cause) in [
        (waits(), "it receives 500.0 KiB/s"),
        (Replication { bytes_per_second: Some(40), ..waits() }, "heartbeats arrive, but entries do not"),
        (Replication { bytes_per_second: None, ..waits() }, "the cause is not known yet"),
        (Replication { is_disk_busy: true, ..waits() }, "the entries that it has received wait for its disk"),
        (Replication { is_refused: true, error: "no".into(), ..waits() }, "it does not accept them (no)"),
        (Replication { silent_ms: 6_000, ..waits() }, "it has not answered the leader for 6s"),
    ] {
        let expected = format!("Problem: node 2 has not acknowledged the entries of the last 7s: {cause}");
        assert_eq!(of_node_2(progress), [&expected, "writes go on, but no further node may fail"]);
    }
    let lost = of_node_2(Replication { has_lost_entries: true, ..Default::default() });
    assert_eq!(lost[0], "Problem: node 2 has lost entries that it had acknowledged, and has to be replaced");
}

#[test]
fn a_member_that_a_new_leader_knows_nothing_of_is_up_to_date_only_without_any_lag() {
    for (lag_entries, expected) in [(0, HEALTHY), (3, "Problem: node 2 lags by 3 entries")] {
        let change = |cluster: &mut GetClusterInfoResponse| {
            cluster.members[1].lag_entries = lag_entries;
            [0, 2]
                .into_iter()
                .for_each(|known| cluster.members[known].replication = Some(Replication::default()));
        };
        assert_eq!(said(change)[0], expected);
        let cluster = three(change);
        assert_eq!(is_in_step(&cluster.members[1], &cluster), lag_entries == 0);
    }
}

/// After a restart of the others, the leader's date of a lag is too recent.
#[test]
fn a_lag_behind_old_entries_is_named_and_one_behind_new_entries_is_not() {
    let said_at = |old_by: u64| {
        said(|cluster| {
            cluster.members[1].last_log_index -= 3;
            cluster.members[2].old_committed_index = cluster.members[2].committed_index - old_by;
        })
    };
    assert_eq!(said_at(1)[0], "Problem: node 2 lacks committed entries (2)");
    assert_eq!(said_at(3), said(|_| {}));
}

#[test]
fn a_lag_is_named_although_the_leader_does_not_respond() {
    let said = said(|cluster| {
        cluster.members[0].reachable = false;
        cluster.members[1].last_log_index -= 3;
        cluster.members[2].old_committed_index = cluster.members[2].committed_index - 1;
    });
    assert_eq!(said[1], "Problem: node 2 lacks committed entries (2), and the leader cannot be asked why");
}

#[test]
fn a_leader_that_waits_for_a_majority_is_an_outage_and_a_follower_that_waits_alone_is_not() {
    let first = |is_leader_reachable: bool, waits_ms: [u64; 3]| {
        let said = said(|cluster| {
            cluster.members[0].reachable = is_leader_reachable;
            cluster.members[0].role =
                if is_leader_reachable { Role::Leader } else { Role::Unspecified }.into();
            for (member, wait_ms) in cluster.members.iter_mut().zip(waits_ms) {
                member.commit_wait_ms = Some(wait_ms);
            }
        });
        said[0].clone()
    };
    let outage = "Outage: the leader, node 1, has waited 5s for a majority";
    assert_eq!(first(true, [5_000, 0, 0]), outage);
    assert_eq!(first(true, [4_999, 9_000, 0]), HEALTHY);
    assert_eq!(first(false, [0, 5_000, 9_000]), outage);
    assert_eq!(first(false, [0, 0, 9_000]), "Problem: node 1 is unreachable");
    let restarted = said(|cluster| {
        (cluster.members[0].role, cluster.members[0].commit_wait_ms) = (Role::Follower.into(), Some(0))
    });
    assert_eq!(restarted[0], "Outage: no leader: an election is under way in term 7");
}

#[test]
fn what_depends_on_the_leader_is_named() {
    let purged =
        said(|cluster| (cluster.members[0].first_log_index, cluster.members[2].last_log_index) = (4_000, 9));
    assert_eq!(purged, ["Problem: node 3 is behind the leader's log and needs a snapshot", "writes go on"]);
    let held = said(|cluster| cluster.members[0].removal_waits_for_clock = true);
    assert!(
        held[0].starts_with("Warning: node 1 leads with a time that no majority has confirmed"),
        "{held:?}"
    );
    let stamps = said(|cluster| cluster.members[0].stamp_offset_ms = Some(-501));
    assert_eq!(stamps[0], "Problem: the replicated clock is 0.5s behind the voters' clocks");
}

#[test]
fn the_summary_says_what_follows_for_writes() {
    let last = |count: usize, change: fn(&mut MemberInfo)| {
        said(|cluster| cluster.members[3 - count..].iter_mut().for_each(change)).pop().unwrap()
    };
    assert_eq!(last(1, |node| node.reachable = false), "writes go on, but no further node may fail");
    assert_eq!(last(2, |node| node.reachable = false), "no writes");
    assert_eq!(last(1, |node| node.free_bytes = Some(10)), "writes go on, but no further node may fail");
    assert!(
        last(2, |node| node.free_bytes = Some(10)).starts_with("appends are refused until you free space")
    );
    let election = said(|cluster| cluster.leader_id = 0);
    assert_eq!(election, ["Outage: no leader: an election is under way in term 7", "no writes"]);
}

#[test]
fn a_member_that_has_lost_its_directory_is_a_problem_only_while_it_votes() {
    let rejoined = |old_votes: bool, becomes_voter: bool| {
        let cluster = three(|cluster| {
            cluster.members.push(MemberInfo { node_id: 4, voter: !old_votes, becomes_voter, ..member(3) });
            (cluster.members[2].reachable, cluster.members[2].voter) = (false, old_votes);
        });
        let found = problems(&cluster, NOW_MS);
        format!("{} {}", found[0].next, summary(&cluster, &found))
    };
    assert!(rejoined(true, true).starts_with("Node 4 takes over the vote"));
    assert!(rejoined(true, false).contains("cluster replace 3 4"));
    assert!(rejoined(false, false).contains("cluster remove 3") && rejoined(false, false).ends_with(HEALTHY));
}

/// The console once said that `OBSERVE` was missing whenever no member responded.
#[test]
fn a_node_that_is_joining_is_told_from_a_missing_permission() {
    assert_eq!(said(|cluster| cluster.members.clear())[0], "Outage: node 1 knows no members yet");
    let mut cluster = three(|cluster| cluster.members.iter_mut().for_each(|member| member.reachable = false));
    assert!(!lacks_permission(&cluster), "it knows only members that it cannot reach");
    cluster.members.iter_mut().for_each(|member| member.peer_address.clear());
    assert!(lacks_permission(&cluster) && problems(&cluster, NOW_MS).is_empty());
}
