//! Runs each alerting rule through `promtool`, for a node that has the problem and one that does not.

use serde_json::{Value, json};

use crate::support::shell::Shell;

const NODES: &str = include_str!("../../../deploy/grafana/alerts.yaml");
const BACKUPS: &str = include_str!("../../../deploy/grafana/backup-alerts.yaml");
const JOBS: &str = include_str!("../../../deploy/grafana/kubernetes-alerts.yaml");
const STANDBYS: &str = include_str!("../../../deploy/grafana/standby-alerts.yaml");
const RULE_START: &str = "      - alert: Tidemark";

/// The alert, a series, and its value per minute on the healthy and on the sick node: a constant, a start and a step, or `_` for none.
const CASES: &str = r#"
NodeDown            up{}                                                    1          0
NoQuorum            tidemark_in_quorum{}                                    1          0
SavesFail           tidemark_saves_total{result="unknown",}                 7          0+1
SavesFail           tidemark_saves_total{result="conflict",}                0+9        0
CommitsStalled      tidemark_raft_commit_wait_seconds{}                     0.3        6
MemberStalled       tidemark_raft_peer_wait_seconds{}                       0.3        6
DiskFull            tidemark_disk_free_bytes{}                              101        99
DiskFull            tidemark_disk_min_free_bytes{}                          100        100
DiskUnhealthy       tidemark_disk_unhealthy{}                               0          1
ScheduleLate        tidemark_next_due_time_seconds{}                        1+60       -11+60
EventsUndecided     tidemark_undecided_since_time_seconds{}                 -50+60     0
CostlyConditions    tidemark_costly_checks_total{}                          7          0+1
MemberBehind        tidemark_raft_peer_lag_entries{}                        64         20000
DiskFillsUp         tidemark_disk_free_bytes{}                              9000-1     9000-4
DiskFillsUp         tidemark_disk_min_free_bytes{}                          100        100
SlowDisk            tidemark_log_sync_duration_seconds_bucket{le="0.01",}   0+100      0+50
SlowDisk            tidemark_log_sync_duration_seconds_bucket{le="1",}      0+100      0+100
SlowDisk            tidemark_log_sync_duration_seconds_bucket{le="+Inf",}   0+100      0+100
ClockWrong          tidemark_clock_offset_seconds{}                         0.1        -0.6
LeaderUnstable      tidemark_raft_leader_changes_total{}                    9          0+1
RelayStopped        tidemark_relays{state="stopped",}                       0          1
RelayStopped        tidemark_relays{state="running",}                       1          0
EventsParked        tidemark_group_parked_events_total{}                    7          0+1
SubscriberBehind    tidemark_subscription_lag_seconds{}                     5          0+60
GroupStalled        tidemark_group_backlog_age_seconds{}                    60         0+60
GroupsUnmeasured    tidemark_unmeasured_groups{}                            0          1
SubscriberStalled   tidemark_subscriber_backlog_age_seconds{}               60         3600+60
SubscriberFailed    tidemark_subscriber_failed{}                            _          1
RelayBehind         tidemark_relay_backlog_age_seconds{}                    5          0+60
RetentionPaused     tidemark_retention_paused{}                             0          1
RetentionHeld       tidemark_retention_held_seconds{}                       0+60       3000+60
QuotaFillsUp        tidemark_quota_used_ratio{}                             _          0.9
EventsFitNoSchema   tidemark_schema_misfits_total{}                         7          0+1
ErasureInterrupted  tidemark_erasures{state="interrupted",}                 0          1
ScrubStalled        tidemark_scrub_pending_seconds{}                        0+60       86000+60
ArchiveBehind       tidemark_archive_lag_seconds{}                          290        310
ArchiveNeedsBase    tidemark_archive_needs_base{}                           0          1
ArchiveFailing      tidemark_archive_failing{}                              0          1
ArchiveGap          tidemark_archive_gaps{}                                 1          0+1
ArchiveBaseOverdue  tidemark_archive_base_age_seconds{}                     86400+60   130000+60
ArchiveBaseOverdue  tidemark_archive_base_interval_seconds{}                86400      86400
ArchiveNotStarted   tidemark_archive_configured{}                           1          1
ArchiveNotStarted   tidemark_archive_started{}                              1          0
StandbyFailing      tidemark_standby_failing{}                              0          1
StandbyBehind       tidemark_standby_lag_seconds{}                          60         0+60
NatsUnreachable     tidemark_nats_unreachable{}                             0          1
LogDropped          tidemark_dropped_log_lines_total{}                      7          0+1
CertificateExpires  tidemark_tls_expiry_time_seconds{}                      2700000    2500000
ClientCertificateExpires tidemark_client_certificate_expiry_time_seconds{}  700000     500000
TokenExpires        tidemark_token_expiry_time_seconds{}                    700000     500000
BackupOld           tidemark_backup_success_time_seconds{}                  -90000     -93600
BackupUnknown       tidemark_backup_success_time_seconds{}                  0          _
BackupJobOld        kube_cronjob_status_last_successful_time{cronjob="tidemark-backup",} -90000 _
BackupJobOld        kube_cronjob_created{cronjob="tidemark-backup",}        -93600     -93600
BackupJobUnknown    kube_cronjob_created{cronjob="tidemark-backup",}        0          _
"#;

fn scenario(alert: &str, fires: bool) -> Value {
    let rows = CASES
        .lines()
        .map(|line| Vec::from_iter(line.split_whitespace()))
        .filter(|row| row.first() == Some(&alert));
    let series = rows.map(|row| {
        let values = row[2 + usize::from(fires)];
        let step = if values == "_" || values[1..].contains(['+', '-']) { "" } else { "+0" };
        json!({"series": row[1].replace('}', r#"job="tidemark",instance="n"}"#), "values": format!("{values}{step}x45")})
    });
    // A healthy node does not even get a pending alert, however old its sample is at the evaluation.
    let state = if fires { "firing" } else { ".*" };
    let expr =
        format!(r#"count(count_over_time(ALERTS{{alertname="Tidemark{alert}",alertstate=~"{state}"}}[1h]))"#);
    let expected = Vec::from_iter(fires.then(|| json!({"labels": "{}", "value": 1})));
    json!({
        "interval": "1m", "input_series": Vec::from_iter(series),
        "promql_expr_test": [{"expr": expr, "eval_time": "45m", "exp_samples": expected}],
    })
}

#[tokio::test]
async fn each_rule_fires_for_its_problem_and_is_silent_without_it() {
    let shell = Shell::new();
    let write = |name: String, text: &str| std::fs::write(shell.dir.path().join(name), text).unwrap();
    for (number, file) in [NODES, BACKUPS, JOBS, STANDBYS].into_iter().enumerate() {
        write(format!("{number}.yaml"), file);
        let rules = Vec::from_iter(file.split(RULE_START).skip(1));
        assert_eq!(rules.len(), file.matches("expr:").count());
        // A scenario evaluates all rules that it is given, so each rule gets a file of its own.
        for rule in rules {
            let alert = rule.lines().next().unwrap();
            write(alert.to_owned(), &format!("groups:\n  - name: alone\n    rules:\n{RULE_START}{rule}"));
            let tests = [scenario(alert, false), scenario(alert, true)];
            let test = json!({"rule_files": [alert], "evaluation_interval": "30s", "tests": tests});
            write(format!("{alert}.test"), &test.to_string());
        }
    }
    shell.ok("promtool check rules *.yaml && promtool test rules *.test").await;
}
