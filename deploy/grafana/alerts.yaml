# Rules for Prometheus. The first group should page an operator; the second can wait until the morning.
groups:
  - name: tidemark-page
    rules:
      - alert: TidemarkNodeDown
        expr: up{job="tidemark"} == 0
        for: 2m
        annotations:
          summary: The node does not answer. In a cluster of three, saves go on, but no other node may fail.
      - alert: TidemarkNoQuorum
        expr: tidemark_in_quorum == 0
        for: 1m
        annotations:
          summary: The node reaches no quorum, so nothing can be saved through it.
      - alert: TidemarkCommitsStalled
        expr: min without (instance) (tidemark_raft_commit_wait_seconds) > 5
        annotations:
          summary: The cluster has been unable to commit for five seconds. `tidemark cluster status` names the cause.
      - alert: TidemarkSavesFail
        expr: sum by (instance) (rate(tidemark_saves_total{result=~"unavailable|unknown"}[2m])) > 0
        for: 5m
        annotations:
          summary: Saves are refused, or their outcome is unknown.
      - alert: TidemarkDiskFull
        expr: tidemark_disk_free_bytes < tidemark_disk_min_free_bytes
        for: 1m
        annotations:
          summary: The disk is full. Saves are refused, or will be with the next such node.
      - alert: TidemarkDiskUnhealthy
        expr: tidemark_disk_unhealthy == 1
        for: 1m
        annotations:
          summary: The disk is stalled or very slow. Saves go on only while a majority has healthy disks.
      - alert: TidemarkScheduleLate
        expr: timestamp(tidemark_next_due_time_seconds) - tidemark_next_due_time_seconds > 10
        for: 1m
        annotations:
          summary: Scheduled events should have happened and have not.
      - alert: TidemarkArchiveBehind
        expr: min without (instance) (tidemark_archive_lag_seconds) > 300
        annotations:
          summary: The archive lacks more than five minutes of appends. `tidemark archive status` says why.
      - alert: TidemarkArchiveNeedsBase
        expr: min without (instance) (tidemark_archive_needs_base) == 1
        for: 5m
        annotations:
          summary: New appends cannot be restored until a base is complete. Check `tidemark archive status`.
  - name: tidemark-ticket
    rules:
      - alert: TidemarkEventsUndecided
        expr: timestamp(tidemark_undecided_since_time_seconds) - tidemark_undecided_since_time_seconds > 60
        for: 1m
        annotations:
          summary: The conditions of due events take too long to check. An index may help.
      - alert: TidemarkCostlyConditions
        expr: increase(tidemark_costly_checks_total[1h]) > 0
        annotations:
          summary: Conditions will be refused as the boundary grows. `tidemark cluster status` names the index to create.
      - alert: TidemarkMemberBehind
        expr: tidemark_raft_peer_lag_entries > 10000
        for: 10m
        annotations:
          summary: Node {{ $labels.peer }} lags. Saves would wait for it if another member failed.
      - alert: TidemarkMemberStalled
        expr: tidemark_raft_peer_wait_seconds > 5
        annotations:
          summary: Node {{ $labels.peer }} lacks entries from over five seconds ago. `tidemark cluster status` names the cause.
      - alert: TidemarkDiskFillsUp
        expr: predict_linear(tidemark_disk_free_bytes[6h], 2 * 86400) < tidemark_disk_min_free_bytes
        for: 30m
        annotations:
          summary: At this rate the disk is full within two days.
      - alert: TidemarkSlowDisk
        expr: histogram_quantile(0.99, rate(tidemark_log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        annotations:
          summary: The disk syncs slowly, and saves wait for it.
      - alert: TidemarkClockWrong
        expr: abs(tidemark_clock_offset_seconds) > 0.5
        for: 5m
        annotations:
          summary: The clock of node {{ $labels.peer }} is wrong. The order of events is not affected.
      - alert: TidemarkLeaderUnstable
        expr: increase(tidemark_raft_leader_changes_total[30m]) > 3
        annotations:
          summary: The leader changes often. Nodes are overloaded, or the network loses messages.
      - alert: TidemarkRelayStopped
        expr: tidemark_relays{state="stopped"} > 0
        for: 5m
        annotations:
          summary: A relay has stopped. An operator must repair its stream.
      - alert: TidemarkEventsParked
        expr: increase(tidemark_group_parked_events_total[1h]) > 0
        annotations:
          summary: Consumers failed too often. Inspect the parked events.
      - alert: TidemarkSubscriberBehind
        expr: tidemark_subscription_lag_seconds > 300
        for: 15m
        annotations:
          summary: A subscriber reads more slowly than others write.
      - alert: TidemarkGroupStalled
        expr: max without (instance) (tidemark_group_backlog_age_seconds) > 900
        for: 5m
        annotations:
          summary: An event has waited for a consumer group for more than 15 minutes. `tidemark group show` says why.
      - alert: TidemarkGroupsUnmeasured
        expr: tidemark_unmeasured_groups > 0
        for: 15m
        annotations:
          summary: There are too many groups to measure, so some could stall unnoticed. Check `tidemark group list`.
      - alert: TidemarkSubscriberStalled
        expr: max without (instance) (tidemark_subscriber_backlog_age_seconds) > 3600
        for: 5m
        annotations:
          summary: A named subscriber is disconnected or slow, and more than an hour behind. Silence this for a retired name.
      - alert: TidemarkSubscriberFailed
        expr: max without (instance) (tidemark_subscriber_failed) == 1
        for: 1m
        annotations:
          summary: A projection has failed. `tidemark subscription list` shows the error and its position.
      - alert: TidemarkRelayBehind
        expr: max without (instance) (tidemark_relay_backlog_age_seconds) > 300
        for: 5m
        annotations:
          summary: Events wait for NATS. `tidemark lease list` shows the relay's latest error.
      - alert: TidemarkRetentionPaused
        expr: tidemark_retention_paused == 1
        for: 5m
        annotations:
          summary: A boundary removes no events. Check the clocks, then run `tidemark boundary change --resume`.
      - alert: TidemarkRetentionHeld
        expr: tidemark_retention_held_seconds > 3600
        annotations:
          summary: A hold keeps a boundary above its limit. `tidemark boundary show` lists all holds.
      - alert: TidemarkQuotaFillsUp
        expr: tidemark_quota_used_ratio >= 0.9
        annotations:
          summary: A boundary is near its storage quota, or refuses appends. Raise it with `tidemark boundary quota`.
      - alert: TidemarkEventsFitNoSchema
        expr: increase(tidemark_schema_misfits_total[15m]) > 0
        annotations:
          summary: Events were stored that fit no schema. The node's log names the boundary; run `tidemark type check`.
      - alert: TidemarkErasureInterrupted
        expr: tidemark_erasures{state="interrupted"} > 0
        for: 5m
        annotations:
          summary: An erasure is incomplete. Find it with `tidemark erasure list`, and repeat its command with `--id`.
      - alert: TidemarkScrubStalled
        expr: tidemark_scrub_pending_seconds > 86400
        annotations:
          summary: A scrub has not finished within a day. `tidemark cluster status` shows what it waits for.
      - alert: TidemarkArchiveFailing
        expr: tidemark_archive_failing == 1
        for: 5m
        annotations:
          summary: The node cannot use the archive, or an object is missing. `tidemark archive status` shows the error.
      - alert: TidemarkArchiveGap
        expr: max without (instance) (delta(tidemark_archive_gaps[1h])) > 0
        annotations:
          summary: A period cannot be restored, because the members have purged entries that the archive lacked.
      - alert: TidemarkArchiveBaseOverdue
        expr: min without (instance) (tidemark_archive_base_age_seconds / tidemark_archive_base_interval_seconds) > 1.5
        for: 30m
        annotations:
          summary: A base is overdue, so restores take longer and old objects expire late. Check `tidemark archive status`.
      - alert: TidemarkArchiveNotStarted
        expr: max without (instance) (tidemark_archive_configured) > max without (instance) (tidemark_archive_started)
        for: 15m
        annotations:
          summary: An archive is configured, but nothing is written to it. Run `tidemark archive start`.
      - alert: TidemarkNatsUnreachable
        expr: tidemark_nats_unreachable == 1
        for: 5m
        annotations:
          summary: The node cannot reach NATS. If no node can, nothing is relayed.
      - alert: TidemarkLogDropped
        expr: increase(tidemark_dropped_log_lines_total[1h]) > 0
        annotations:
          summary: Log lines were dropped. Check what reads the node's standard error.
      - alert: TidemarkCertificateExpires
        expr: tidemark_tls_expiry_time_seconds - time() < 30 * 86400
        annotations:
          summary: A certificate or CA expires within 30 days. Renew it.
      - alert: TidemarkClientCertificateExpires
        expr: tidemark_client_certificate_expiry_time_seconds - time() < 7 * 86400
        annotations:
          summary: A client certificate expires within 7 days. The log names it.
      - alert: TidemarkTokenExpires
        expr: tidemark_token_expiry_time_seconds - time() < 7 * 86400
        annotations:
          summary: An API token expires within 7 days. The log names it.
