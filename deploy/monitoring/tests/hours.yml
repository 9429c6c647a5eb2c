# Tests of the rules that take hours.
# Run: promtool test rules hours.yml

rule_files: [../rules/*.yml]
evaluation_interval: 30m
group_eval_order: [tenure-thresholds, tenure-cluster, tenure-nodes, tenure-observation, tenure-recovery, tenure-desk, tenure-indicators, tenure-objectives]

tests:
  - name: a never has a backup; b has one each hour until the third
    interval: 30m
    input_series:
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: 1x12 }
      - { series: 'up{cluster="b", instance="b1", job="tenure"}', values: 1x12 }
      - { series: 'tenure_backup_last_success_timestamp_seconds{cluster="a", instance="a1"}', values: 0x12 }
      - { series: 'tenure_backup_last_success_timestamp_seconds{cluster="a", instance="a2"}', values: 0x12 }
      - { series: 'tenure_backup_last_success_timestamp_seconds{cluster="b", instance="b1"}', values: 0 0 3600 3600 7200 7200 10800x6 }
    alert_rule_test:
      - { alertname: TenureBackupStale, eval_time: 2h, exp_alerts: [] }
      - alertname: TenureBackupStale
        eval_time: 4h
        exp_alerts:
          - exp_labels: { cluster: a, severity: warning, team: platform }
            exp_annotations: { summary: "The last backup is too old, or there is none.", runbook: "docs/runbooks.md#tenurebackupstale" }
      - alertname: TenureBackupStale
        eval_time: 6h
        exp_alerts:
          - exp_labels: { cluster: a, severity: warning, team: platform }
            exp_annotations: { summary: "The last backup is too old, or there is none.", runbook: "docs/runbooks.md#tenurebackupstale" }
          - exp_labels: { cluster: b, severity: warning, team: platform }
            exp_annotations: { summary: "The last backup is too old, or there is none.", runbook: "docs/runbooks.md#tenurebackupstale" }

  - name: a cluster appears in an old Prometheus
    interval: 30m
    input_series:
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: _x10 1x2 }
      - { series: 'tenure_backup_last_success_timestamp_seconds{cluster="a", instance="a1"}', values: _x10 0x2 }
    alert_rule_test:
      - { alertname: TenureBackupStale, eval_time: 6h, exp_alerts: [] }

  - name: an account is closed for one sample in 10 hours
    interval: 30m
    input_series:
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: 1x20 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: 1x20 }
      - { series: 'tenure_account_reconciled{cluster="a", instance="a1", account="main"}', values: 1x17 0 1 1 }
    alert_rule_test:
      - { alertname: TenureBudgetBurnSlow, eval_time: 8h, exp_alerts: [] }
      - alertname: TenureBudgetBurnSlow
        eval_time: 10h
        exp_alerts:
          - exp_labels: { cluster: a, objective: accounts, severity: warning, team: platform }
            exp_annotations: { summary: "The error budget of the objective accounts will not last 30 days.", runbook: "docs/runbooks.md#tenurebudgetburnslow" }
    promql_expr_test:
      - { expr: 'round(cluster_objective:tenure_burn_rate:6h{objective="accounts"} / 10)', eval_time: 10h, exp_samples: [{ labels: '{cluster="a", objective="accounts"}', value: 8 }] }
