# For `promtool test rules`: every alert fires for the instance "bad" and not for "good".
rule_files:
  - ../../../../examples/monitoring/alerts.yml

tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="raft-proxy", instance="good"}', values: 1x30}
      - {series: 'up{job="raft-proxy", instance="bad"}', values: 0x30}
      - {series: 'raft_proxy_condition{job="raft-proxy", instance="good", name="no-leader", severity="critical", remedy="page"}', values: 0x30}
      - {series: 'raft_proxy_condition{job="raft-proxy", instance="bad", name="no-leader", severity="critical", remedy="page"}', values: 1x30}
      - {series: 'raft_proxy_condition{job="raft-proxy", instance="good", name="no-quorum", severity="critical", remedy="page"}', values: 0x30}
      - {series: 'raft_proxy_condition{job="raft-proxy", instance="bad", name="no-quorum", severity="critical", remedy="page"}', values: 1x30}
      - {series: 'raft_proxy_condition{job="raft-proxy", instance="good", name="member-down", severity="warning", remedy="page"}', values: 1x30}
      - {series: 'raft_proxy_condition{job="raft-proxy", instance="bad", name="member-down", severity="warning", remedy="page"}', values: 1x30}
      - {series: 'raft_proxy_condition{job="raft-proxy", instance="good", name="alarm", severity="warning", remedy="page"}', values: 1x30}
      - {series: 'raft_proxy_condition{job="raft-proxy", instance="bad", name="alarm", severity="warning", remedy="page"}', values: 1x30}
      - {series: 'raft_proxy_condition{job="raft-proxy", instance="good", name="storage-down", severity="warning", remedy="page"}', values: 1x30}
      - {series: 'raft_proxy_condition{job="raft-proxy", instance="bad", name="storage-down", severity="warning", remedy="page"}', values: 1x30}
      - {series: 'raft_proxy_condition{job="good", name="member-down", severity="warning", remedy="page"}', values: 0x30}
      - {series: 'raft_proxy_storage_repairs_total{job="raft-proxy", instance="good"}', values: 1x30}
      - {series: 'raft_proxy_storage_repairs_total{job="raft-proxy", instance="bad"}', values: 0x25 1x4}
      - {series: 'raft_proxy_diverged_voters{job="raft-proxy", instance="good"}', values: 0x30}
      - {series: 'raft_proxy_diverged_voters{job="raft-proxy", instance="bad"}', values: 1x30}
      - {series: 'raft_proxy_leader_changes_seen_total{job="raft-proxy", instance="good"}', values: 1x25 2x4}
      - {series: 'raft_proxy_leader_changes_seen_total{job="raft-proxy", instance="bad"}', values: 0+1x30}
      - {series: 'raft_proxy_proposals_failed_total{job="raft-proxy", instance="good"}', values: 7x30}
      - {series: 'raft_proxy_proposals_failed_total{job="raft-proxy", instance="bad"}', values: 0+5x30}
      - {series: 'raft_proxy_replication_lag_entries{job="raft-proxy", instance="good", to="2"}', values: 50x30}
      - {series: 'raft_proxy_replication_lag_entries{job="raft-proxy", instance="bad", to="2"}', values: 20000x30}
      - {series: 'raft_proxy_disk_wal_fsync_duration_seconds_bucket{job="raft-proxy", instance="good", le="0.1"}', values: 0+100x30}
      - {series: 'raft_proxy_disk_wal_fsync_duration_seconds_bucket{job="raft-proxy", instance="bad", le="0.1"}', values: 0+50x30}
      - {series: 'raft_proxy_disk_wal_fsync_duration_seconds_bucket{job="raft-proxy", instance="good", le="1"}', values: 0+100x30}
      - {series: 'raft_proxy_disk_wal_fsync_duration_seconds_bucket{job="raft-proxy", instance="bad", le="1"}', values: 0+100x30}
      - {series: 'raft_proxy_disk_wal_fsync_duration_seconds_bucket{job="raft-proxy", instance="good", le="+Inf"}', values: 0+100x30}
      - {series: 'raft_proxy_disk_wal_fsync_duration_seconds_bucket{job="raft-proxy", instance="bad", le="+Inf"}', values: 0+100x30}
      - {series: 'raft_proxy_storage_up{job="raft-proxy", instance="good"}', values: 1x30}
      - {series: 'raft_proxy_storage_up{job="raft-proxy", instance="bad"}', values: 0x30}
      - {series: 'raft_proxy_storage_pending_changes{job="raft-proxy", instance="good"}', values: 10x30}
      - {series: 'raft_proxy_storage_pending_changes{job="raft-proxy", instance="bad"}', values: 90x30}
      - {series: 'raft_proxy_storage_pending_changes_limit{job="raft-proxy", instance="good"}', values: 100x30}
      - {series: 'raft_proxy_storage_pending_changes_limit{job="raft-proxy", instance="bad"}', values: 100x30}
      - {series: 'raft_proxy_clock_skew_seconds{job="raft-proxy", instance="good", member="2"}', values: 0.1x30}
      - {series: 'raft_proxy_clock_skew_seconds{job="raft-proxy", instance="bad", member="3"}', values: -3x30}
      - {series: 'raft_proxy_rejected_connections_total{job="raft-proxy", instance="good"}', values: 3x30}
      - {series: 'raft_proxy_rejected_connections_total{job="raft-proxy", instance="bad"}', values: 0+1x30}
      - {series: 'raft_proxy_tls_certificate_expiry_timestamp_seconds{job="raft-proxy", instance="good", port="raft"}', values: 9000000x30}
      - {series: 'raft_proxy_tls_certificate_expiry_timestamp_seconds{job="raft-proxy", instance="bad", port="raft"}', values: 600000x30}
      - {series: 'raft_proxy_data_bytes{job="raft-proxy", instance="good"}', values: 90x30}
      - {series: 'raft_proxy_data_limit_bytes{job="raft-proxy", instance="good"}', values: 100x30}
      - {series: 'raft_proxy_eviction_enabled{job="raft-proxy", instance="good"}', values: 0x30}
      - {series: 'raft_proxy_data_bytes{job="raft-proxy", instance="bad"}', values: 91x30}
      - {series: 'raft_proxy_data_limit_bytes{job="raft-proxy", instance="bad"}', values: 100x30}
      - {series: 'raft_proxy_eviction_enabled{job="raft-proxy", instance="bad"}', values: 0x30}
      - {series: 'raft_proxy_data_bytes{job="raft-proxy", instance="unlimited"}', values: 91x30}
      - {series: 'raft_proxy_data_limit_bytes{job="raft-proxy", instance="unlimited"}', values: 0x30}
      - {series: 'raft_proxy_eviction_enabled{job="raft-proxy", instance="unlimited"}', values: 0x30}
      - {series: 'raft_proxy_data_bytes{job="raft-proxy", instance="cache"}', values: 99x30}
      - {series: 'raft_proxy_data_limit_bytes{job="raft-proxy", instance="cache"}', values: 100x30}
      - {series: 'raft_proxy_eviction_enabled{job="raft-proxy", instance="cache"}', values: 1x30}
      - {series: 'raft_proxy_audit_failing{job="raft-proxy", instance="good"}', values: 0x30}
      - {series: 'raft_proxy_audit_failing{job="raft-proxy", instance="bad"}', values: 1x30}
      - {series: 'raft_proxy_alarm{job="raft-proxy", instance="good", name="corrupt"}', values: 0x30}
      - {series: 'raft_proxy_alarm{job="raft-proxy", instance="bad", name="corrupt"}', values: 1x30}
    alert_rule_test:
      - alertname: KiwiRaftAlarm
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", name: "corrupt", severity: "warning", remedy: "page"}
            exp_annotations: {summary: "bad has the alarm corrupt; see page."}
      - alertname: KiwiRaftNodeDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", severity: "warning"}
            exp_annotations: {summary: "bad cannot be scraped."}
      - alertname: KiwiRaftNoLeader
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", name: "no-leader", severity: "critical", remedy: "page"}
            exp_annotations: {summary: "bad knows no leader; see page."}
      - alertname: KiwiRaftNoQuorum
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", name: "no-quorum", severity: "critical", remedy: "page"}
            exp_annotations: {summary: "bad cannot reach a majority of the voters; see page."}
      - alertname: KiwiRaftMemberUnhealthy
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", severity: "warning", remedy: "page"}
            exp_annotations: {summary: "A member of raft-proxy is down or partitioned; see page."}
      - alertname: KiwiRaftReplicasDiverged
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", severity: "critical"}
            exp_annotations: {summary: "bad has applied different entries or data than other voters."}
      - alertname: KiwiRaftStorageRebuilt
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", severity: "warning"}
            exp_annotations: {summary: "bad has rebuilt a corrupt or diverged storage."}
      - alertname: KiwiRaftFrequentElections
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", severity: "warning"}
            exp_annotations: {summary: "bad saw more than three leader changes in 15 minutes."}
      - alertname: KiwiRaftWritesFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", severity: "warning"}
            exp_annotations: {summary: "Writes on bad keep failing or timing out."}
      - alertname: KiwiRaftFollowerLagging
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", to: "2", severity: "warning"}
            exp_annotations: {summary: "Node 2 is more than 10,000 entries behind the leader."}
      - alertname: KiwiRaftSlowDisk
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", severity: "warning"}
            exp_annotations: {summary: "The 99th percentile of fsync on bad exceeds 100 ms."}
      - alertname: KiwiRaftStorageDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", severity: "warning", remedy: "page"}
            exp_annotations: {summary: "The storage of bad cannot read or write; see page."}
      - alertname: KiwiRaftKiwiBacklog
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", severity: "warning"}
            exp_annotations: {summary: "The Kiwi of bad is not keeping up; writes wait at the limit."}
      - alertname: KiwiRaftClockSkew
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", member: "3", severity: "warning"}
            exp_annotations: {summary: "The clock of node 3 is off by more than a second."}
      - alertname: KiwiRaftClientsRejected
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", severity: "warning"}
            exp_annotations: {summary: "bad is rejecting connections."}
      - alertname: KiwiRaftCertificateExpiring
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", port: "raft", severity: "warning"}
            exp_annotations: {summary: "The raft certificate of bad expires within two weeks."}
      - alertname: KiwiRaftDataNearLimit
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", severity: "warning"}
            exp_annotations: {summary: "The data of bad exceeds 90% of maxmemory, at which writes are refused."}
      - alertname: KiwiRaftAuditLogFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: "raft-proxy", instance: "bad", severity: "critical"}
            exp_annotations: {summary: "bad cannot write its audit log."}

  # Backups are a matter of the whole cluster. The job "off" has none, and "never" has not stored one yet.
  - interval: 1m
    input_series:
      - {series: 'raft_proxy_backup_enabled{job="good"}', values: 1x60}
      - {series: 'raft_proxy_backup_enabled{job="bad"}', values: 1x60}
      - {series: 'raft_proxy_backup_enabled{job="never"}', values: 1x60}
      - {series: 'raft_proxy_backup_enabled{job="off"}', values: 0x60}
      - {series: 'raft_proxy_backup_interval_seconds{job="good"}', values: 600x60}
      - {series: 'raft_proxy_backup_interval_seconds{job="bad"}', values: 600x60}
      - {series: 'raft_proxy_backup_interval_seconds{job="never"}', values: 600x60}
      - {series: 'raft_proxy_backup_interval_seconds{job="off"}', values: 0x60}
      - {series: 'raft_proxy_backup_last_success_timestamp_seconds{job="good"}', values: 0+60x60}
      - {series: 'raft_proxy_backup_last_success_timestamp_seconds{job="bad"}', values: 300x60}
      - {series: 'raft_proxy_backup_last_success_timestamp_seconds{job="never"}', values: 0x60}
      - {series: 'raft_proxy_backup_last_success_timestamp_seconds{job="off"}', values: 0x60}
      - {series: 'raft_proxy_condition{job="good", name="backup-failing", severity="warning", remedy="page"}', values: 0x55 1x4}
      - {series: 'raft_proxy_condition{job="bad", name="backup-failing", severity="warning", remedy="page"}', values: 1x60}
      - {series: 'raft_proxy_backup_log_lag_seconds{job="good"}', values: 2x60}
      - {series: 'raft_proxy_backup_log_lag_seconds{job="bad"}', values: 0+60x60}
    alert_rule_test:
      - alertname: KiwiRaftBackupOverdue
        eval_time: 60m
        exp_alerts:
          - exp_labels: {job: "bad", severity: "critical"}
            exp_annotations: {summary: "The scheduled backup of bad is overdue."}
          - exp_labels: {job: "never", severity: "critical"}
            exp_annotations: {summary: "The scheduled backup of never is overdue."}
      - alertname: KiwiRaftBackupFailing
        eval_time: 60m
        exp_alerts:
          - exp_labels: {job: "bad", severity: "warning", remedy: "page"}
            exp_annotations: {summary: "Backups of bad keep failing; see page."}
      - alertname: KiwiRaftLogArchiveLagging
        eval_time: 60m
        exp_alerts:
          - exp_labels: {job: "bad", severity: "warning"}
            exp_annotations: {summary: "The log archive of bad is more than 15 minutes behind."}

  - interval: 1m
    input_series:
      - series: raft_proxy_condition{job="raft-proxy", instance="a", name="read-only", severity="warning", remedy="docs/from-redis.md"}
        values: 0 1x9
      - series: raft_proxy_condition{job="raft-proxy", instance="a", name="no-leader", severity="critical", remedy="docs/troubleshooting.md"}
        values: 1x10
    alert_rule_test:
      - alertname: KiwiRaftCondition
        eval_time: 5m
      - alertname: KiwiRaftCondition
        eval_time: 7m
        exp_alerts:
          - exp_labels: { job: raft-proxy, name: read-only, severity: warning, remedy: docs/from-redis.md }
            exp_annotations: { summary: "raft-proxy has the condition read-only; see docs/from-redis.md." }
