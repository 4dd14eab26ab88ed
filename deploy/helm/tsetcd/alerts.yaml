# The rules of docs/guides/alerts.md. {JOB} stands for the labels of this release's scrape job.
member:
  - alert: MemberDown
    expr: >-
      up{JOB} == 0 or absent(up{JOB})
      or (max by (job, namespace, Remote) (etcd_network_known_peers{JOB} == 1)
      unless on (Remote) label_replace(count by (Local) (etcd_network_known_peers{JOB}), "Remote", "$1", "Local", "(.*)")
      and on (job) count by (job) (up{JOB})
      < max by (job) (sum by (job, instance) (etcd_network_known_peers{JOB})))
    for: 3m
  - alert: NoLeader
    expr: etcd_server_has_leader{JOB} == 0
    for: 1m
  - alert: AlarmActive
    expr: etcd_debugging_server_alarms{JOB} > 0
    for: 1m
  - alert: StoreNearlyFull
    expr: etcd_mvcc_db_total_size_in_bytes{JOB} / etcd_server_quota_backend_bytes{JOB} > 0.8
    for: 10m
  - alert: PrefixNearlyFull
    expr: tsetcd_prefix_used_bytes{JOB} / tsetcd_prefix_quota_bytes{JOB} > 0.8
    for: 10m
  - alert: DiskNearlyFull
    expr: tsetcd_disk_free_bytes{JOB} < 1000000000
    for: 10m
  - alert: DiskStalled
    expr: tsetcd_disk_stalled{JOB} == 1
    for: 1m
  - alert: CorruptRecords
    expr: tsetcd_store_unrepaired_records{JOB} > 0
    for: 5m
  - alert: SlowDisk
    expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{JOB}[5m])) > 0.1
    for: 10m
  - alert: LeaderChanges
    expr: >-
      increase(etcd_server_leader_changes_seen_total{JOB}[1h]) > 3
      and etcd_server_leader_changes_seen_total{JOB} > 3
  - alert: AuditLinesDropped
    expr: increase(tsetcd_audit_dropped_lines_total{JOB}[1h]) > 0
  - alert: CertificateExpiring
    expr: >-
      tsetcd_certificate_expiry_timestamp_seconds{JOB} - time() < 30 * 86400
      and tsetcd_certificate_expiry_timestamp_seconds{JOB} - time()
      < (time() - tsetcd_certificate_start_timestamp_seconds{JOB}) / 3
    for: 10m
backup:
  - alert: BackupJobDown
    expr: up{JOB} == 0 or absent(up{JOB})
    for: 10m
  - alert: BackupStalled
    expr: tsetcd_backup_ready{JOB} == 0
    for: 15m
  - alert: BackupFailures
    expr: increase(tsetcd_backup_failures_total{JOB}[1h]) > 10
