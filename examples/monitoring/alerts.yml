# Prometheus alert rules for kiwi-raft. See docs/monitoring.md.
# Rules on raft_proxy_condition take their severity and remedy from the server.
groups:
  - name: kiwi-raft
    rules:
      - alert: KiwiRaftNodeDown
        expr: up{job=~"raft-proxy.*"} == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."

      - alert: KiwiRaftNoLeader
        expr: raft_proxy_condition{name="no-leader"} == 1
        for: 30s
        annotations:
          summary: "{{ $labels.instance }} knows no leader; see {{ $labels.remedy }}."

      - alert: KiwiRaftNoQuorum
        expr: raft_proxy_condition{name="no-quorum"} == 1
        for: 30s
        annotations:
          summary: "{{ $labels.instance }} cannot reach a majority of the voters; see {{ $labels.remedy }}."

      - alert: KiwiRaftMemberUnhealthy
        expr: max by (job, severity, remedy) (raft_proxy_condition{name="member-down"}) == 1
        for: 1m
        annotations:
          summary: "A member of {{ $labels.job }} is down or partitioned; see {{ $labels.remedy }}."

      - alert: KiwiRaftAlarm
        expr: raft_proxy_alarm * on (job, instance) group_left (severity, remedy) raft_proxy_condition{name="alarm"} == 1
        for: 30s
        annotations:
          summary: "{{ $labels.instance }} has the alarm {{ $labels.name }}; see {{ $labels.remedy }}."

      - alert: KiwiRaftReplicasDiverged
        expr: raft_proxy_diverged_voters > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has applied different entries or data than other voters."

      - alert: KiwiRaftStorageRebuilt
        expr: increase(raft_proxy_storage_repairs_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has rebuilt a corrupt or diverged storage."

      - alert: KiwiRaftFrequentElections
        expr: increase(raft_proxy_leader_changes_seen_total[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} saw more than three leader changes in 15 minutes."

      - alert: KiwiRaftWritesFailing
        expr: rate(raft_proxy_proposals_failed_total[2m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Writes on {{ $labels.instance }} keep failing or timing out."

      - alert: KiwiRaftFollowerLagging
        expr: raft_proxy_replication_lag_entries > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.to }} is more than 10,000 entries behind the leader."

      - alert: KiwiRaftSlowDisk
        expr: histogram_quantile(0.99, rate(raft_proxy_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The 99th percentile of fsync on {{ $labels.instance }} exceeds 100 ms."

      - alert: KiwiRaftStorageDown
        expr: (1 - raft_proxy_storage_up) * on (job, instance) group_left (severity, remedy) raft_proxy_condition{name="storage-down"} == 1
        for: 1m
        annotations:
          summary: "The storage of {{ $labels.instance }} cannot read or write; see {{ $labels.remedy }}."

      - alert: KiwiRaftKiwiBacklog
        expr: raft_proxy_storage_pending_changes / raft_proxy_storage_pending_changes_limit > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The Kiwi of {{ $labels.instance }} is not keeping up; writes wait at the limit."

      - alert: KiwiRaftDataNearLimit
        expr: (raft_proxy_data_bytes / (raft_proxy_data_limit_bytes > 0) unless raft_proxy_eviction_enabled == 1) > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The data of {{ $labels.instance }} exceeds 90% of maxmemory, at which writes are refused."

      - alert: KiwiRaftClockSkew
        expr: max by (job, member) (abs(raft_proxy_clock_skew_seconds)) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clock of node {{ $labels.member }} is off by more than a second."

      - alert: KiwiRaftClientsRejected
        expr: increase(raft_proxy_rejected_connections_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is rejecting connections."

      - alert: KiwiRaftCertificateExpiring
        expr: raft_proxy_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.port }} certificate of {{ $labels.instance }} expires within two weeks."

      - alert: KiwiRaftBackupOverdue
        expr: (time() - max by (job) (raft_proxy_backup_last_success_timestamp_seconds + 1.5 * raft_proxy_backup_interval_seconds)) * max by (job) (raft_proxy_backup_enabled) > 0
        for: 30m
        labels:
          severity: critical
        annotations:
          summary: "The scheduled backup of {{ $labels.job }} is overdue."

      - alert: KiwiRaftBackupFailing
        expr: max by (job, severity, remedy) (raft_proxy_condition{name="backup-failing"}) == 1
        for: 10m
        annotations:
          summary: "Backups of {{ $labels.job }} keep failing; see {{ $labels.remedy }}."

      - alert: KiwiRaftLogArchiveLagging
        expr: min by (job) (raft_proxy_backup_log_lag_seconds) > 900
        labels:
          severity: warning
        annotations:
          summary: "The log archive of {{ $labels.job }} is more than 15 minutes behind."

      - alert: KiwiRaftAuditLogFailing
        expr: raft_proxy_audit_failing == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit log."

      # The other conditions have rules of their own above.
      - alert: KiwiRaftCondition
        expr: max by (job, name, severity, remedy) (raft_proxy_condition{name!~"no-leader|no-quorum|member-down|alarm|storage-down|backup-failing"}) == 1
        for: 5m
        annotations:
          summary: "{{ $labels.job }} has the condition {{ $labels.name }}; see {{ $labels.remedy }}."
