# Rules for nodes that run with --standby.
groups:
  - name: tidemark-standbys
    rules:
      - alert: TidemarkStandbyFailing
        expr: tidemark_standby_failing == 1
        for: 5m
        annotations:
          summary: The standby cannot follow the archive, or could not be a member. Its log says why.
      - alert: TidemarkStandbyBehind
        expr: tidemark_standby_lag_seconds > 300
        for: 5m
        annotations:
          summary: The standby's state is more than five minutes old. It is too slow, or the primary site archives nothing.
