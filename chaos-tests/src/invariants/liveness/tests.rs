//! Each rule on made-up observations of three nodes, over one minute.

use tidemark_proto::text::health::{Problem, Severity};

use super::{alerts::raised_by_rules, *};

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// An entry commits in every second outside `standstill`, and the nodes always say that all is well.
fn observed(standstill: Range<u64>) -> Observed {
    let commits = Vec::from_iter((0..60).filter(|second| !standstill.contains(second)));
    let poll = |second: u64| {
        let index = commits.iter().filter(|commit| **commit <= second).count() as u64;
        let status = Status {
            term: 1,
            log_index: index,
            committed_index: index,
            applied_index: index,
            voters: vec![1, 2, 3],
            problems: Vec::new(),
        };
        let account = Account { status: Some(status), is_ready: Some(true), alerts: Some(Vec::new()) };
        let nodes = (1..=3).map(|id| (id, account.clone())).collect();
        Poll { during: seconds(second)..seconds(second), nodes }
    };
    Observed {
        during: seconds(0)..seconds(60),
        acknowledged: commits.iter().copied().map(seconds).collect(),
        polls: (0..60).map(poll).collect(),
        ..Observed::default()
    }
}

fn trouble(during: Range<u64>, effect: Effect) -> Trouble {
    Trouble { what: "a fault".to_owned(), during: seconds(during.start)..seconds(during.end), effect }
}

fn change(observed: &mut Observed, during: Range<usize>, change: impl Fn(u64, &mut Account)) {
    let accounts = observed.polls[during].iter_mut().flat_map(|poll| &mut poll.nodes);
    accounts.for_each(|(id, account)| change(*id, account));
}

fn say(observed: &mut Observed, during: Range<usize>, severity: Severity, what: &str) {
    change(observed, during, |_, account| {
        account.status.as_mut().unwrap().problems = vec![Problem::new(severity, what, "")];
    });
}

fn raise_alert(observed: &mut Observed, during: Range<usize>) {
    change(observed, during, |_, account| account.alerts = Some(vec!["TidemarkNoQuorum".to_owned()]));
}

fn falsehood(observed: &Observed) -> String {
    truth::check(observed, Tolerance::STRICT).err().unwrap_or_default()
}

#[test]
fn a_healthy_cluster_violates_nothing() {
    assert_eq!(violations(&observed(0..0), Tolerance::STRICT), []);
}

#[test]
fn a_pause_needs_a_fault_that_explains_its_length() {
    let passes = |troubles: &[Trouble]| {
        let observed = Observed { troubles: troubles.to_vec(), ..observed(10..40) };
        progress::check(&observed, Tolerance::STRICT).is_ok()
    };
    assert!(!passes(&[]));
    assert!(passes(&[trouble(10..35, Effect::Stops)]));
    assert!(!passes(&[trouble(10..25, Effect::Stops)]), "the pause goes on for 15 s after the repair");
    assert!(passes(&[trouble(10..40, Effect::Delays(seconds(11)))]));
    assert!(!passes(&[trouble(10..40, Effect::Delays(seconds(10)))]));
    assert!(!passes(&[trouble(45..50, Effect::Delays(seconds(60)))]));
}

#[test]
fn a_standstill_until_the_end_is_found_on_a_busy_machine_too() {
    assert!(progress::check(&observed(35..60), Tolerance::BUSY_MACHINE).is_err());
    assert!(progress::check(&observed(45..60), Tolerance::BUSY_MACHINE).is_ok());
}

#[test]
fn a_transfer_must_succeed_within_its_limit() {
    let passes = |took, is_done| {
        let transfer = Transfer { what: String::new(), needs: seconds(5), took: seconds(took), is_done };
        let observed = Observed { transfers: vec![transfer], ..observed(0..0) };
        progress::check(&observed, Tolerance::STRICT).is_ok()
    };
    assert_eq!([passes(20, true), passes(21, true), passes(1, false)], [true, false, false]);
}

#[test]
fn the_time_of_a_transfer_follows_from_rate_loss_and_distance() {
    let slow = Link { bytes_per_second: Some(1_000_000), ..Link::default() };
    assert_eq!(slow.time_for(7_000_000, 2), seconds(14));
    let lossy = Link { round_trip: Duration::from_millis(30), loss_percent: 1, ..Link::default() };
    assert_eq!(lossy.time_for(6_000_000, 2).as_secs(), 10);
    let distant = Link { round_trip: Duration::from_millis(150), ..Link::default() };
    assert_eq!(distant.time_for(2_000_000, 1), seconds(4));
}

#[test]
fn status_readiness_and_alerts_must_each_report_an_outage() {
    let mut observed = observed(10..40);
    say(&mut observed, 19..40, Severity::Problem, "node 2 is unreachable");
    assert!(falsehood(&observed).contains("at 19.0s, nothing had been committed for 10.0s, but status"));
    say(&mut observed, 19..40, Severity::Outage, "nothing commits");
    assert!(!falsehood(&observed).contains("status"));
    assert!(falsehood(&observed).contains("/readyz?quorum passed"));
    change(&mut observed, 19..40, |id, account| account.is_ready = Some(id != 1));
    assert!(falsehood(&observed).ends_with("for 10.0s, but no alert was raised"));
    raise_alert(&mut observed, 19..40);
    assert_eq!(falsehood(&observed), "");
}

#[test]
fn clients_that_get_no_response_are_no_outage_while_entries_commit() {
    assert_eq!(falsehood(&Observed { acknowledged: Vec::new(), ..observed(0..0) }), "");
}

#[test]
fn status_must_name_the_member_that_stays_behind() {
    let mut observed = observed(0..0);
    change(&mut observed, 20..60, |id, account| {
        let status = account.status.as_mut().unwrap();
        if id == 3 {
            (status.log_index, status.committed_index, status.applied_index) = (20, 20, 20);
        }
    });
    say(&mut observed, 30..60, Severity::Problem, "node 31 lags");
    assert!(falsehood(&observed).starts_with("at 30.0s, node 3 had lacked an entry for 10s, but status"));
    say(&mut observed, 30..60, Severity::Problem, "node 3 lags");
    assert_eq!(falsehood(&observed), "at 30.0s, node 3 had lacked an entry for 10s, but no alert was raised");
    raise_alert(&mut observed, 30..60);
    assert_eq!(falsehood(&observed), "");
}

#[test]
fn only_a_part_that_was_broken_may_be_blamed() {
    let mut observed = observed(0..0);
    say(&mut observed, 20..21, Severity::Problem, "node 3 lags because its disk is slow");
    observed.unsound = vec![Part::Clock];
    assert!(falsehood(&observed).contains("a sound part was blamed"));
    observed.unsound = vec![Part::Disk];
    assert_eq!(falsehood(&observed), "");
}

#[test]
fn a_healthy_cluster_may_be_called_sick_only_soon_after_a_fault() {
    let mut observed = observed(0..0);
    say(&mut observed, 20..22, Severity::Problem, "node 3 lags by 65 entries");
    assert!(falsehood(&observed).contains("the cluster was healthy"));
    observed.troubles = vec![trouble(10..15, Effect::Stops)];
    assert_eq!(falsehood(&observed), "");
    raise_alert(&mut observed, 40..41);
    assert!(falsehood(&observed).ends_with("node 1 raised TidemarkNoQuorum"));
}

#[test]
fn on_a_busy_machine_only_a_lasting_falsehood_counts() {
    let mut observed = observed(0..0);
    say(&mut observed, 20..24, Severity::Problem, "node 3 is unreachable");
    say(&mut observed, 25..29, Severity::Problem, "node 3 is unreachable");
    assert_eq!(truth::check(&observed, Tolerance::BUSY_MACHINE), Ok(()));
    say(&mut observed, 24..25, Severity::Problem, "node 3 is unreachable");
    assert!(truth::check(&observed, Tolerance::BUSY_MACHINE).is_err());
}

#[test]
fn the_deployed_alerts_are_raised_by_a_lost_quorum() {
    assert_eq!(raised_alerts("tidemark_in_quorum 0\ntidemark_disk_unhealthy 1\n"), ["TidemarkNoQuorum"]);
    assert!(raised_alerts("tidemark_in_quorum 1\ntidemark_in_quorum_total 0\n").is_empty());
}

#[test]
fn any_series_of_a_gauge_raises_its_alert() {
    let rules = "- alert: Waits\n  expr: max without (instance) (tidemark_raft_wait) > 5\n";
    let page =
        |wait| format!("tidemark_raft_wait{{peer=\"2\"}} 0\ntidemark_raft_wait{{peer=\"3\"}} {wait}\n");
    assert_eq!(raised_by_rules(rules, &page(5.5)), ["Waits"]);
    assert!(raised_by_rules(rules, &page(5.0)).is_empty());
}
