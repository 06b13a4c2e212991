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
          description: See docs/recovery.md.
      - alert: GranaryReplicasDiverged
        expr: increase(granary_agreement_differences_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "A consistency check on {{ $labels.instance }} found a divergent replica."
          description: Find the replica in that node's log, and see docs/recovery.md.
      - alert: GranaryDiskFull
        expr: granary_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses events because its disk is full."
          description: Add disk space.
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
