# promtool test rules alerts_test.yml
#
# In each test the alert is quiet at first. Later it fires for job "a", and stays quiet for the series of job "b".
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  # Weir is recognized by its metrics or by the job's name. Other targets are quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_build_info{job="a", instance="n1"}', values: 1x9 stale}
      - {series: 'up{job="a", instance="n1"}', values: 1x9 0x20}
      - {series: 'up{job="weir", instance="n3"}', values: 1x9 0x20}
      - {series: 'up{job="b", instance="n2"}', values: 0x30}
    alert_rule_test:
      - {alertname: WeirNodeDown, eval_time: 10m, exp_alerts: []}
      - alertname: WeirNodeDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, job: a, instance: n1}
            exp_annotations:
              summary: "Node n1 does not answer scrapes."
              runbook_url: docs/monitoring.md#weirnodedown
          - exp_labels: {severity: critical, job: weir, instance: n3}
            exp_annotations:
              summary: "Node n3 does not answer scrapes."
              runbook_url: docs/monitoring.md#weirnodedown

  # A short episode and a Kafka cluster are quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_build_info{job="a", instance="n1"}', values: 1x90}
      - {series: 'weir_build_info{job="b", instance="n2"}', values: 1x90}
      - {series: 'kafka_controller_kafkacontroller_fencedbrokercount{job="a", instance="n1"}', values: 0x9 2x20}
      - {series: 'kafka_controller_kafkacontroller_fencedbrokercount{job="b", instance="n2"}', values: 0x14 2 0x14}
      - {series: 'kafka_controller_kafkacontroller_fencedbrokercount{job="kafka", instance="k"}', values: 2x30}
    alert_rule_test:
      - {alertname: WeirNodeFenced, eval_time: 9m, exp_alerts: []}
      - alertname: WeirNodeFenced
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: a}
            exp_annotations:
              summary: "Brokers without contact to the controller: 2."
              runbook_url: docs/monitoring.md#weirnodefenced

  # A controller that moves to another node is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_build_info{job="a", instance="n1"}', values: 1x90}
      - {series: 'weir_build_info{job="b", instance="n2"}', values: 1x90}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="a", instance="n1"}', values: 1x9 0x20}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="b", instance="n2"}', values: 1x9 0x20}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="b", instance="n3"}', values: 0x9 1x20}
    alert_rule_test:
      - {alertname: WeirNoController, eval_time: 9m, exp_alerts: []}
      - alertname: WeirNoController
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: a}
            exp_annotations:
              summary: "The cluster has no controller."
              runbook_url: docs/monitoring.md#weirnocontroller

  # A short episode and a Kafka cluster are quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_build_info{job="a", instance="n1"}', values: 1x90}
      - {series: 'weir_build_info{job="b", instance="n2"}', values: 1x90}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="a", instance="n1"}', values: 0x9 2x20}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="b", instance="n2"}', values: 0x14 2 0x14}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="kafka", instance="k"}', values: 2x30}
    alert_rule_test:
      - {alertname: WeirOfflinePartitions, eval_time: 9m, exp_alerts: []}
      - alertname: WeirOfflinePartitions
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, job: a}
            exp_annotations:
              summary: "Partitions without a leader: 2."
              runbook_url: docs/monitoring.md#weirofflinepartitions

  # A short episode and a Kafka cluster are quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_build_info{job="a", instance="n1"}', values: 1x90}
      - {series: 'weir_build_info{job="b", instance="n2"}', values: 1x90}
      - {series: 'kafka_server_replicamanager_underminisrpartitioncount{job="a", instance="n1"}', values: 0x9 2x20}
      - {series: 'kafka_server_replicamanager_underminisrpartitioncount{job="b", instance="n2"}', values: 0x14 2 0x14}
      - {series: 'kafka_server_replicamanager_underminisrpartitioncount{job="kafka", instance="k"}', values: 2x30}
    alert_rule_test:
      - {alertname: WeirUnderMinIsr, eval_time: 9m, exp_alerts: []}
      - alertname: WeirUnderMinIsr
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, job: a}
            exp_annotations:
              summary: "Partitions that reject acks=all: 2."
              runbook_url: docs/monitoring.md#weirunderminisr

  # A short episode and a Kafka cluster are quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_build_info{job="a", instance="n1"}', values: 1x90}
      - {series: 'weir_build_info{job="b", instance="n2"}', values: 1x90}
      - {series: 'kafka_server_replicamanager_underreplicatedpartitions{job="a", instance="n1"}', values: 0x9 2x20}
      - {series: 'kafka_server_replicamanager_underreplicatedpartitions{job="b", instance="n2"}', values: 0x14 2 0x14}
      - {series: 'kafka_server_replicamanager_underreplicatedpartitions{job="kafka", instance="k"}', values: 2x30}
    alert_rule_test:
      - {alertname: WeirUnderReplicatedPartitions, eval_time: 9m, exp_alerts: []}
      - alertname: WeirUnderReplicatedPartitions
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: a}
            exp_annotations:
              summary: "Partitions with an out-of-sync replica: 2."
              runbook_url: docs/monitoring.md#weirunderreplicatedpartitions

  # A disk that stays at the same level is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_disk_size_bytes{job="a", instance="n1"}', values: 1000x90}
      - {series: 'weir_disk_size_bytes{job="b", instance="n2"}', values: 1000x90}
      - {series: 'weir_disk_free_bytes{job="a", instance="n1"}', values: 600-3x90}
      - {series: 'weir_disk_free_bytes{job="b", instance="n2"}', values: 200x90}
    alert_rule_test:
      - {alertname: WeirDiskFilling, eval_time: 30m, exp_alerts: []}
      - alertname: WeirDiskFilling
        eval_time: 60m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, instance: n1}
            exp_annotations:
              summary: "The disk of n1 will be full within 6 hours."
              runbook_url: docs/monitoring.md#weirdiskfilling

  # A full cache is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_memory_allowed_bytes{job="a", instance="n1", kind="offsets"}', values: 1000x30}
      - {series: 'weir_memory_allowed_bytes{job="a", instance="n1", kind="log_cache"}', values: 1000x30}
      - {series: 'weir_memory_used_bytes{job="a", instance="n1", kind="offsets"}', values: 700x9 900x20}
      - {series: 'weir_memory_used_bytes{job="a", instance="n1", kind="log_cache"}', values: 1000x30}
    alert_rule_test:
      - {alertname: WeirMemoryAlmostFull, eval_time: 9m, exp_alerts: []}
      - alertname: WeirMemoryAlmostFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, instance: n1, kind: offsets}
            exp_annotations:
              summary: "The memory for offsets on n1 is 90% full."
              runbook_url: docs/monitoring.md#weirmemoryalmostfull

  # A disk with 11% free is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_disk_size_bytes{job="a", instance="n1"}', values: 1000x90}
      - {series: 'weir_disk_size_bytes{job="b", instance="n2"}', values: 1000x90}
      - {series: 'weir_disk_free_bytes{job="a", instance="n1"}', values: 500x9 50x20}
      - {series: 'weir_disk_free_bytes{job="b", instance="n2"}', values: 110x30}
    alert_rule_test:
      - {alertname: WeirDiskAlmostFull, eval_time: 9m, exp_alerts: []}
      - alertname: WeirDiskAlmostFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, instance: n1}
            exp_annotations:
              summary: "The disk of n1 has 5% free."
              runbook_url: docs/monitoring.md#weirdiskalmostfull

  - interval: 1m
    input_series:
      - {series: 'weir_balancer_stalled{job="a", instance="n1"}', values: 0x9 1x20}
      - {series: 'weir_balancer_stalled{job="b", instance="n2"}', values: 0x30}
    alert_rule_test:
      - {alertname: WeirBalancerStalled, eval_time: 15m, exp_alerts: []}
      - alertname: WeirBalancerStalled
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: a}
            exp_annotations:
              summary: "The balancer has work that makes no progress."
              runbook_url: docs/monitoring.md#weirbalancerstalled

  - interval: 1m
    input_series:
      - {series: 'weir_backup_late{job="a", instance="n1"}', values: 0x9 1x20}
    alert_rule_test:
      - {alertname: WeirBackupLate, eval_time: 12m, exp_alerts: []}
      - alertname: WeirBackupLate
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, job: a}
            exp_annotations:
              summary: "The backup has completed no checkpoint for ten intervals."
              runbook_url: docs/monitoring.md#weirbackuplate

  - interval: 1m
    input_series:
      - {series: 'weir_backup_damaged_checkpoints{job="a", instance="n1"}', values: 0x9 1x20}
    alert_rule_test:
      - {alertname: WeirBackupDamaged, eval_time: 12m, exp_alerts: []}
      - alertname: WeirBackupDamaged
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: a}
            exp_annotations:
              summary: "Checkpoints of the backup cannot be restored completely."
              runbook_url: docs/monitoring.md#weirbackupdamaged

  # WeirDiskAlmostFull already covers n2.
  - interval: 1m
    input_series:
      - {series: 'weir_log_dir_offline{job="a", instance="n1", path="/a"}', values: 0x9 1x20}
      - {series: 'weir_log_dir_free_bytes{job="a", instance="n1", path="/b"}', values: 50x9 5x20}
      - {series: 'weir_log_dir_size_bytes{job="a", instance="n1", path="/b"}', values: 100x30}
      - {series: 'weir_log_dir_free_bytes{job="a", instance="n2", path="/b"}', values: 5x30}
      - {series: 'weir_log_dir_size_bytes{job="a", instance="n2", path="/b"}', values: 100x30}
      - {series: 'weir_disk_free_bytes{job="a", instance="n2"}', values: 5x30}
      - {series: 'weir_disk_size_bytes{job="a", instance="n2"}', values: 100x30}
    alert_rule_test:
      - {alertname: WeirLogDirOffline, eval_time: 9m, exp_alerts: []}
      - alertname: WeirLogDirOffline
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: critical, job: a, instance: n1, path: /a}
            exp_annotations:
              summary: "The directory /a of n1 is offline."
              runbook_url: docs/monitoring.md#weirlogdiroffline
      - {alertname: WeirLogDirAlmostFull, eval_time: 9m, exp_alerts: []}
      - alertname: WeirLogDirAlmostFull
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, instance: n1, path: /b}
            exp_annotations:
              summary: "The directory /b of n1 has 5% free."
              runbook_url: docs/monitoring.md#weirlogdiralmostfull

  # It keeps firing while retention frees a little space again and again.
  - interval: 1m
    input_series:
      - {series: 'weir_disk_full{job="a", instance="n1"}', values: 0x9 1 0 1 0}
      - {series: 'weir_disk_full{job="b", instance="n2"}', values: 0x30}
    alert_rule_test:
      - {alertname: WeirDiskFull, eval_time: 9m, exp_alerts: []}
      - alertname: WeirDiskFull
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: a, instance: n1}
            exp_annotations:
              summary: "n1 rejects writes because its disk is full."
              runbook_url: docs/monitoring.md#weirdiskfull

  # It fires at once.
  - interval: 1m
    input_series:
      - {series: 'weir_replicas_failed{job="a", instance="n1"}', values: 0x9 3x20}
      - {series: 'weir_replicas_failed{job="b", instance="n2"}', values: 0x30}
    alert_rule_test:
      - {alertname: WeirDiskFailed, eval_time: 9m, exp_alerts: []}
      - alertname: WeirDiskFailed
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, job: a, instance: n1}
            exp_annotations:
              summary: "Replicas on n1 that are offline after a disk error: 3."
              runbook_url: docs/monitoring.md#weirdiskfailed

  # Corruption that is repaired soon is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_replicas_corrupt{job="a", instance="n1"}', values: 0x9 1x20}
      - {series: 'weir_replicas_corrupt{job="b", instance="n2"}', values: 0x13 1x3 0x10}
    alert_rule_test:
      - {alertname: WeirCorruptData, eval_time: 12m, exp_alerts: []}
      - alertname: WeirCorruptData
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, job: a, instance: n1}
            exp_annotations:
              summary: "Replicas on n1 with corruption that is not repaired: 1."
              runbook_url: docs/monitoring.md#weircorruptdata

  # The counter is already set at the node's first scrape.
  - interval: 1m
    input_series:
      - {series: 'weir_replica_ends_lost_total{job="a", instance="n1"}', values: _x10 2x20}
      - {series: 'weir_replica_ends_lost_total{job="b", instance="n2"}', values: 0x30}
    alert_rule_test:
      - {alertname: WeirLogEndLost, eval_time: 8m, exp_alerts: []}
      - alertname: WeirLogEndLost
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: a, instance: n1}
            exp_annotations:
              summary: "Partitions on n1 whose only replica has lost its newest records: 2."
              runbook_url: docs/monitoring.md#weirlogendlost

  # A steady lag of a minute is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_group_lag_seconds{job="a", instance="n1", consumergroup="g", topic="t"}', values: 0+60x30}
      - {series: 'weir_group_lag_seconds{job="b", instance="n2", consumergroup="g", topic="t"}', values: 60x30}
    alert_rule_test:
      - {alertname: WeirConsumerLag, eval_time: 5m, exp_alerts: []}
      - alertname: WeirConsumerLag
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, consumergroup: g, topic: t}
            exp_annotations:
              summary: "Group g is at least 10m 0s behind on t."
              runbook_url: docs/monitoring.md#weirconsumerlag

  # The coordinator has no replica. A group that keeps up, and one that stands before a marker, are quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_build_info{job="a", instance="n1"}', values: 1x90}
      - {series: 'weir_build_info{job="b", instance="n2"}', values: 1x90}
      - {series: 'kafka_topic_partition_current_offset{job="a", instance="n3", topic="t", partition="0"}', values: 0+100x30}
      - {series: 'kafka_topic_partition_current_offset{job="a", instance="n3", topic="idle", partition="0"}', values: 8x30}
      - {series: 'kafka_consumergroup_current_offset{job="a", instance="n1", consumergroup="g", topic="t", partition="0"}', values: 0x30}
      - {series: 'kafka_consumergroup_current_offset{job="a", instance="n1", consumergroup="fast", topic="t", partition="0"}', values: 0+90x30}
      - {series: 'kafka_consumergroup_current_offset{job="a", instance="n1", consumergroup="g", topic="idle", partition="0"}', values: 7x30}
    alert_rule_test:
      - {alertname: WeirConsumerLag, eval_time: 5m, exp_alerts: []}
      - alertname: WeirConsumerLag
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, consumergroup: g, topic: t}
            exp_annotations:
              summary: "Group g is at least 5m 0s behind on t."
              runbook_url: docs/monitoring.md#weirconsumerlag

  # A job that has waited a minute is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_share_oldest_age_seconds{job="a", instance="n1", consumergroup="g", topic="t"}', values: 0+60x30}
      - {series: 'weir_share_oldest_age_seconds{job="b", instance="n2", consumergroup="g", topic="t"}', values: 60x30}
    alert_rule_test:
      - {alertname: WeirQueueAge, eval_time: 5m, exp_alerts: []}
      - alertname: WeirQueueAge
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, consumergroup: g, topic: t}
            exp_annotations:
              summary: "A job in t has waited 10m 0s for g."
              runbook_url: docs/monitoring.md#weirqueueage

  # Old dead letters and other outcomes are quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_share_outcomes_total{job="a", instance="n1", consumergroup="g", topic="t", outcome="dead_lettered"}', values: 0x9 1x20}
      - {series: 'weir_share_outcomes_total{job="b", instance="n2", consumergroup="g", topic="t", outcome="dead_lettered"}', values: 7x30}
      - {series: 'weir_share_outcomes_total{job="b", instance="n2", consumergroup="g", topic="t", outcome="accepted"}', values: 0+9x30}
    alert_rule_test:
      - {alertname: WeirDeadLetters, eval_time: 9m, exp_alerts: []}
      - alertname: WeirDeadLetters
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, consumergroup: g, topic: t}
            exp_annotations:
              summary: "Group g has new dead letters from t."
              runbook_url: docs/monitoring.md#weirdeadletters

  # A single failure is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_share_dead_letter_failures_total{job="a", instance="n1", consumergroup="g", topic="t"}', values: 0x9 9+9x20}
      - {series: 'weir_share_dead_letter_failures_total{job="b", instance="n2", consumergroup="g", topic="t"}', values: 0x14 1x15}
    alert_rule_test:
      - {alertname: WeirDeadLettersBlocked, eval_time: 12m, exp_alerts: []}
      - alertname: WeirDeadLettersBlocked
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, consumergroup: g, topic: t}
            exp_annotations:
              summary: "The dead letters of g cannot be written."
              runbook_url: docs/monitoring.md#weirdeadlettersblocked

  # Old losses and accepted jobs are quiet. The series of a new leader begins above 0.
  - interval: 1m
    input_series:
      - {series: 'weir_share_outcomes_total{job="a", instance="n1", consumergroup="g", topic="t", outcome="discarded"}', values: 0x29 1x20}
      - {series: 'weir_share_outcomes_total{job="a", instance="n2", consumergroup="h", topic="t", outcome="removed"}', values: _x30 5x20}
      - {series: 'weir_share_outcomes_total{job="b", instance="n3", consumergroup="g", topic="t", outcome="removed"}', values: 7x50}
      - {series: 'weir_share_outcomes_total{job="b", instance="n3", consumergroup="g", topic="t", outcome="accepted"}', values: 0+9x50}
    alert_rule_test:
      - {alertname: WeirJobsDropped, eval_time: 25m, exp_alerts: []}
      - alertname: WeirJobsDropped
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, consumergroup: g, topic: t, outcome: discarded}
            exp_annotations:
              summary: "Unfinished jobs of g in t were discarded."
              runbook_url: docs/monitoring.md#weirjobsdropped
          - exp_labels: {severity: warning, job: a, consumergroup: h, topic: t, outcome: removed}
            exp_annotations:
              summary: "Unfinished jobs of h in t were removed."
              runbook_url: docs/monitoring.md#weirjobsdropped

  # A queue that runs, or stops for a moment, is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_share_stopped{job="a", instance="n1", consumergroup="g", topic="t", reason="memory"}', values: _x10 1x20}
      - {series: 'weir_share_stopped{job="b", instance="n2", consumergroup="g", topic="t", reason="none"}', values: 0x30}
      - {series: 'weir_share_stopped{job="b", instance="n2", consumergroup="h", topic="t", reason="memory"}', values: _x12 1 stale}
    alert_rule_test:
      - {alertname: WeirQueueStopped, eval_time: 11m, exp_alerts: []}
      - alertname: WeirQueueStopped
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, job: a, consumergroup: g, topic: t, reason: memory}
            exp_annotations:
              summary: "Queue g is stopped on t: memory."
              runbook_url: docs/monitoring.md#weirqueuestopped

  # A short episode and a Kafka cluster are quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_build_info{job="a", instance="n1"}', values: 1x90}
      - {series: 'weir_build_info{job="b", instance="n2"}', values: 1x90}
      - {series: 'kafka_server_replicamanager_partitionswithlatetransactionscount{job="a", instance="n1"}', values: 0x9 2x20}
      - {series: 'kafka_server_replicamanager_partitionswithlatetransactionscount{job="b", instance="n2"}', values: 0x14 2 0x14}
      - {series: 'kafka_server_replicamanager_partitionswithlatetransactionscount{job="kafka", instance="k"}', values: 2x30}
    alert_rule_test:
      - {alertname: WeirHangingTransaction, eval_time: 9m, exp_alerts: []}
      - alertname: WeirHangingTransaction
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, job: a}
            exp_annotations:
              summary: "Partitions that a hanging transaction blocks: 2."
              runbook_url: docs/monitoring.md#weirhangingtransaction

  # Both kinds add up. One failure a minute is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_sasl_logins_failed_total{job="a", instance="n1"}', values: 0x9 2+2x20}
      - {series: 'weir_sasl_logins_failed_total{job="b", instance="n2"}', values: 0+1x30}
      - {series: 'weir_tls_handshakes_failed_total{job="a", instance="n1"}', values: 0x9 2+2x20}
      - {series: 'weir_tls_handshakes_failed_total{job="b", instance="n2"}', values: 0x30}
    alert_rule_test:
      - {alertname: WeirAuthenticationFailures, eval_time: 9m, exp_alerts: []}
      - alertname: WeirAuthenticationFailures
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: a}
            exp_annotations:
              summary: "More than 10 logins or TLS handshakes failed in 5 minutes."
              runbook_url: docs/monitoring.md#weirauthenticationfailures

  # One burst is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_sasl_logins_throttled_total{job="a", instance="n1"}', values: 0x9 3+3x20}
      - {series: 'weir_sasl_logins_throttled_total{job="b", instance="n2"}', values: 0x9 500x20}
    alert_rule_test:
      - {alertname: WeirLoginsThrottled, eval_time: 19m, exp_alerts: []}
      - alertname: WeirLoginsThrottled
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, instance: n1}
            exp_annotations:
              summary: "n1 keeps delaying or refusing logins after too many failures."
              runbook_url: docs/monitoring.md#weirloginsthrottled

  # Old failures are quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_tls_reloads_failed_total{job="a", instance="n1"}', values: 0x9 1x20}
      - {series: 'weir_tls_reloads_failed_total{job="b", instance="n2"}', values: 4x30}
    alert_rule_test:
      - {alertname: WeirCertificateReloadFailed, eval_time: 9m, exp_alerts: []}
      - alertname: WeirCertificateReloadFailed
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, instance: n1}
            exp_annotations:
              summary: "n1 rejected a new certificate or TLS setting."
              runbook_url: docs/monitoring.md#weircertificatereloadfailed

  # The clock starts at 0, and 7 days are 604800 seconds.
  - interval: 1m
    input_series:
      - {series: 'weir_tls_certificate_expiry_timestamp_seconds{job="a", instance="n1", listener="SSL"}', values: 605400x30}
      - {series: 'weir_tls_certificate_expiry_timestamp_seconds{job="b", instance="n2", listener="SSL"}', values: 2592000x30}
    alert_rule_test:
      - {alertname: WeirCertificateExpiring, eval_time: 9m, exp_alerts: []}
      - alertname: WeirCertificateExpiring
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, instance: n1, listener: SSL}
            exp_annotations:
              summary: "The certificate of listener SSL on n1 has less than 7 days left."
              runbook_url: docs/monitoring.md#weircertificateexpiring

  # A restart, which resets the counter, is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_audit_records_dropped_total{job="a", instance="n1"}', values: 0x9 5x20}
      - {series: 'weir_audit_records_dropped_total{job="b", instance="n2"}', values: 4x5 0x24}
    alert_rule_test:
      - {alertname: WeirAuditRecordsDropped, eval_time: 9m, exp_alerts: []}
      - alertname: WeirAuditRecordsDropped
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: a, instance: n1}
            exp_annotations:
              summary: "n1 has lost audit events."
              runbook_url: docs/monitoring.md#weirauditrecordsdropped

  # Every node reports the same records. Those that are copied soon are quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_audit_records_stored{job="a", instance="n1"}', values: 0x9 7x20}
      - {series: 'weir_audit_records_stored{job="a", instance="n2"}', values: 0x9 7x20}
      - {series: 'weir_audit_records_stored{job="b", instance="n3"}', values: 0x9 40x2 0x18}
    alert_rule_test:
      - {alertname: WeirAuditRecordsWaiting, eval_time: 14m, exp_alerts: []}
      - alertname: WeirAuditRecordsWaiting
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: a}
            exp_annotations:
              summary: "Audit records that cannot be copied to the audit topic: 7."
              runbook_url: docs/monitoring.md#weirauditrecordswaiting

  # A paused link is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_link_source_up{job="a", instance="n1", link="dr"}', values: 1x9 0x20}
      - {series: 'weir_link_authorized{job="a", instance="n1", link="dr"}', values: 1x30}
      - {series: 'weir_link_source_up{job="a", instance="n1", link="old"}', values: 0x30}
      - {series: 'weir_link_paused{job="a", instance="n1", link="old"}', values: 1x30}
    alert_rule_test:
      - {alertname: WeirLinkDown, eval_time: 14m, exp_alerts: []}
      - alertname: WeirLinkDown
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, job: a, link: dr}
            exp_annotations:
              summary: "Link dr cannot copy from its source."
              runbook_url: docs/monitoring.md#weirlinkdown

  # The slowest partition counts.
  - interval: 1m
    input_series:
      - {series: 'weir_mirror_lag_seconds{job="a", instance="n1", link="dr", topic="orders", partition="0"}', values: 0x9 90x20}
      - {series: 'weir_mirror_lag_seconds{job="a", instance="n1", link="dr", topic="orders", partition="1"}', values: 1x30}
    alert_rule_test:
      - {alertname: WeirLinkLag, eval_time: 14m, exp_alerts: []}
      - alertname: WeirLinkLag
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, link: dr, topic: orders}
            exp_annotations:
              summary: "Mirror orders of link dr is 1m 30s behind."
              runbook_url: docs/monitoring.md#weirlinklag

  # Unknown lag has no series, so WeirLinkLag cannot see it.
  - interval: 1m
    input_series:
      - {series: 'weir_mirror_unmeasured_partitions{job="a", instance="n1", link="dr", topic="orders"}', values: 0x9 2x20}
    alert_rule_test:
      - {alertname: WeirLinkLagUnknown, eval_time: 24m, exp_alerts: []}
      - alertname: WeirLinkLagUnknown
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, link: dr}
            exp_annotations:
              summary: "Partitions of link dr whose lag is unknown: 2."
              runbook_url: docs/monitoring.md#weirlinklagunknown

  # Other states are quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_mirror_state{job="a", instance="n1", link="dr", topic="orders", state="stopped", reason="diverged"}', values: _x10 1x20}
      - {series: 'weir_mirror_state{job="a", instance="n1", link="dr", topic="users", state="copying"}', values: 1x30}
    alert_rule_test:
      - {alertname: WeirMirrorStopped, eval_time: 9m, exp_alerts: []}
      - alertname: WeirMirrorStopped
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: a, link: dr, topic: orders, reason: diverged}
            exp_annotations:
              summary: "Mirror orders of link dr has stopped: diverged."
              runbook_url: docs/monitoring.md#weirmirrorstopped

  - interval: 1m
    input_series:
      - {series: 'weir_link_checkpoint_age_seconds{job="a", instance="n1", link="dr"}', values: 2x9 62+60x20}
      - {series: 'weir_link_checkpoint_exact{job="a", instance="n1", link="new"}', values: 0x3 1x27}
    alert_rule_test:
      - {alertname: WeirLinkCheckpointOld, eval_time: 19m, exp_alerts: []}
      - alertname: WeirLinkCheckpointOld
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, link: dr}
            exp_annotations:
              summary: "Link dr has no recent, exact checkpoint."
              runbook_url: docs/monitoring.md#weirlinkcheckpointold

  # A step that fails briefly is quiet.
  - interval: 1m
    input_series:
      - {series: 'weir_link_step_failing{job="a", instance="n1", link="dr", step="offsets"}', values: 0x9 1x20}
      - {series: 'weir_link_step_failing{job="a", instance="n1", link="dr", step="acls"}', values: 0x9 1x2 0x18}
    alert_rule_test:
      - {alertname: WeirLinkStepFailing, eval_time: 19m, exp_alerts: []}
      - alertname: WeirLinkStepFailing
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, link: dr, step: offsets}
            exp_annotations:
              summary: "Link dr cannot copy offsets."
              runbook_url: docs/monitoring.md#weirlinkstepfailing

  - interval: 1m
    input_series:
      - {series: 'weir_topic_remote_failing_partitions{job="a", instance="n1", topic="t"}', values: 0x9 2x20}
      - {series: 'weir_topic_remote_failing_partitions{job="b", instance="n2", topic="t"}', values: 0x9 2x2 0x18}
    alert_rule_test:
      - {alertname: WeirRemoteStorageFailing, eval_time: 14m, exp_alerts: []}
      - alertname: WeirRemoteStorageFailing
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, job: a, topic: t}
            exp_annotations:
              summary: "Partitions of t that cannot use the object store: 2."
              runbook_url: docs/monitoring.md#weirremotestoragefailing

  - interval: 1m
    input_series:
      - {series: 'weir_topic_remote_lag_seconds{job="a", instance="n1", topic="t"}', values: 0x9 7200x20}
      - {series: 'weir_topic_remote_lag_seconds{job="b", instance="n2", topic="t"}', values: 600x30}
    alert_rule_test:
      - {alertname: WeirRemoteUploadLag, eval_time: 14m, exp_alerts: []}
      - alertname: WeirRemoteUploadLag
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, topic: t}
            exp_annotations:
              summary: "A record of t has been only on disk for 2h 0m 0s."
              runbook_url: docs/monitoring.md#weirremoteuploadlag

  - interval: 1m
    input_series:
      - {series: 'weir_topic_remote_missing_offsets{job="a", instance="n1", topic="t"}', values: 0x9 50x20}
      - {series: 'weir_topic_remote_missing_offsets{job="b", instance="n2", topic="t"}', values: 0x30}
    alert_rule_test:
      - {alertname: WeirRemoteRecordsMissing, eval_time: 9m, exp_alerts: []}
      - alertname: WeirRemoteRecordsMissing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: a, topic: t}
            exp_annotations:
              summary: "Offsets of t that are in neither tier: 50."
              runbook_url: docs/monitoring.md#weirremoterecordsmissing
