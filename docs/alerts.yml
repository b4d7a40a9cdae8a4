# Prometheus alert rules for Quire. Scrape every node, with one job per cluster. Each runbook_url is a path in Quire's source tree.
# A target counts as a Quire node if its job's name contains "quire", or if it has served Quire's metrics in the last week.
# Give quire mirror run the job of the cluster that it writes to, and the label component="mirror", so that it does not count as a node.
# Give quire table run the label component="tables".
groups:
  - name: quire
    rules:
      - alert: QuireNodeDown
        expr: |
          (up{job=~".*quire.*", component!~"mirror|tables"} == 0 or (up == 0 and on (job, instance) present_over_time(quire_active_controller[7d])))
          and on (job) quire_active_controller
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} of {{ $labels.job }} does not answer
          description: Start the node, or check its admin listener. quire cluster status shows what the cluster still survives.
          runbook_url: docs/how-to/troubleshoot.md#a-node-is-down
      - alert: QuireClusterDown
        expr: |
          (group by (job) (up{job=~".*quire.*", component!~"mirror|tables"}) or group by (job) (present_over_time(quire_active_controller[7d])))
          unless group by (job) (quire_active_controller)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node of {{ $labels.job }} answers
          description: Start the nodes, or check that Prometheus reaches their admin listeners.
          runbook_url: docs/how-to/troubleshoot.md#a-node-is-down
      - alert: QuireQuorumLost
        expr: max by (job) (quire_quorum_leader) < 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.job }} has no active controller'
          description: Nothing fails over until a majority of the voters runs. quire cluster status names those that are down.
          runbook_url: docs/how-to/troubleshoot.md#the-quorum-is-lost
      - alert: QuireQuorumDegraded
        expr: |
          max by (job, node) (quire_finding{kind="quorum", level="problem"})
          unless on (job, node) quire_finding{kind="broker", level="problem"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ with $labels.node }}Voter {{ . }}{{ else }}The quorum{{ end }} of {{ $labels.job }} has a problem'
          description: quire cluster status names the cause and the fix. Stop no other voter meanwhile.
          runbook_url: docs/how-to/troubleshoot.md#a-node-is-down
      - alert: QuireQuorumAtRisk
        expr: max by (job, node) (quire_finding{kind="quorum", level="warning"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: '{{ with $labels.node }}Voter {{ . }}{{ else }}The quorum{{ end }} of {{ $labels.job }} needs attention'
          description: A voter is behind or in maintenance, or the quorum survives no failure. quire cluster status says which.
          runbook_url: docs/how-to/nodes.md
      - alert: QuireBrokerUnavailable
        expr: max by (job, node) (quire_finding{kind="broker", level="problem"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Broker {{ $labels.node }} of {{ $labels.job }} is unavailable
          description: quire cluster status says whether it is down or unfit, and what to do. Stop no other node meanwhile.
          runbook_url: docs/how-to/troubleshoot.md#a-node-is-down
      - alert: QuirePartitionsRefuseWrites
        expr: max by (job) (quire_offline_partitions) + sum by (job) (quire_under_min_isr_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Partitions of {{ $labels.job }} are offline or take no writes with acks=all ({{ $value }} in all)
          description: quire cluster status names the partitions, and the brokers that they wait for.
          runbook_url: docs/how-to/troubleshoot.md#a-partition-has-no-leader
      - alert: QuireNoCommits
        expr: max by (job) (quire_finding{kind="no_commits"})
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: A partition of {{ $labels.job }} commits no records
          description: quire cluster status names its leader, and the followers that it waits for.
          runbook_url: docs/how-to/troubleshoot.md#a-broker-is-unfit
      - alert: QuireOutOfDescriptors
        expr: max by (job, node) (quire_finding{kind="descriptors"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.job }} is running out of file descriptors
          description: Raise its limit with ulimit -n or LimitNOFILE, and look for a client that leaks connections.
          runbook_url: docs/how-to/troubleshoot.md#clients-fail
      - alert: QuireConnectionLimit
        expr: max by (job, node) (quire_finding{kind="connection_limit"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.job }} takes no more connections
          description: Stop a client that leaks connections, or raise max.connections.
          runbook_url: docs/how-to/troubleshoot.md#new-connections-hang
      - alert: QuireReplicasOutOfSync
        expr: max by (job, node) (quire_finding{kind="partitions"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Replicas on broker {{ $labels.node }} of {{ $labels.job }} are out of sync
          description: quire cluster status names the partitions, and quire explain leader says why each is behind.
          runbook_url: docs/how-to/troubleshoot.md#a-node-is-down
      - alert: QuireCorruption
        expr: max by (job, node, topic) (quire_finding{kind="corruption"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A log{{ with $labels.topic }} of topic {{ . }}{{ end }} on broker {{ $labels.node }} is corrupt or cannot be opened
          description: quire doctor names the file and the repair.
          runbook_url: docs/how-to/troubleshoot.md#a-segment-is-corrupt
      - alert: QuireRecordsLost
        expr: max by (job, topic) (quire_unacknowledged_losses > 0 or quire_finding{kind="records_lost"})
        labels: {severity: critical}
        annotations:
          summary: '{{ with $labels.topic }}Topic {{ . }}{{ else }}The cluster{{ end }} may have lost acknowledged records'
          description: quire cluster losses names the offsets and the cause. The alert ends with quire cluster losses --acknowledge.
          runbook_url: docs/how-to/troubleshoot.md#records-were-lost
      - alert: QuireDiskUnavailable
        expr: max by (job, node, directory) (quire_finding{kind="disk_unavailable"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ or $labels.directory "A disk" }} on broker {{ $labels.node }} takes no writes'
          description: quire doctor says whether the disk is full, refuses writes, is stalled or has failed.
          runbook_url: docs/how-to/troubleshoot.md#a-full-disk
      - alert: QuireDiskSlow
        expr: max by (job, node, directory) (quire_finding{kind="disk_slow"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Each fsync in {{ $labels.directory }} on broker {{ $labels.node }} takes seconds
          description: Durable writes wait for it. Check the device with dmesg and iostat -x.
          runbook_url: docs/how-to/troubleshoot.md#a-stalled-or-slow-disk
      - alert: QuireSlowWrites
        expr: max by (job, node) (max_over_time(quire_finding{kind="slow_writes"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Writes keep waiting for broker {{ $labels.node }}
          description: quire cluster status says how long they wait, and whether the broker is busier than its peers.
          runbook_url: docs/how-to/troubleshoot.md#writes-wait-for-a-broker
      - alert: QuireSchemaRegistry
        expr: max by (job) (quire_finding{kind="schema_registry"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The schema registry of {{ $labels.job }} cannot read its topic, or some of its records
          description: quire cluster status names the cause.
          runbook_url: docs/how-to/schemas.md#watch-the-registry
      - alert: QuireMemoryLow
        expr: max by (job, node) (quire_finding{kind="memory"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.job }} is running out of memory
          description: Raise its limit, or look for clients that keep making new producers or groups.
          runbook_url: docs/how-to/cluster.md#sizing
      - alert: QuireDeletionsWait
        expr: max by (job, node) (quire_finding{kind="deletions_wait"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.node }} of {{ $labels.job }} deletes and compacts nothing
          description: The controllers do not commit its deletions. Start a majority of them, or free space on their disks.
          runbook_url: docs/how-to/troubleshoot.md#the-quorum-is-lost
      - alert: QuireDiskFilling
        expr: max by (job, node, directory) (quire_finding{kind="disk_filling"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.directory }} on broker {{ $labels.node }} will be full within 6 hours'
          description: quire doctor names the topic that grows fastest, or says that another program fills the disk.
          runbook_url: docs/how-to/troubleshoot.md#a-full-disk
      - alert: QuireJournalBehind
        expr: quire_journal_fill_ratio > 0.9 or quire_journal_oldest_entry_seconds > 180
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The journal in {{ $labels.dir }} on {{ $labels.instance }} is full, or keeps records for too long
          description: Durable writes are slower, and deleted records stay on the disk. The disk is too slow, full or failing.
          runbook_url: docs/how-to/troubleshoot.md#the-journal-is-behind
      - alert: QuireApplicationTrouble
        expr: max by (job, kind, user, group, topic) (max_over_time(quire_application_finding[1m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'An application{{ with or $labels.group $labels.user }} ({{ . }}){{ end }} has trouble: {{ $labels.kind }}'
          description: quire client list names the client, the cause and the remedy. The cluster itself may be healthy.
          runbook_url: docs/how-to/troubleshoot.md#an-application-does-not-work
      - alert: QuireGroupLagging
        expr: max by (job, group, topic) (quire_group_topic_wait_seconds or quire_group_topic_lag_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind on topic {{ $labels.topic }}
          description: quire group describe says whether it is stuck or held back by a quota. Otherwise start or add consumers.
          runbook_url: docs/how-to/troubleshoot.md#a-group-falls-behind
      - alert: QuireGroupLagUnknown
        expr: max by (job, group, topic) (quire_group_topic_lag_unknown_partitions)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The lag of group {{ $labels.group }} on topic {{ $labels.topic }} is unknown
          description: A partition has no leader that answers. Run quire explain leader {{ $labels.topic }}.
          runbook_url: docs/how-to/troubleshoot.md#a-partition-has-no-leader
      - alert: QuireGroupNearRetention
        expr: max by (job, group, topic) (quire_finding{kind="group_near_retention"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Retention of topic {{ $labels.topic }} deletes what group {{ $labels.group }} has not read, or soon will
          description: Start or add consumers, or raise the topic's retention. Delete the group if it is unused.
          runbook_url: docs/how-to/troubleshoot.md#a-group-falls-behind
      - alert: QuireGroupBeyondEnd
        expr: max by (job, group, topic) (quire_finding{kind="group_beyond_end"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Group {{ $labels.group }} is beyond the end of topic {{ $labels.topic }}, and may skip new records
          description: Stop its consumers, and move it back with quire group reset.
          runbook_url: docs/how-to/troubleshoot.md
      - alert: QuireInternalTopicLacksReplicas
        expr: max by (job, topic) (quire_finding{kind="internal_replicas"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The internal topic {{ $labels.topic }} has too few replicas
          description: Run quire topic set-replication {{ $labels.topic }} 3.
          runbook_url: docs/how-to/nodes.md#rebalance
      - alert: QuireMigrationUnfinished
        expr: max by (job) (quire_finding{kind="no_log_limits"})
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: Files that one broker of {{ $labels.job }} loses can delete records on all replicas
          description: Run quire cluster status. It names the node to upgrade, or the metadata.version to raise.
          runbook_url: docs/how-to/migrating.md#4-raise-the-metadata-version
      - alert: QuireSignOnGivesWrongRights
        expr: max by (job) (quire_finding{kind="sign_on"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Accounts of the identity provider may get the wrong rights in {{ $labels.job }}
          description: Run quire cluster status. It names the listener or the ACLs, and the setting to add.
          runbook_url: docs/how-to/console.md#single-sign-on
      - alert: QuireMisspeltSetting
        expr: max by (job, node) (quire_finding{kind="misspelt_setting"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.job }} ignores a misspelt durability setting
          description: Run quire cluster status. It names the setting to correct.
          runbook_url: docs/how-to/upgrade.md#before-you-start
      - alert: QuireBackupNeedsAttention
        expr: max by (job) (quire_finding{kind="backup"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The last backup of {{ $labels.job }} is too old, or a restore is not complete
          description: Run quire backup create, and check its schedule. quire doctor names the topics of an unfinished restore.
          runbook_url: docs/how-to/backup.md#make-backups
      - alert: QuireTableBehind
        expr: max by (job, topic) (quire_table_lag_seconds) > 600 or max by (job) (up{component="tables"}) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The tables {{ with $labels.topic }}of topic {{ . }} {{ end }}in {{ $labels.job }} are not current
          description: The output of quire table run says why. While a table fails, it may also keep erased keys.
          runbook_url: docs/how-to/tables.md#when-a-table-stops
      - alert: QuireMirrorDown
        # Only brokers count, because separate controllers may have a job of their own.
        expr: max by (job) (quire_mirrored_topics and quire_leader_partitions > 0) unless on (job) quire_mirror_copied_bytes_total
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The mirror into {{ $labels.job }} does not run, or is not scraped
          description: Start quire mirror run with --metrics-listener, and scrape it in this job. Promote or delete copies that need no mirror.
          runbook_url: docs/how-to/standby.md#watch-the-mirror
      - alert: QuireMirrorLagging
        expr: max by (job, topic) (quire_mirror_lag_seconds) > 60 unless on (job, topic) quire_finding{kind="mirror", level="problem"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The copy of topic {{ $labels.topic }} in {{ $labels.job }} is {{ $value | humanizeDuration }} behind
          description: quire mirror status says what it waits for. Check the source, the network and --throttle.
          runbook_url: docs/how-to/standby.md#watch-the-mirror
      - alert: QuireMirrorStopped
        expr: max by (job, topic) (quire_finding{kind="mirror", level="problem"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The mirror of topic {{ $labels.topic }} into {{ $labels.job }} has stopped
          description: quire mirror status names the cause and the fix. The copy keeps its records.
          runbook_url: docs/how-to/standby.md#when-a-topic-stops
      - alert: QuireMirrorNeedsAttention
        expr: max by (job, topic) (quire_finding{kind="mirror", level="warning"}) or max by (job) (quire_mirror_failures) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The mirror {{ with $labels.topic }}of topic {{ . }} {{ end }}in {{ $labels.job }} needs attention
          description: The mirror reports a finding, or a promotion or failover is not complete. quire mirror status says which.
          runbook_url: docs/how-to/standby.md#watch-the-mirror
      - alert: QuireRetentionOverdue
        expr: max by (job, topic) (quire_finding{kind="retention_overdue"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Records of topic {{ $labels.topic }} outlive their retention
          description: Run quire explain retention {{ $labels.topic }}.
          runbook_url: docs/how-to/retention.md#delete-records-by-a-deadline
      - alert: QuireRetentionHeld
        expr: max by (job, group, topic) (quire_finding{kind="retention_held"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Retention of topic {{ $labels.topic }} waits for group {{ $labels.group }}
          description: Start the group's consumers. quire explain retention {{ $labels.topic }} says when the cap is reached.
          runbook_url: docs/how-to/retention.md#keep-records-until-a-group-has-read-them
      - alert: QuireRetentionIgnored
        expr: max by (job, topic) (quire_finding{kind="retention_ignored"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A replica of topic {{ $labels.topic }} ignores a retention setting
          description: Upgrade the broker that quire doctor names, or move the replica.
          runbook_url: docs/how-to/upgrade.md
      - alert: QuireFutureTimestamps
        expr: max by (job, topic) (quire_finding{kind="future_timestamps"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Future timestamps block the retention of topic {{ $labels.topic }}
          description: Correct the producer's clock, and lower message.timestamp.after.max.ms.
          runbook_url: docs/how-to/monitor.md#findings
      - alert: QuireCompactionStalled
        expr: max by (job, topic) (quire_finding{kind="compaction_stalled"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The compacted topic {{ $labels.topic }} does not shrink
          description: Run quire explain compaction {{ $labels.topic }}.
          runbook_url: docs/how-to/monitor.md#findings
      - alert: QuireRecordsTooLarge
        expr: max by (job, topic) (quire_finding{kind="records_too_large"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Topic {{ $labels.topic }} refused records as too large
          description: Raise the topic's max.message.bytes, or send smaller batches.
          runbook_url: docs/how-to/troubleshoot.md
      - alert: QuireSchemaValidation
        expr: max by (job, topic) (quire_finding{kind="schema_validation"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Topic {{ $labels.topic }} refused or counted records that fit no registered schema, or cannot be checked
          description: Run quire cluster status for the reason.
          runbook_url: docs/how-to/schemas.md#refuse-records-without-a-schema
      - alert: QuireKeysMoved
        expr: max by (job, topic) (quire_finding{kind="keys_moved"})
        for: 5m
        labels: {severity: info}
        annotations:
          summary: Added partitions moved the keys of topic {{ $labels.topic }}
          description: Where order per key matters, let consumers finish the older records first.
          runbook_url: docs/how-to/repartition.md
      - alert: QuireRecordsGivenUp
        expr: max by (job, group, topic) (quire_finding{kind="records_given_up"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Share group {{ $labels.group }} has given up records of topic {{ $labels.topic }}
          description: Repair its consumers, and give it a dead-letter topic, from which such records can be sent back.
          runbook_url: docs/how-to/share-groups.md#outlast-an-outage
      - alert: QuireDeadLetters
        expr: max by (job, group) (quire_finding{kind="dead_letters"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Dead letters of share group {{ $labels.group }} are not written
          description: quire doctor names the cause.
          runbook_url: docs/how-to/share-groups.md#when-a-dead-letter-cannot-be-written
      - alert: QuireStrayDirectories
        expr: max by (job, node) (quire_finding{kind="stray_directories"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.node }} of {{ $labels.job }} keeps records outside any replica
          description: If the records are not needed, run quire erase strays.
          runbook_url: docs/how-to/retention.md#stray-directories
      - alert: QuireRemoteStorage
        expr: max by (job, topic) (quire_finding{kind="remote_storage"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Remote storage fails for {{ with $labels.topic }}topic {{ . }} of {{ end }}{{ $labels.job }}
          description: Check the store, remote.log.storage.url and the brokers' credentials.
          runbook_url: docs/how-to/retention.md#if-the-store-fails
      - alert: QuireHangingTransaction
        expr: max by (job, topic) (quire_finding{kind="hanging_transaction"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A transaction on topic {{ $labels.topic }} is hanging
          description: quire doctor prints the command that aborts it.
          runbook_url: docs/how-to/troubleshoot.md
      - alert: QuireCertificateExpires
        expr: quire_tls_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A certificate of listener {{ $labels.listener }} on {{ $labels.instance }} expires within 30 days
          description: Replace the file of the {{ $labels.store }}. The node reloads it.
          runbook_url: docs/how-to/security.md#renew-a-certificate
      - alert: QuireCertificateExpired
        expr: max by (job, node) (quire_finding{kind="certificate",level="problem"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A certificate of node {{ $labels.node }} of {{ $labels.job }} has expired
          description: New connections fail. quire doctor names the listener. Replace its keystore, which the node reloads.
          runbook_url: docs/how-to/security.md#renew-a-certificate
      - alert: QuireClockWrong
        expr: max by (job, node) (quire_finding{kind="clock"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clock of node {{ $labels.node }} of {{ $labels.job }} differs from the others
          description: quire doctor says by how much. Check the time synchronization of its host.
          runbook_url: docs/how-to/troubleshoot.md#a-clock-is-wrong
      - alert: QuireNodeRestarting
        expr: max by (job, node) (quire_finding{kind="restarting"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.job }} keeps restarting
          description: Read the end of its log before each start, and check its memory limit and its liveness probe.
          runbook_url: docs/how-to/troubleshoot.md#a-node-keeps-restarting
      - alert: QuireChecksIncomplete
        expr: quire_findings_complete == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} of {{ $labels.job }} has not checked all its logs and groups
          description: Its findings may be missing. Check its disks, and run quire doctor.
          runbook_url: docs/how-to/monitor.md#findings
      - alert: QuireTooManyGroups
        expr: max by (job, node) (quire_finding{kind="too_many_groups"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.node }} of {{ $labels.job }} does not monitor the lag of some groups
          description: Delete unused groups, or raise metrics.groups.max and the memory limit.
          runbook_url: docs/how-to/monitor.md#large-clusters
      - alert: QuireMetricsOmitPartitions
        expr: quire_log_series_omitted_partitions + quire_group_series_omitted_partitions > 0
        for: 1h
        labels: {severity: info}
        annotations:
          summary: Node {{ $labels.instance }} of {{ $labels.job }} has more partitions than series for them
          description: The totals by topic and group are complete. For every partition, raise metrics.partitions.max.
          runbook_url: docs/how-to/monitor.md#large-clusters
