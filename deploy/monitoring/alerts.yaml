# Prometheus alert rules. They expect one scrape job per cluster; the rules that use "up" name the job "granary".
groups:
  - name: granary
    rules:
      - alert: GranaryNodeDown
        expr: up{job="granary"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          description: Check the process and the scrape credential.
      - alert: GranaryClusterDown
        expr: absent(up{job="granary"} == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus reaches no node."
          description: Check the nodes and the scrape configuration.
      - alert: GranaryNodeNotStarted
        expr: up{job="granary"} == 1 unless on (job, instance) granary_turns_total
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is still starting."
          description: Read the reason at /readyz.
      - alert: GranaryNoLeaders
        expr: max by (job) (granary_groups_led) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node leads a Raft group."
          description: Restore a majority of the nodes, or the network between them.
      - alert: GranaryRequestsFailing
        expr: |
          sum by (job) (rate(granary_gateway_calls_total{code=~"Unavailable|Internal|DataLoss|Unknown"}[5m]))
            / sum by (job) (rate(granary_gateway_calls_total[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Over 1% of unary calls fail with a server error."
          description: Run granary status to find shards without a leader.
      - alert: GranaryStoreCorrupt
        expr: granary_store_damaged + granary_quarantined_shards > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has corrupt data."
          description: See docs/operations/recovery.md.
      - alert: GranaryReplicasDiverged
        expr: increase(granary_agreement_differences_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "A consistency check on {{ $labels.instance }} found a divergent replica."
          description: Find the replica in that node's log, and see docs/operations/recovery.md.
      - alert: GranaryDiskFull
        expr: granary_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses events because its disk is full."
          description: Add disk space, or free some as granary status describes.
      - alert: GranaryDiskLow
        expr: granary_disk_headroom_ratio < 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has under 20% of its disk left."
          description: Add disk space or nodes.
      - alert: GranaryArchiveFailing
        expr: granary_archive_failing > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot seal, rewrite, repair or collect segments."
          description: Run granary storage status.
      - alert: GranaryBackupOld
        # Without any backup the time is 0. One that a wrong clock has dated ahead must not silence the alert.
        expr: abs(time() - max by (job) (granary_last_backup_timestamp_seconds)) > 26 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The cluster has no backup from the last 26 hours."
          description: Run granary backup create, and check its schedule.
      - alert: GranaryZoneMajority
        expr: max by (job) (granary_critical_zones) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The cluster would not survive the loss of one of its zones."
          description: Run granary status for the zone and the remedy.
      - alert: GranaryMemoryLow
        expr: granary_memory_headroom_ratio < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has under 10% of its memory left."
          description: Add memory or lower memory_budget.
      - alert: GranaryOverloaded
        expr: granary_load_ratio > 0.85
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is at over 85% of its capacity."
          description: Look for a hot grain in granary top, or add nodes.
      - alert: GranaryRefusingCalls
        expr: rate(granary_overload_refusals_total[2m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is overloaded and refuses some calls."
          description: Look for a hot grain in granary top, lower the call rate, or add nodes.
      - alert: GranaryThrashing
        expr: granary_thrashing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The active grains of {{ $labels.instance }} do not fit in memory."
          description: Raise memory_budget, or add nodes.
      - alert: GranarySealingDebt
        expr: max_over_time(granary_sealing_debt_segments[2m]) >= 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is behind with sealing, so streams are rate limited."
          description: Add CPUs or nodes, or check the speed of the archive with granary storage status.
      - alert: GranarySlowCommits
        expr: granary_commit_lag_seconds > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 commit latency on {{ $labels.instance }} is over 250 ms."
          description: Check the disks and the network.
      - alert: GranaryReplicationLag
        expr: granary_replication_lag_entries > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A follower of {{ $labels.instance }} is over 10,000 entries behind."
          description: Run granary shard ls --under-replicated.
      - alert: GranaryNodeDegraded
        expr: max_over_time(granary_node_degraded[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is unfit to lead."
          description: Run granary status for the cause, such as a slow disk or a bad link.
      - alert: GranaryClockOffset
        expr: abs(granary_clock_offset_seconds) > 0.5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by over 500 ms."
          description: Check time synchronization.
      - alert: GranaryKindVersionMissing
        expr: granary_unfit_shards > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The binary on {{ $labels.instance }} lacks a kind version."
          description: Deploy a binary with the active versions.
      - alert: GranaryGrainsSuspended
        expr: sum by (job) (granary_suspended_grains) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Some grains are suspended."
          description: Run granary grain suspended.
      - alert: GranaryDeadLetters
        expr: sum by (job) (increase(granary_dead_letters_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Turns failed in the last 15 minutes."
          description: Run granary deadletter ls.
      - alert: GranaryCertificateExpiring
        expr: granary_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within 14 days."
          description: Replace the files; nodes reload them.
      - alert: GranaryCredentialsStale
        expr: granary_auth_cache_age_seconds > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot refresh API keys and revocations."
          description: Run granary status.
      - alert: GranarySegmentLost
        expr: max by (job, subject) (max_over_time(granary_problem{condition="segment_lost"}[2m]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A segment has no intact copy: {{ $labels.subject }}."
          description: Run granary storage status.
      - alert: GranaryRetentionPaused
        expr: max by (job) (max_over_time(granary_problem{condition="retention_paused"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Retention is paused after a gap in time."
          description: Check the clocks, then run granary retention resume.
      - alert: GranaryViewFailing
        expr: max by (job, subject) (max_over_time(granary_problem{condition="view_failing"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "View {{ $labels.subject }} is failing."
          description: Read the error with granary view show.
      - alert: GranaryAppWorkerFailing
        expr: max by (job, subject) (max_over_time(granary_problem{condition="app_failing"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.subject }} is failing."
          description: Run granary status.
      - alert: GranaryAppFaultRaised
        expr: |
          max by (job, app, event, fault, name) (max_over_time(granary_app_fault_ratio[2m]))
            and max by (job, app, event, fault, name) (max_over_time(granary_app_fault_raised[2m])) == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: >-
            App {{ $labels.app }}: {{ $value | humanizePercentage }} of the {{ $labels.event }} events have the fault
            {{ $labels.fault }} ({{ $labels.name }}), far more than usual.
          description: Run granary app show, and check whether a producer has changed its events.
      - alert: GranaryModelHeld
        expr: max by (job, subject) (max_over_time(granary_problem{condition="app_model_held"}[2m]))
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "A training of the model {{ $labels.subject }} is held back."
          description: Run granary app models. Undo the wrong labels, or accept the training.
      - alert: GranaryViewSkipping
        expr: |
          sum by (job, view) (increase(granary_view_skipped_messages_total[15m])) > 0
            or sum by (job, view) (increase(granary_view_gaps_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "View {{ $labels.view }} has skipped messages in the last 15 minutes."
          description: Find the cause with granary view show.
      - alert: GranarySubscriptionLag
        expr: max by (job, subscription) (granary_subscription_lag_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Subscription {{ $labels.subscription }} is over 10 minutes behind."
          description: Check its consumers with granary subscription ls.
      - alert: GranarySubscriptionDeadLetters
        expr: max by (job, subject) (max_over_time(granary_problem{condition="subscription_dead_letters"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Subscription {{ $labels.subject }} moves 5% or more of its messages to its dead-letter topic."
          description: Run granary status for the cause and the remedy.
      - alert: GranaryFeedStuck
        expr: max by (job, subject) (max_over_time(granary_problem{condition="feed_stuck"}[2m]))
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Subscription {{ $labels.subject }} is stuck, so its app decides without its events."
          description: Run granary status and granary app show.
      - alert: GranaryTimersOverdue
        expr: max by (job, subject) (max_over_time(granary_problem{condition="timers_overdue"}[2m]))
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Timers of app {{ $labels.subject }} are overdue."
          description: Run granary app show for what they wait for.
      - alert: GranaryTimersNotStarted
        expr: max by (job, subject) (max_over_time(granary_problem{condition="timers_not_started"}[2m]))
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Events of app {{ $labels.subject }} came too late to start their timers."
          description: Run granary app show, and check the times of the events and of their messages.
      - alert: GranaryDeliveriesFailing
        expr: |
          max by (job, subject) (max_over_time(
            granary_problem{condition=~"push_failing|deliveries_failing|webhook_paused"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Push subscription {{ $labels.subject }} is failing or paused."
          description: Run granary status and granary subscription ls.
      - alert: GranarySourceStalled
        expr: |
          max by (job, subject) (max_over_time(granary_problem{condition=~"source_failing|kafka_source_stalled"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Source {{ $labels.subject }} makes no progress."
          description: Run granary status.
      - alert: GranarySourceSkipping
        expr: |
          max by (job, subject) (max_over_time(
            granary_problem{condition=~"kafka_source_gap|kafka_source_dead_letters"}[2m]))
        labels: {severity: warning}
        annotations:
          summary: "Source {{ $labels.subject }} has missed records or could not decode some."
          description: Run granary status.
