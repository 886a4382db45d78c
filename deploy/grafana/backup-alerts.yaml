# Rules for daily backups with `tidemark backup --metrics-file`, which the node exporter reports.
groups:
  - name: tidemark-backups
    rules:
      - alert: TidemarkBackupOld
        expr: time() - tidemark_backup_success_time_seconds > 26 * 3600
        for: 30m
        annotations:
          summary: No backup has succeeded for a day. `journalctl -u tidemark-backup` says why.
      - alert: TidemarkBackupUnknown
        expr: absent(tidemark_backup_success_time_seconds)
        for: 30m
        annotations:
          summary: No machine reports backups. Enable the timer, and link its metrics file into the node exporter's directory.
