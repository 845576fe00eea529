# Prometheus alert rules for Weir. They assume one scrape job per cluster.
#
# Each runbook_url is relative to the root of the repository. docs/monitoring.md shows how to point it at your copy.
# "and on (job) weir_build_info" keeps a rule from firing for Apache Kafka, whose metrics have the same names.
groups:
  - name: weir-cluster
    rules:
      - alert: WeirNodeDown
        expr: |
          up{job=~".*weir.*"} == 0
          or (up == 0 and on (job, instance) last_over_time(weir_build_info[1h]))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} does not answer scrapes."
          runbook_url: docs/monitoring.md#weirnodedown

      - alert: WeirNodeFenced
        expr: max by (job) (kafka_controller_kafkacontroller_fencedbrokercount) > 0 and on (job) weir_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Brokers without contact to the controller: {{ $value }}."
          runbook_url: docs/monitoring.md#weirnodefenced

      - alert: WeirNoController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount) == 0 and on (job) weir_build_info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no controller."
          runbook_url: docs/monitoring.md#weirnocontroller

      - alert: WeirOfflinePartitions
        expr: max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0 and on (job) weir_build_info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions without a leader: {{ $value }}."
          runbook_url: docs/monitoring.md#weirofflinepartitions

      - alert: WeirUnderMinIsr
        expr: sum by (job) (kafka_server_replicamanager_underminisrpartitioncount) > 0 and on (job) weir_build_info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions that reject acks=all: {{ $value }}."
          runbook_url: docs/monitoring.md#weirunderminisr

      - alert: WeirUnderReplicatedPartitions
        expr: sum by (job) (kafka_server_replicamanager_underreplicatedpartitions) > 0 and on (job) weir_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Partitions with an out-of-sync replica: {{ $value }}."
          runbook_url: docs/monitoring.md#weirunderreplicatedpartitions

      - alert: WeirBackupLate
        expr: max by (job) (weir_backup_late) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The backup has completed no checkpoint for ten intervals."
          runbook_url: docs/monitoring.md#weirbackuplate

      - alert: WeirBackupDamaged
        expr: max by (job) (weir_backup_damaged_checkpoints) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Checkpoints of the backup cannot be restored completely."
          runbook_url: docs/monitoring.md#weirbackupdamaged

      - alert: WeirBalancerStalled
        expr: max by (job) (weir_balancer_stalled) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The balancer has work that makes no progress."
          runbook_url: docs/monitoring.md#weirbalancerstalled

  - name: weir-storage
    rules:
      - alert: WeirMemoryAlmostFull
        expr: |
          weir_memory_used_bytes{kind!~"requests|responses|log_cache|journal|replication|compaction"}
          / weir_memory_allowed_bytes > 0.8
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The memory for {{ $labels.kind }} on {{ $labels.instance }} is {{ $value | humanizePercentage }} full."
          runbook_url: docs/monitoring.md#weirmemoryalmostfull

      - alert: WeirDiskFilling
        expr: |
          predict_linear(weir_disk_free_bytes[1h], 6 * 3600) < 0
          and weir_disk_free_bytes / weir_disk_size_bytes < 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within 6 hours."
          runbook_url: docs/monitoring.md#weirdiskfilling

      - alert: WeirDiskAlmostFull
        expr: weir_disk_free_bytes / weir_disk_size_bytes < 0.1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free."
          runbook_url: docs/monitoring.md#weirdiskalmostfull

      - alert: WeirDiskFull
        expr: max_over_time(weir_disk_full[2m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects writes because its disk is full."
          runbook_url: docs/monitoring.md#weirdiskfull

      - alert: WeirDiskFailed
        expr: weir_replicas_failed > 0
        labels: {severity: critical}
        annotations:
          summary: "Replicas on {{ $labels.instance }} that are offline after a disk error: {{ $value }}."
          runbook_url: docs/monitoring.md#weirdiskfailed

      - alert: WeirLogDirOffline
        expr: weir_log_dir_offline > 0
        labels: {severity: critical}
        annotations:
          summary: "The directory {{ $labels.path }} of {{ $labels.instance }} is offline."
          runbook_url: docs/monitoring.md#weirlogdiroffline

      - alert: WeirLogDirAlmostFull
        expr: |
          weir_log_dir_free_bytes / weir_log_dir_size_bytes < 0.1
          unless ignoring (path) weir_disk_free_bytes / weir_disk_size_bytes < 0.1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The directory {{ $labels.path }} of {{ $labels.instance }} has {{ $value | humanizePercentage }} free."
          runbook_url: docs/monitoring.md#weirlogdiralmostfull

      - alert: WeirCorruptData
        expr: weir_replicas_corrupt > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Replicas on {{ $labels.instance }} with corruption that is not repaired: {{ $value }}."
          runbook_url: docs/monitoring.md#weircorruptdata

      - alert: WeirLogEndLost
        expr: weir_replica_ends_lost_total > 0
        labels: {severity: critical}
        annotations:
          summary: "Partitions on {{ $labels.instance }} whose only replica has lost its newest records: {{ $value }}."
          runbook_url: docs/monitoring.md#weirlogendlost

  - name: weir-consumers
    rules:
      - alert: WeirConsumerLag
        expr: |
          max by (job, consumergroup, topic) (weir_group_lag_seconds) > 300
          # A coordinator knows no lag for partitions without a replica on its node. For those, compare with the end offset of
          # 5 minutes ago. The 1 allows for a transaction marker.
          or count by (job, consumergroup, topic) (
            (kafka_consumergroup_current_offset unless kafka_consumergroup_lag) + 1
            < on (job, topic, partition) group_left
            max by (job, topic, partition) (kafka_topic_partition_current_offset offset 5m)
          ) * 0 + 300 and on (job) weir_build_info
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.consumergroup }} is at least {{ $value | humanizeDuration }} behind on {{ $labels.topic }}."
          runbook_url: docs/monitoring.md#weirconsumerlag

      - alert: WeirQueueAge
        expr: max by (job, consumergroup, topic) (weir_share_oldest_age_seconds) > 300
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A job in {{ $labels.topic }} has waited {{ $value | humanizeDuration }} for {{ $labels.consumergroup }}."
          runbook_url: docs/monitoring.md#weirqueueage

      - alert: WeirDeadLetters
        expr: sum by (job, consumergroup, topic) (increase(weir_share_outcomes_total{outcome="dead_lettered"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.consumergroup }} has new dead letters from {{ $labels.topic }}."
          runbook_url: docs/monitoring.md#weirdeadletters

      - alert: WeirDeadLettersBlocked
        expr: sum by (job, consumergroup, topic) (increase(weir_share_dead_letter_failures_total[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The dead letters of {{ $labels.consumergroup }} cannot be written."
          runbook_url: docs/monitoring.md#weirdeadlettersblocked

      # A new leader counts what was deleted before it loaded the queue, so a series may begin above 0.
      - alert: WeirJobsDropped
        expr: |
          sum by (job, consumergroup, topic, outcome) (
            increase(weir_share_outcomes_total{outcome=~"removed|discarded"}[15m]) > 0
            or (weir_share_outcomes_total{outcome=~"removed|discarded"} > 0 unless weir_share_outcomes_total offset 15m)
          )
        labels: {severity: warning}
        annotations:
          summary: "Unfinished jobs of {{ $labels.consumergroup }} in {{ $labels.topic }} were {{ $labels.outcome }}."
          runbook_url: docs/monitoring.md#weirjobsdropped

      - alert: WeirQueueStopped
        expr: max by (job, consumergroup, topic, reason) (weir_share_stopped) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Queue {{ $labels.consumergroup }} is stopped on {{ $labels.topic }}: {{ $labels.reason }}."
          runbook_url: docs/monitoring.md#weirqueuestopped

      - alert: WeirRemoteStorageFailing
        expr: sum by (job, topic) (weir_topic_remote_failing_partitions) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Partitions of {{ $labels.topic }} that cannot use the object store: {{ $value }}."
          runbook_url: docs/monitoring.md#weirremotestoragefailing

      - alert: WeirRemoteUploadLag
        expr: max by (job, topic) (weir_topic_remote_lag_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A record of {{ $labels.topic }} has been only on disk for {{ $value | humanizeDuration }}."
          runbook_url: docs/monitoring.md#weirremoteuploadlag

      - alert: WeirRemoteRecordsMissing
        expr: sum by (job, topic) (weir_topic_remote_missing_offsets) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Offsets of {{ $labels.topic }} that are in neither tier: {{ $value }}."
          runbook_url: docs/monitoring.md#weirremoterecordsmissing

      - alert: WeirHangingTransaction
        expr: sum by (job) (kafka_server_replicamanager_partitionswithlatetransactionscount) > 0 and on (job) weir_build_info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions that a hanging transaction blocks: {{ $value }}."
          runbook_url: docs/monitoring.md#weirhangingtransaction

  - name: weir-links
    rules:
      - alert: WeirLinkDown
        expr: max by (job, link) (weir_link_source_up == 0 or weir_link_authorized == 0) unless on (job, link) weir_link_paused == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Link {{ $labels.link }} cannot copy from its source."
          runbook_url: docs/monitoring.md#weirlinkdown

      - alert: WeirLinkLag
        expr: max by (job, link, topic) (weir_mirror_lag_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Mirror {{ $labels.topic }} of link {{ $labels.link }} is {{ $value | humanizeDuration }} behind."
          runbook_url: docs/monitoring.md#weirlinklag

      - alert: WeirLinkLagUnknown
        expr: sum by (job, link) (weir_mirror_unmeasured_partitions) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Partitions of link {{ $labels.link }} whose lag is unknown: {{ $value }}."
          runbook_url: docs/monitoring.md#weirlinklagunknown

      - alert: WeirMirrorStopped
        expr: max by (job, link, topic, reason) (weir_mirror_state{state="stopped"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Mirror {{ $labels.topic }} of link {{ $labels.link }} has stopped: {{ $labels.reason }}."
          runbook_url: docs/monitoring.md#weirmirrorstopped

      - alert: WeirLinkStepFailing
        expr: max by (job, link, step) (weir_link_step_failing) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} cannot copy {{ $labels.step }}."
          runbook_url: docs/monitoring.md#weirlinkstepfailing

      - alert: WeirLinkCheckpointOld
        expr: max by (job, link) (weir_link_checkpoint_age_seconds) > 60 or min by (job, link) (weir_link_checkpoint_exact) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} has no recent, exact checkpoint."
          runbook_url: docs/monitoring.md#weirlinkcheckpointold

  - name: weir-security
    rules:
      - alert: WeirAuthenticationFailures
        expr: sum by (job) (increase(weir_sasl_logins_failed_total[5m]) + increase(weir_tls_handshakes_failed_total[5m])) > 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "More than 10 logins or TLS handshakes failed in 5 minutes."
          runbook_url: docs/monitoring.md#weirauthenticationfailures

      - alert: WeirLoginsThrottled
        expr: increase(weir_sasl_logins_throttled_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps delaying or refusing logins after too many failures."
          runbook_url: docs/monitoring.md#weirloginsthrottled

      - alert: WeirCertificateReloadFailed
        expr: increase(weir_tls_reloads_failed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejected a new certificate or TLS setting."
          runbook_url: docs/monitoring.md#weircertificatereloadfailed

      - alert: WeirCertificateExpiring
        expr: weir_tls_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of listener {{ $labels.listener }} on {{ $labels.instance }} has less than 7 days left."
          runbook_url: docs/monitoring.md#weircertificateexpiring

      - alert: WeirAuditRecordsDropped
        expr: increase(weir_audit_records_dropped_total[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost audit events."
          runbook_url: docs/monitoring.md#weirauditrecordsdropped

      - alert: WeirAuditRecordsWaiting
        expr: max by (job) (weir_audit_records_stored) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Audit records that cannot be copied to the audit topic: {{ $value }}."
          runbook_url: docs/monitoring.md#weirauditrecordswaiting
