# Rules for the CronJob tidemark-backup, which kube-state-metrics reports. A job succeeds only if its backup is verified.
groups:
  - name: tidemark-kubernetes
    rules:
      - alert: TidemarkBackupJobOld
        expr: time() - (kube_cronjob_status_last_successful_time{cronjob="tidemark-backup"} or kube_cronjob_created{cronjob="tidemark-backup"}) > 26 * 3600
        for: 30m
        annotations:
          summary: No backup has succeeded for a day. The log of the latest job says why.
      - alert: TidemarkBackupJobUnknown
        expr: absent(kube_cronjob_created{cronjob="tidemark-backup"})
        for: 30m
        annotations:
          summary: The CronJob tidemark-backup is missing, or kube-state-metrics is not scraped.
