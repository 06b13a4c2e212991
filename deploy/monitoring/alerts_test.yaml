# For promtool test rules. Every series is healthy for 20 minutes, and then shows its fault.
rule_files: [alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'granary_groups_led{job="granary"}', values: 5+0x20 0+0x20}
      - {series: 'granary_store_damaged{job="granary"}', values: 0+0x20 0+0x20}
      - {series: 'granary_quarantined_shards{job="granary"}', values: 0+0x20 1+0x20}
      - {series: 'granary_agreement_differences_total{job="granary"}', values: 0+0x20 1+0x20}
      - {series: 'granary_disk_full{job="granary"}', values: 0+0x20 1+0x20}
      - {series: 'granary_disk_headroom_ratio{job="granary"}', values: 0.3+0x20 0.1+0x20}
      - {series: 'granary_archive_failing{job="granary"}', values: 0+0x20 1+0x20}
      - {series: 'granary_memory_headroom_ratio{job="granary"}', values: 0.2+0x20 0.05+0x20}
      - {series: 'granary_load_ratio{job="granary"}', values: 0.8+0x20 0.9+0x20}
      - {series: 'granary_overload_refusals_total{job="granary"}', values: 0+1x20 80+60x20}
      - {series: 'granary_thrashing{job="granary"}', values: 0+0x20 1+0x20}
      - {series: 'granary_sealing_debt_segments{job="granary"}', values: 1.5+0x20 2.5+0x20}
      - {series: 'granary_commit_lag_seconds{job="granary"}', values: 0.2+0x20 0.3+0x20}
      - {series: 'granary_replication_lag_entries{job="granary"}', values: 9000+0x20 11000+0x20}
      - {series: 'granary_node_degraded{job="granary"}', values: 0+0x20 1+0x20}
      - {series: 'granary_clock_offset_seconds{job="granary"}', values: 0.4+0x20 -0.6+0x20}
      - {series: 'granary_unfit_shards{job="granary"}', values: 0+0x20 1+0x20}
      - {series: 'granary_suspended_grains{job="granary"}', values: 0+0x20 1+0x20}
      - {series: 'granary_dead_letters_total{job="granary"}', values: 0+0x20 1+1x20}
      - {series: 'granary_certificate_expiry_timestamp_seconds{job="granary"}', values: 1300000+0x20 1200000+0x20}
      - {series: 'granary_auth_cache_age_seconds{job="granary"}', values: 1+0x20 40+0x20}
      - {series: 'granary_problem{job="granary",condition="segment_lost",subject="x"}', values: _x21 1+0x20}
      - {series: 'granary_problem{job="granary",condition="retention_paused",subject="x"}', values: _x21 1+0x20}
      - {series: 'granary_problem{job="granary",condition="view_failing",subject="x"}', values: _x21 1+0x20}
      - {series: 'granary_problem{job="granary",condition="app_failing",subject="x"}', values: _x21 1+0x20}
      - {series: 'granary_problem{job="granary",condition="webhook_paused",subject="x"}', values: _x21 1+0x20}
      - {series: 'granary_problem{job="granary",condition="kafka_source_stalled",subject="x"}', values: _x21 1+0x20}
      - {series: 'granary_problem{job="granary",condition="kafka_source_gap",subject="x"}', values: _x21 1+0x20}
      - {series: 'granary_problem{job="granary",condition="subscription_dead_letters",subject="x"}', values: _x21 1+0x20}
      - {series: 'granary_problem{job="granary",condition="feed_stuck",subject="x"}', values: _x21 1+0x20}
      - {series: 'granary_problem{job="granary",condition="timers_overdue",subject="x"}', values: _x21 1+0x20}
      - {series: 'granary_problem{job="granary",condition="timers_not_started",subject="x"}', values: _x21 1+0x20}
      - {series: 'granary_view_skipped_messages_total{job="granary",view="v"}', values: 3+0x20 4+1x20}
      - {series: 'granary_view_gaps_total{job="granary",view="w"}', values: 0+0x20 1+1x20}
      - {series: 'granary_subscription_lag_seconds{job="granary",subscription="s"}', values: 500+0x20 700+0x20}
      - {series: 'granary_gateway_calls_total{job="granary",code="NotFound"}', values: 0+100x41}
      - {series: 'granary_gateway_calls_total{job="granary",code="Unavailable"}', values: 0+0x20 5+5x20}
      - {series: 'granary_turns_total{job="granary",instance="a"}', values: 0+1x20 stale}
      - {series: 'up{job="granary",instance="a"}', values: 1+0x41 0+0x10}
    promql_expr_test:
      - {eval_time: 20m, expr: ALERTS, exp_samples: []}
      - eval_time: 40m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="GranaryNodeNotStarted"}', value: 1}
          - {labels: '{alertname="GranaryNoLeaders"}', value: 1}
          - {labels: '{alertname="GranaryRequestsFailing"}', value: 1}
          - {labels: '{alertname="GranaryStoreCorrupt"}', value: 1}
          - {labels: '{alertname="GranaryReplicasDiverged"}', value: 1}
          - {labels: '{alertname="GranaryDiskFull"}', value: 1}
          - {labels: '{alertname="GranaryDiskLow"}', value: 1}
          - {labels: '{alertname="GranaryArchiveFailing"}', value: 1}
          - {labels: '{alertname="GranaryMemoryLow"}', value: 1}
          - {labels: '{alertname="GranaryOverloaded"}', value: 1}
          - {labels: '{alertname="GranaryRefusingCalls"}', value: 1}
          - {labels: '{alertname="GranaryThrashing"}', value: 1}
          - {labels: '{alertname="GranarySealingDebt"}', value: 1}
          - {labels: '{alertname="GranarySlowCommits"}', value: 1}
          - {labels: '{alertname="GranaryReplicationLag"}', value: 1}
          - {labels: '{alertname="GranaryNodeDegraded"}', value: 1}
          - {labels: '{alertname="GranaryClockOffset"}', value: 1}
          - {labels: '{alertname="GranaryKindVersionMissing"}', value: 1}
          - {labels: '{alertname="GranaryGrainsSuspended"}', value: 1}
          - {labels: '{alertname="GranaryDeadLetters"}', value: 1}
          - {labels: '{alertname="GranaryCertificateExpiring"}', value: 1}
          - {labels: '{alertname="GranaryCredentialsStale"}', value: 1}
          - {labels: '{alertname="GranarySegmentLost"}', value: 1}
          - {labels: '{alertname="GranaryRetentionPaused"}', value: 1}
          - {labels: '{alertname="GranaryViewFailing"}', value: 1}
          - {labels: '{alertname="GranaryAppWorkerFailing"}', value: 1}
          - {labels: '{alertname="GranaryViewSkipping"}', value: 2}
          - {labels: '{alertname="GranarySubscriptionLag"}', value: 1}
          - {labels: '{alertname="GranarySubscriptionDeadLetters"}', value: 1}
          - {labels: '{alertname="GranaryFeedStuck"}', value: 1}
          - {labels: '{alertname="GranaryTimersOverdue"}', value: 1}
          - {labels: '{alertname="GranaryTimersNotStarted"}', value: 1}
          - {labels: '{alertname="GranaryDeliveriesFailing"}', value: 1}
          - {labels: '{alertname="GranarySourceStalled"}', value: 1}
          - {labels: '{alertname="GranarySourceSkipping"}', value: 1}
      - eval_time: 50m
        expr: count by (alertname) (ALERTS{alertstate="firing",alertname=~".*Down"})
        exp_samples:
          - {labels: '{alertname="GranaryNodeDown"}', value: 1}
          - {labels: '{alertname="GranaryClusterDown"}', value: 1}
  # Only the raised share alerts, also while it moves to another node.
  - interval: 1m
    input_series:
      - series: 'granary_app_fault_ratio{job="granary",app="pay",event="login",fault="missing_field",name="coupon"}'
        values: 0.9+0x30
      - series: 'granary_app_fault_raised{job="granary",app="pay",event="login",fault="missing_field",name="coupon"}'
        values: 0+0x30
      - series: 'granary_app_fault_ratio{job="granary",app="pay",event="login",fault="missing_field",name="ip",instance="a"}'
        values: 0.01+0x20 0.4 0.4 stale
      - series: 'granary_app_fault_raised{job="granary",app="pay",event="login",fault="missing_field",name="ip",instance="a"}'
        values: 0+0x20 1 1 stale
      - series: 'granary_app_fault_ratio{job="granary",app="pay",event="login",fault="missing_field",name="ip",instance="b"}'
        values: _x23 0.4+0x7
      - series: 'granary_app_fault_raised{job="granary",app="pay",event="login",fault="missing_field",name="ip",instance="b"}'
        values: _x23 1+0x7
    alert_rule_test:
      - {eval_time: 20m, alertname: GranaryAppFaultRaised, exp_alerts: []}
      - eval_time: 25m
        alertname: GranaryAppFaultRaised
        exp_alerts:
          - exp_labels: {severity: warning, job: granary, app: pay, event: login, fault: missing_field, name: ip}
            exp_annotations:
              summary: "App pay: 40% of the login events have the fault missing_field (ip), far more than usual."
              description: Run granary app show, and check whether a producer has changed its events.
  - interval: 1m
    input_series:
      - series: 'granary_problem{job="granary",condition="app_model_held",subject="pay/risk"}'
        values: 1+0x10 stale
    alert_rule_test:
      - eval_time: 5m
        alertname: GranaryModelHeld
        exp_alerts:
          - exp_labels: {severity: warning, job: granary, subject: pay/risk}
            exp_annotations:
              summary: A training of the model pay/risk is held back.
              description: Run granary app models. Undo the wrong labels, or accept the training.
      - {eval_time: 15m, alertname: GranaryModelHeld, exp_alerts: []}
  # One cluster is backed up after an hour and then loses its third zone. The other is backed up again after a day.
  - interval: 5m
    input_series:
      - {series: 'granary_last_backup_timestamp_seconds{job="neglected"}', values: 0+0x11 3600+0x360}
      - {series: 'granary_critical_zones{job="neglected"}', values: 0+0x320 1+0x50}
      - {series: 'granary_last_backup_timestamp_seconds{job="sound"}', values: 0+0x287 86400+0x80}
      - {series: 'granary_critical_zones{job="sound"}', values: 0+0x370}
    promql_expr_test:
      - {eval_time: 26h, expr: 'ALERTS{job=~"neglected|sound"}', exp_samples: []}
      - eval_time: 29h
        expr: count by (alertname, job) (ALERTS{alertstate="firing",job=~"neglected|sound"})
        exp_samples:
          - {labels: '{alertname="GranaryBackupOld",job="neglected"}', value: 1}
          - {labels: '{alertname="GranaryZoneMajority",job="neglected"}', value: 1}
