# Unit tests of docs/alerts.yml, for promtool test rules.
rule_files: [../../../docs/alerts.yml]
tests:
  - name: a healthy cluster, and a dead target of another program, raise nothing
    interval: 1m
    input_series:
      - {series: 'up{job="quire", instance="a"}', values: 1+0x70}
      - {series: 'up{job="web", instance="w"}', values: 0+0x70}
      - {series: 'quire_active_controller{job="quire", instance="a"}', values: 1+0x70}
      - {series: 'quire_quorum_leader{job="quire", instance="a"}', values: 1+0x70}
      - {series: 'quire_offline_partitions{job="quire", instance="a"}', values: 0+0x70}
      - {series: 'quire_under_min_isr_partitions{job="quire", instance="a"}', values: 0+0x70}
      - {series: 'quire_findings_complete{job="quire", instance="a"}', values: 1+0x70}
      - {series: 'quire_group_topic_lag_seconds{job="quire", instance="a", group="g", topic="t"}', values: 30+0x70}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 70m, exp_samples: []}

  - name: slow writes are reported although their finding has gaps, but not for a short delay
    interval: 1m
    input_series:
      - {series: 'quire_finding{job="q", kind="slow_writes", level="warning", node="1"}', values: 1 1 1 stale 1 1 stale 1}
      - {series: 'quire_finding{job="q", kind="slow_writes", level="warning", node="2"}', values: 1 1 stale}
    promql_expr_test:
      - expr: count by (node) (ALERTS{alertname="QuireSlowWrites", alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{node="1"}', value: 1}]

  - name: a dead node is named, whatever its job is called
    interval: 1m
    input_series:
      - {series: 'up{job="kafka", instance="a"}', values: 1+0x10}
      - {series: 'up{job="kafka", instance="b"}', values: 1 1 0+0x8}
      - {series: 'quire_active_controller{job="kafka", instance="a"}', values: 1+0x10}
      - {series: 'quire_active_controller{job="kafka", instance="b"}', values: 0 0 stale}
    alert_rule_test:
      - {eval_time: 3m, alertname: QuireNodeDown}
      - {eval_time: 5m, alertname: QuireClusterDown}
      - eval_time: 5m
        alertname: QuireNodeDown
        exp_alerts:
          - exp_labels: {job: kafka, instance: b, severity: critical}
            exp_annotations:
              summary: Node b of kafka does not answer
              description: Start the node, or check its admin listener. quire cluster status shows what the cluster still survives.
              runbook_url: docs/how-to/troubleshoot.md#a-node-is-down

  - name: a dead cluster is one alert, also if it never ran or its targets have vanished
    interval: 1m
    input_series:
      - {series: 'up{job="quire-new", instance="a"}', values: 0+0x10}
      - {series: 'up{job="quire-new", instance="b"}', values: 0+0x10}
      - {series: 'up{job="pods", instance="c"}', values: 1 1 stale}
      - {series: 'quire_active_controller{job="pods", instance="c"}', values: 1 1 stale}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="QuireClusterDown", job="quire-new"}', value: 1}
          - {labels: '{alertname="QuireClusterDown", job="pods"}', value: 1}

  - name: a lost quorum is reported by the nodes that are left, and an election is not
    interval: 1m
    input_series:
      - {series: 'quire_quorum_leader{job="lost", instance="a"}', values: 1 -1+0x9}
      - {series: 'quire_offline_partitions{job="lost", instance="a"}', values: 0 4+0x9}
      - {series: 'quire_under_min_isr_partitions{job="lost", instance="a"}', values: 0 2+0x9}
      - {series: 'quire_quorum_leader{job="elects", instance="b"}', values: 1 1 1 1 -1 2+0x5}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="QuireQuorumLost", job="lost"}', value: 1}
          - {labels: '{alertname="QuirePartitionsRefuseWrites", job="lost"}', value: 1}

  - name: a journal that stays full or old is behind, and a busy one is not
    interval: 1m
    input_series:
      - {series: 'quire_journal_fill_ratio{job="q", instance="a", dir="/full"}', values: 1+0x10}
      - {series: 'quire_journal_oldest_entry_seconds{job="q", instance="a", dir="/old"}', values: 0+60x10}
      - {series: 'quire_journal_fill_ratio{job="q", instance="a", dir="/busy"}', values: 0.7+0x10}
      - {series: 'quire_journal_oldest_entry_seconds{job="q", instance="a", dir="/busy"}', values: 60+0x10}
    promql_expr_test:
      - expr: count by (alertname, dir) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="QuireJournalBehind", dir="/full"}', value: 1}
          - {labels: '{alertname="QuireJournalBehind", dir="/old"}', value: 1}

  - name: a dead broker that is also a voter has one alert for both, and a dead controller has its own
    interval: 1m
    input_series:
      - {series: 'quire_finding{job="q", instance="a", kind="broker", level="problem", node="3"}', values: 1+0x9}
      - {series: 'quire_finding{job="q", instance="a", kind="quorum", level="problem", node="3"}', values: 1+0x9}
      - {series: 'quire_finding{job="q", instance="a", kind="quorum", level="problem", node="9"}', values: 1+0x9}
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="QuireBrokerUnavailable", node="3"}', value: 1}
          - {labels: '{alertname="QuireQuorumDegraded", node="9"}', value: 1}

  - name: a mirror that is dead, gone or never starts is missed while copies exist, and is not taken for a node
    interval: 1m
    input_series:
      - {series: 'quire_active_controller{job="quire", instance="a"}', values: 1+0x10}
      - {series: 'quire_mirrored_topics{job="quire", instance="a"}', values: 2+0x10}
      - {series: 'quire_leader_partitions{job="quire", instance="a"}', values: 1+0x10}
      - {series: 'quire_mirrored_topics{job="quire", instance="b"}', values: 2+0x10}
      - {series: 'quire_leader_partitions{job="quire", instance="b"}', values: 1+0x10}
      - {series: 'up{job="quire", instance="m", component="mirror"}', values: 1 0+0x9}
      - {series: 'quire_mirror_copied_bytes_total{job="quire", instance="m", component="mirror"}', values: 5 stale}
      - {series: 'quire_mirrored_topics{job="quire-controller", instance="c"}', values: 2+0x10}
      - {series: 'quire_leader_partitions{job="quire-controller", instance="c"}', values: 0+0x10}
      - {series: 'quire_mirrored_topics{job="gone", instance="a"}', values: 2+0x10}
      - {series: 'quire_leader_partitions{job="gone", instance="a"}', values: 1+0x10}
      - {series: 'quire_mirrored_topics{job="starting", instance="a"}', values: 2+0x10}
      - {series: 'quire_leader_partitions{job="starting", instance="a"}', values: 1+0x10}
      - {series: 'up{job="starting", instance="m", component="mirror"}', values: 1+0x10}
      - {series: 'quire_mirrored_topics{job="idle", instance="a"}', values: 2+0x10}
      - {series: 'quire_leader_partitions{job="idle", instance="a"}', values: 1+0x10}
      - {series: 'quire_mirror_copied_bytes_total{job="idle", instance="m", component="mirror"}', values: 0+0x10}
      - {series: 'quire_mirrored_topics{job="quire-promoted", instance="a"}', values: 2 stale}
      - {series: 'quire_leader_partitions{job="quire-promoted", instance="a"}', values: 1+0x10}
      - {series: 'up{job="quire-promoted", instance="m", component="mirror"}', values: 1 0+0x9}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="QuireMirrorDown", job="quire"}', value: 1}
          - {labels: '{alertname="QuireMirrorDown", job="gone"}', value: 1}
          - {labels: '{alertname="QuireMirrorDown", job="starting"}', value: 1}

  - name: a copy that lags, has stopped or has a warning raises one alert
    interval: 1m
    input_series:
      - {series: 'quire_mirror_lag_seconds{job="q", instance="m", topic="current"}', values: 1+0x20}
      - {series: 'quire_mirror_lag_seconds{job="q", instance="m", topic="slow"}', values: 0+30x20}
      - {series: 'quire_mirror_lag_seconds{job="q", instance="m", topic="stopped"}', values: 0+60x20}
      - {series: 'quire_finding{job="q", instance="a", kind="mirror", level="problem", topic="stopped"}', values: 1+0x20}
      - {series: 'quire_finding{job="q", instance="b", kind="mirror", level="problem", topic="stopped"}', values: 1+0x20}
      - {series: 'quire_finding{job="q", instance="a", kind="mirror", level="warning", topic="opening"}', values: 1+0x20}
      - {series: 'quire_mirror_failures{job="q", instance="m"}', values: 1+0x20}
    promql_expr_test:
      - expr: count by (alertname, topic) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="QuireMirrorLagging", topic="slow"}', value: 1}
          - {labels: '{alertname="QuireMirrorStopped", topic="stopped"}', value: 1}
          - {labels: '{alertname="QuireMirrorNeedsAttention", topic="opening"}', value: 1}
          - {labels: '{alertname="QuireMirrorNeedsAttention"}', value: 1}

  - name: tables that are behind, or whose command is down
    interval: 1m
    input_series:
      - {series: 'quire_active_controller{job="quire", instance="a"}', values: 1+0x20}
      - {series: 'up{job="quire", instance="t", component="tables"}', values: 0+0x20}
      - {series: 'quire_table_lag_seconds{job="quire", instance="u", topic="stopped"}', values: 0+60x20}
      - {series: 'quire_table_lag_seconds{job="quire", instance="u", topic="quiet"}', values: 30+0x20}
    promql_expr_test:
      - expr: count by (alertname, topic) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="QuireTableBehind", topic="stopped"}', value: 1}
          - {labels: '{alertname="QuireTableBehind"}', value: 1}

  - name: maintenance is not critical
    interval: 1m
    input_series:
      - {series: 'quire_finding{job="quire", instance="a", kind="broker", level="warning", node="3"}', values: 1+0x20}
      - {series: 'quire_finding{job="quire", instance="a", kind="quorum", level="warning", node="3"}', values: 1+0x20}
    promql_expr_test:
      - {expr: 'ALERTS{severity="critical"}', eval_time: 20m, exp_samples: []}

  - name: findings and lags name their subjects, once for all nodes that report them
    interval: 1m
    input_series:
      - {series: 'quire_finding{job="q", instance="a", kind="disk_unavailable", level="problem", node="1", directory="/data"}', values: 1+0x40}
      - {series: 'quire_finding{job="q", instance="a", kind="broker", level="problem", node="3"}', values: 1+0x40}
      - {series: 'quire_finding{job="q", instance="b", kind="broker", level="problem", node="3"}', values: 1+0x40}
      - {series: 'quire_finding{job="q", instance="a", kind="backup", level="warning"}', values: 1+0x40}
      - {series: 'quire_group_topic_lag_seconds{job="q", instance="a", group="billing", topic="orders"}', values: 0+60x40}
      # A group that keeps up with a copy of old records.
      - {series: 'quire_group_topic_lag_seconds{job="q", instance="a", group="copy", topic="orders"}', values: 86400+0x40}
      - {series: 'quire_group_topic_wait_seconds{job="q", instance="a", group="copy", topic="orders"}', values: 1+0x40}
      - {series: 'quire_finding{job="q", instance="a", kind="clock", level="warning", node="2"}', values: 1+0x40}
      - {series: 'quire_finding{job="q", instance="a", kind="restarting", level="warning", node="4"}', values: 1+0x40}
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="QuireDiskUnavailable", node="1"}', value: 1}
          - {labels: '{alertname="QuireBrokerUnavailable", node="3"}', value: 1}
          - {labels: '{alertname="QuireBackupNeedsAttention"}', value: 1}
          - {labels: '{alertname="QuireGroupLagging"}', value: 1}
          - {labels: '{alertname="QuireClockWrong", node="2"}', value: 1}
          - {labels: '{alertname="QuireNodeRestarting", node="4"}', value: 1}
    alert_rule_test:
      - eval_time: 5m
        alertname: QuireDiskUnavailable
        exp_alerts:
          - exp_labels: {job: q, node: "1", directory: /data, severity: critical}
            exp_annotations:
              summary: /data on broker 1 takes no writes
              description: quire doctor says whether the disk is full, refuses writes, is stalled or has failed.
              runbook_url: docs/how-to/troubleshoot.md#a-full-disk
      - eval_time: 20m
        alertname: QuireGroupLagging
        exp_alerts:
          - exp_labels: {job: q, group: billing, topic: orders, severity: warning}
            exp_annotations:
              summary: Group billing is 20m 0s behind on topic orders
              description: quire group describe says whether it is stuck or held back by a quota. Otherwise start or add consumers.
              runbook_url: docs/how-to/troubleshoot.md#a-group-falls-behind

  - name: an application has trouble on two brokers
    interval: 1m
    input_series:
      - {series: 'quire_application_finding{job="q", instance="a", kind="logins_failing", user="shop"}', values: 1+0x10}
      - {series: 'quire_application_finding{job="q", instance="b", kind="logins_failing", user="shop"}', values: 1+0x10}
    alert_rule_test:
      - eval_time: 8m
        alertname: QuireApplicationTrouble
        exp_alerts:
          - exp_labels: {job: q, kind: logins_failing, user: shop, severity: warning}
            exp_annotations:
              summary: 'An application (shop) has trouble: logins_failing'
              description: quire client list names the client, the cause and the remedy. The cluster itself may be healthy.
              runbook_url: docs/how-to/troubleshoot.md#an-application-does-not-work
