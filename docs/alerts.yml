# Prometheus alert rules for the findings in docs/reference/console.md. Add this file to rule_files, and scrape every node.
groups:
  - name: quire
    rules:
      - alert: QuireQuorumDegraded
        expr: quire_findings{kind="quorum"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The controller quorum is degraded
          description: &details The web console and quire doctor --bootstrap-server name the cause and the fix.
      - alert: QuireBrokerUnavailable
        expr: quire_findings{kind="broker"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A broker is unavailable
          description: *details
      - alert: QuireReplicasOutOfSync
        expr: quire_findings{kind="partitions"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Replicas are out of sync
          description: *details
      - alert: QuireCorruption
        expr: quire_findings{kind="corruption"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A log is corrupt or cannot be opened
          description: *details
      - alert: QuireDiskUnavailable
        expr: quire_findings{kind="disk_unavailable"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A disk takes no writes
          description: *details
      - alert: QuireInternalTopicLacksReplicas
        expr: quire_findings{kind="internal_replicas"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: An internal topic has too few replicas
          description: *details
      - alert: QuireBackupNeedsAttention
        expr: quire_findings{kind="backup"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: A backup is overdue, or a restore is not complete
          description: *details
      - alert: QuireDiskFilling
        expr: quire_findings{kind="disk_filling"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A disk is filling
          description: *details
      - alert: QuireRetentionOverdue
        expr: quire_findings{kind="retention_overdue"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Data outlives its retention
          description: *details
      - alert: QuireRetentionHeld
        expr: quire_findings{kind="retention_held"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Retention waits for a group
          description: *details
      - alert: QuireRetentionIgnored
        expr: quire_findings{kind="retention_ignored"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A replica ignores a retention setting
          description: *details
      - alert: QuireFutureTimestamps
        expr: quire_findings{kind="future_timestamps"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Future timestamps block retention
          description: *details
      - alert: QuireGroupNearRetention
        expr: quire_findings{kind="group_near_retention"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A group is falling behind retention
          description: *details
      - alert: QuireCompactionStalled
        expr: quire_findings{kind="compaction_stalled"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A compacted topic does not shrink
          description: *details
      - alert: QuireRecordsTooLarge
        expr: quire_findings{kind="records_too_large"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Records were refused as too large
          description: *details
      - alert: QuireKeysMoved
        expr: quire_findings{kind="keys_moved"} > 0
        for: 5m
        labels: {severity: info}
        annotations:
          summary: Added partitions moved keys
          description: *details
      - alert: QuireDeadLetters
        expr: quire_findings{kind="dead_letters"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A share group's dead letters are not written
          description: *details
      - alert: QuireStrayDirectories
        expr: quire_findings{kind="stray_directories"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: A broker keeps records outside any replica
          description: *details
      - alert: QuireRemoteStorage
        expr: quire_findings{kind="remote_storage"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Remote storage fails
          description: *details
      - alert: QuireHangingTransaction
        expr: quire_findings{kind="hanging_transaction"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A transaction is hanging
          description: *details
      - alert: QuirePartitionsRefuseWrites
        expr: quire_offline_partitions * quire_active_controller + quire_under_min_isr_partitions > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Partitions are offline or below min.insync.replicas
          description: *details
      - alert: QuireCertificateExpires
        expr: quire_tls_certificate_expiry_days < 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A TLS certificate expires within 30 days
          description: Replace the file of the {{ $labels.store }} of listener {{ $labels.listener }}. The node reloads it.
