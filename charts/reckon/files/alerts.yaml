groups:
  - name: reckon
    rules:
      - alert: ReckonStoreWithoutLeader
        expr: 'max by (namespace, store) (reckon_raft_role{role="leader"}) == 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Store {{ $labels.store }} in {{ $labels.namespace }} has no leader'
          runbook: 'The store refuses appends but still serves stale reads. Too few voters are running, or they cannot reach each other. Check the EventStore, its pods and their events. Restore the pods before you change any volume. A hibernated store has no metrics and does not raise this alert.'
      - alert: ReckonSeveralLeaders
        expr: 'sum by (namespace, store) (reckon_raft_role{role="leader"}) > 1'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Several nodes of store {{ $labels.store }} in {{ $labels.namespace }} report that they are the leader'
          runbook: 'For some seconds after a network partition this is normal: the old leader has not received the new term yet, and cannot acknowledge appends. If it lasts for minutes, the partition persists or two stores have the same name. Compare the term and the cluster id that `reckon status` shows for each node.'
      - alert: ReckonSplitBrain
        expr: 'max by (namespace, store) (reckon_consistency{result="split_brain"}) == 1'
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'Members of store {{ $labels.store }} in {{ $labels.namespace }} do not share one history (split brain)'
          runbook: '`reckon check` shows which member differs, how, and from which position on. Stop the member that differs. Do not change or delete any volume before you have found out which history was acknowledged.'
      - alert: ReckonMemberFails
        expr: 'max by (namespace, store) (reckon_probed_members{state="failed"}) > 0'
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} members of store {{ $labels.store }} in {{ $labels.namespace }} do not answer the probes of another member'
          runbook: '`reckon health` shows which members cannot reach each other, and why. If only some members report failed probes, the network between the members is interrupted.'
      - alert: ReckonMembersMissing
        expr: 'max by (namespace, store) (reckon_members{role="voter"}) - sum by (namespace, store) (reckon_raft_role{role!="learner"}) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} voters of store {{ $labels.store }} in {{ $labels.namespace }} are not running'
          runbook: 'The store accepts appends only while a majority of its voters is running. The status of the EventStore names the missing member. If its pod cannot be scheduled or cannot mount its volume, the events of the pod give the reason.'
      - alert: ReckonNodeLagsBehind
        expr: 'reckon_raft_commit_index - reckon_raft_applied_index > 10000'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Node {{ $labels.pod }} has not applied {{ $value }} committed entries'
          runbook: 'Stale reads from this node return old data, and it could not serve as leader before it has caught up. Its disk or CPU is too slow, or it installs a snapshot. Check the fsync duration of its log, and its log output.'
      - alert: ReckonSlowDisk
        expr: 'histogram_quantile(0.99, sum by (namespace, store, pod, le) (rate(reckon_log_fsync_duration_seconds_bucket[5m]))) > 0.1'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The 99th percentile of the log fsync duration of {{ $labels.pod }} is above 100 ms'
          runbook: 'An append waits until a majority of the voters has written it to disk. Check which other processes use this disk, and the storage class of the volume.'
      - alert: ReckonAppendsFail
        expr: 'sum by (namespace, store) (rate(reckon_append_duration_seconds_count{outcome="failed"}[5m])) / sum by (namespace, store) (rate(reckon_append_duration_seconds_count[5m])) > 0.01'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'More than 1 % of the appends to store {{ $labels.store }} in {{ $labels.namespace }} fail'
          runbook: 'The cause is the state of the store, not the requests. `reckon_append_failures_total` counts the failures by reason.'
      - alert: ReckonRefusesRequests
        expr: 'sum by (namespace, store, reason) (rate(reckon_refusals_total[5m])) > 0'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Store {{ $labels.store }} in {{ $labels.namespace }} refuses requests: {{ $labels.reason }}'
          runbook: 'The store has reached a limit. DISK_FULL: increase `spec.storage.size`. MEMORY_PRESSURE: give the nodes more memory. Other reasons: clients send more concurrent requests or larger requests than a node accepts.'
      - alert: ReckonMemoryNearlyUsed
        expr: 'reckon_memory_usage_ratio > 0.9 or reckon_memory_usage_ratio and ignoring (level) reckon_memory_level{level="critical"} == 1'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Node {{ $labels.pod }} uses {{ $value | humanizePercentage }} of its memory'
          runbook: 'The node slows down appends, and refuses them before the kernel would kill it. `reckon memory` shows what uses the memory. Increase the memory in `spec.resources.limits`, or reduce the cache sizes and seal sizes in `spec.config`.'
      - alert: ReckonDiskNearlyFull
        expr: '1 - reckon_disk_available_bytes / (reckon_disk_bytes > 0) > 0.9'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The volume of node {{ $labels.pod }} is {{ $value | humanizePercentage }} full'
          runbook: 'The whole store refuses appends shortly before this volume is full. Increase `spec.storage.size` or `spec.storage.autoGrow.maxSize`. If the volumes do not grow, the condition `StorageReady` gives the reason. Truncating or deleting streams also frees space.'
      - alert: ReckonFilesDamaged
        expr: 'reckon_damaged_files > 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Node {{ $labels.pod }} has {{ $value }} damaged files that are not repaired'
          runbook: 'Reads of the damaged blocks fail on this node. `reckon status` names the files. Start all other members, and check that the volume has free space for a copy of the file. If no member has the blocks, put an intact copy of the file back, or restore a backup. Keep all volumes until then.'
      - alert: ReckonDamageFound
        expr: 'time() - (reckon_last_damage_timestamp_seconds > 0) < 86400'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'Node {{ $labels.pod }} has found or repaired a damaged file within a day'
          runbook: 'The node repairs the file from other members by itself. But its disk has changed or lost data, and may be failing. Check the disk and the kernel log of the machine. If the alert returns, move the member to another volume.'
      - alert: ReckonScrubOverdue
        expr: 'reckon_scrub_age_seconds > reckon_scrub_interval_seconds'
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Node {{ $labels.pod }} has not read all its files for {{ $value | humanizeDuration }}'
          runbook: 'Damage on this volume may be unnoticed. `reckon status` shows the progress of the running pass. After a long stop of the node, wait for that pass. Otherwise the disk is too slow for `storage.scrub_interval_ms`, or reads of it hang.'
      - alert: ReckonTaskFails
        expr: 'increase(reckon_task_restarts_total[15m]) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'The task {{ $labels.task }} of {{ $labels.pod }} failed and was restarted'
          runbook: 'No data is lost. This is a bug in Reckon: please report it with the logs of the node.'
      - alert: ReckonSubscriptionStalls
        expr: 'max by (namespace, store, type) (reckon_subscriptions_stalled) > 0'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} subscriptions of store {{ $labels.store }} in {{ $labels.namespace }} lag and make no progress'
          runbook: '`reckon subscription health` names the subscriptions. Their consumers are not connected, do not answer, or reject every event. The store keeps the events until they are processed.'
      - alert: ReckonEventsHeldBack
        expr: 'max by (namespace, store) (reckon_retention_holding_idle_seconds) > 3600'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'A subscription of store {{ $labels.store }} in {{ $labels.namespace }} has made no progress for {{ $value | humanizeDuration }} and holds old events back'
          runbook: 'The retention rules cannot remove these events, so the disk fills up. `reckon retention get` names the subscription. Start its consumers, delete it, or set `spec.retention.maxHold`.'
      - alert: ReckonKurrentClientSkips
        expr: 'sum by (namespace, store) (increase(reckon_kurrentdb_skips_total{certainty="certain"}[1h])) > 0'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'A KurrentDB client of store {{ $labels.store }} in {{ $labels.namespace }} has skipped removed events'
          runbook: 'Events were deleted or truncated before a catch-up subscription got them. The log of the node names its stream. If the program needs every event, check its state, and use a persistent subscription.'
      - alert: ReckonEventsParked
        expr: 'max by (namespace, store, type) (reckon_subscription_parked) > 0'
        for: 15m
        labels:
          severity: info
        annotations:
          summary: '{{ $value }} events of store {{ $labels.store }} in {{ $labels.namespace }} are parked'
          runbook: 'An event is parked when its deliveries have failed too often. `reckon subscription parked` shows the reasons. Fix the consumer, then replay the parked events.'
      - alert: ReckonBackupFailing
        expr: 'max without (instance, pod) (reckon_operator_stores{condition="BackedUp", status="False"}) > 0'
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'The backups of {{ $value }} EventStores fail or are overdue'
          runbook: 'The condition `BackedUp` of the store gives the reason, and `status.backup` the time of the last backup. The usual cause is a wrong backup URL or wrong credentials.'
      - alert: ReckonBackupLags
        expr: 'max by (namespace, store) (reckon_backup_lag_seconds > 12 * reckon_backup_interval_seconds)'
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'The continuous backup of store {{ $labels.store }} in {{ $labels.namespace }} lacks {{ $value | humanizeDuration }} of changes'
          runbook: 'A disaster would lose these changes. `reckon status` and the condition `BackedUp` give the cause. The leader retries until it can write to the location, and appends continue meanwhile.'
      - alert: ReckonStandbyLags
        expr: 'max by (namespace, store) (reckon_standby_lag_seconds > 60 or reckon_standby_source_silence_seconds > 180 or reckon_standby_fails == 1)'
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'The standby {{ $labels.store }} in {{ $labels.namespace }} may lack changes of its source, or cannot be promoted'
          runbook: '`reckon standby status` and the condition `Ready` give the cause. If the source is silent, check whether it runs and reaches its backup location.'
      - alert: ReckonSchemaViolations
        expr: 'sum by (namespace, store) (rate(reckon_schema_violations_total[5m])) > 0'
        for: 15m
        labels:
          severity: info
        annotations:
          summary: 'Events for store {{ $labels.store }} in {{ $labels.namespace }} violate their schemas'
          runbook: 'With the enforcement `warn` the events are stored, and the log of the leader names their type. With `reject` the writers get the refusal. Correct the writer, or register its version.'
      - alert: ReckonLinkFails
        expr: 'max by (namespace, store) (reckon_links{status="error"}) > 0'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Links of store {{ $labels.store }} in {{ $labels.namespace }} make no progress'
          runbook: '`reckon link list` names the links, and `reckon link info` the cause. After a failed event, correct the link with `reckon link update`, or run `reckon link skip`. Otherwise it continues when the cause is removed. Until then it holds old events back.'
      - alert: ReckonArchivesFail
        expr: 'sum by (namespace, store) (increase(reckon_archive_failures_total[20m])) > 0'
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: 'Archives of store {{ $labels.store }} in {{ $labels.namespace }} fail'
          runbook: 'Events that are not archived stay in the store, so the disk fills up. The log of the leader gives the reason. Check the URL and the credentials in `spec.archive`.'
      - alert: ReckonMasterKeyMissing
        expr: 'max by (namespace, store) (reckon_master_keys_missing) > 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'A node of store {{ $labels.store }} in {{ $labels.namespace }} lacks a master key'
          runbook: 'The node cannot read encrypted streams. `reckon key status` names the master key. Add it to the Secret in `spec.encryption.masterKeySecret` again.'
      - alert: ReckonErasureIncomplete
        expr: 'max by (namespace, store) (reckon_key_locations_failed) > 0'
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: 'Backups of store {{ $labels.store }} in {{ $labels.namespace }} may still have erased keys'
          runbook: 'A restore could make erased data readable again. `reckon key status` names the backup location and the problem. The store retries until it can write there.'
      - alert: ReckonCertificateExpires
        # cert-manager renews when a third of the lifetime is left. Older nodes report no lifetime.
        expr: >-
          min by (namespace, store) (
            (reckon_tls_certificate_expiry_timestamp_seconds > 0) - time() < 14 * 86400
            unless reckon_tls_certificate_expiry_timestamp_seconds - time() > reckon_tls_certificate_lifetime_seconds / 4
          )
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: 'A certificate of store {{ $labels.store }} in {{ $labels.namespace }} expires in {{ $value | humanizeDuration }}'
          runbook: 'Connections fail when it has expired. The operator renews its certificates 30 days earlier, unless it is not running or the store is paused. Check the condition `Secured`, and the certificate of `spec.tls.secretName` or `spec.tls.issuerRef`.'
      - alert: ReckonSecurityReloadFails
        expr: 'increase(reckon_security_reload_failures_total[15m]) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.pod }} in {{ $labels.namespace }} cannot load its security files'
          runbook: 'The node keeps its previous certificates and grants, so removed grants still apply. The condition `Secured` of the store and the log of the node give the reason.'
      - alert: ReckonStoreNotSecured
        expr: 'max without (instance, pod) (reckon_operator_stores{condition="Secured", status="False"}) > 0'
        for: 24h
        labels:
          severity: info
        annotations:
          summary: '{{ $value }} EventStores accept calls without TLS or credentials, or have invalid security settings'
          runbook: 'The condition `Secured` of the store names the next step. `status.security` counts the plain connections and the calls without credentials.'
      - alert: ReckonResourceStalled
        expr: 'max without (instance, pod) (reckon_operator_stores{condition="Stalled", status="True"}) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} EventStores need manual action'
          runbook: 'The operator cannot continue without manual action. `kubectl get evs -A` shows which stores are not ready. Their condition `Stalled` describes the required action.'
      - alert: ReckonOperatorAbsent
        expr: 'sum(reckon_operator_leading) == 0 or absent(reckon_operator_leading)'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'No operator of Reckon is active'
          runbook: 'Stores keep running, but members are not replaced, the pod of a new leader is not labelled, and changed specifications are not applied. Check the Deployment of the operator and its Lease.'
      - alert: ReckonOperatorNotReconciling
        expr: 'max by (kind) (reckon_operator_unreconciled_seconds) > 300'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The operator has not reconciled a {{ $labels.kind }} for {{ $value | humanizeDuration }}'
          runbook: 'The conditions of such a resource are outdated, and its backups and repairs have stopped. The log of the operator names the request that fails. The usual causes are a missing right and an admission webhook that refuses the status.'
