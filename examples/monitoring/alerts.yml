# Prometheus alert rules for kiwi-raft. See docs/monitoring.md.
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
        expr: raft_proxy_has_leader == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} knows no leader."

      - alert: KiwiRaftNoQuorum
        expr: raft_proxy_has_quorum == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot reach a majority of the voters."

      - alert: KiwiRaftMemberUnhealthy
        expr: max by (job, state) (raft_proxy_members{state!="up"} and on (job, instance) raft_proxy_has_quorum == 1) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A member of {{ $labels.job }} is {{ $labels.state }}."

      - alert: KiwiRaftAlarm
        expr: raft_proxy_alarm == 1
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has the alarm {{ $labels.name }}."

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
        expr: raft_proxy_storage_up == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The storage of {{ $labels.instance }} cannot read or write."

      - alert: KiwiRaftKiwiBacklog
        expr: raft_proxy_storage_pending_changes / raft_proxy_storage_pending_changes_limit > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The Kiwi of {{ $labels.instance }} is not keeping up; writes wait at the limit."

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
        expr: max by (job) (raft_proxy_backup_failing) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Backups of {{ $labels.job }} keep failing; INFO backup has the error."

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
