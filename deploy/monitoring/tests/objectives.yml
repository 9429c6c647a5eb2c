# Tests of rules/objectives.yml over minutes.
# Run: promtool test rules objectives.yml

rule_files: [../rules/*.yml]
evaluation_interval: 15s
group_eval_order: [tenure-thresholds, tenure-cluster, tenure-nodes, tenure-observation, tenure-recovery, tenure-desk, tenure-indicators, tenure-objectives]

tests:
  - name: an election in a new Prometheus, and a node that is cut off
    interval: 15s
    input_series:
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: 1x20 }
      - { series: 'up{cluster="a", instance="a2", job="tenure"}', values: 1x20 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: 1x20 }
      - { series: 'tenure_quorum_lost_seconds_total{cluster="a", instance="a1"}', values: 0 0 1x18 }
      - { series: 'tenure_quorum_lost_seconds_total{cluster="a", instance="a2"}', values: 0+15x20 }
    alert_rule_test:
      - { alertname: TenureBudgetBurnFast, eval_time: 3m, exp_alerts: [] }
      - { alertname: TenureBudgetBurnFast, eval_time: 5m, exp_alerts: [] }

  - name: Prometheus starts and scrapes the dead node first
    interval: 15s
    input_series:
      - { series: 'up{cluster="a", instance="a3", job="tenure"}', values: 0x16 }
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: _ 1x15 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: _ 1x15 }
      - { series: 'tenure_quorum_lost_seconds_total{cluster="a", instance="a1"}', values: _ 0x15 }
    alert_rule_test:
      - { alertname: TenureBudgetBurnFast, eval_time: 4m, exp_alerts: [] }

  - name: all nodes are down for a minute, then the alert ends with its short window
    interval: 15s
    input_series:
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: 1 1 0x3 1x155 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: 1 1 stale _ _ _ 1x155 }
      - { series: 'tenure_quorum_lost_seconds_total{cluster="a", instance="a1"}', values: 0 0 stale _ _ _ 0x155 }
      - { series: 'tenure_account_reconciled{cluster="a", instance="a1", account="main"}', values: 1 1 stale _ _ _ 1x155 }
    alert_rule_test:
      - { alertname: TenureBudgetBurnFast, eval_time: 2m, exp_alerts: [] }
      - alertname: TenureBudgetBurnFast
        eval_time: 4m
        exp_alerts:
          - exp_labels: { cluster: a, objective: leases, severity: critical, team: platform }
            exp_annotations: { summary: "The error budget of the objective leases burns fast.", runbook: "docs/runbooks.md#tenurebudgetburnfast" }
          - exp_labels: { cluster: a, objective: accounts, severity: critical, team: platform }
            exp_annotations: { summary: "The error budget of the objective accounts burns fast.", runbook: "docs/runbooks.md#tenurebudgetburnfast" }
      - { alertname: TenureBudgetBurnFast, eval_time: 33m, exp_alerts: [] }

  - name: the quorum is lost for 10 s between two scrapes
    interval: 15s
    input_series:
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: 1x16 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: 1x16 }
      - { series: 'tenure_quorum_lost_seconds_total{cluster="a", instance="a1"}', values: 0 0 10x14 }
    alert_rule_test:
      - alertname: TenureBudgetBurnFast
        eval_time: 4m
        exp_alerts:
          - exp_labels: { cluster: a, objective: leases, severity: critical, team: platform }
            exp_annotations: { summary: "The error budget of the objective leases burns fast.", runbook: "docs/runbooks.md#tenurebudgetburnfast" }

  - name: one of two accounts is closed
    interval: 1m
    input_series:
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: 1x6 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: 1x6 }
      - { series: 'tenure_account_reconciled{cluster="a", instance="a1", account="main"}', values: 0x6 }
      - { series: 'tenure_account_reconciled{cluster="a", instance="a1", account="other"}', values: 1x6 }
    alert_rule_test:
      - { alertname: TenureBudgetBurnFast, eval_time: 3m, exp_alerts: [] }
      - alertname: TenureBudgetBurnFast
        eval_time: 5m
        exp_alerts:
          - exp_labels: { cluster: a, objective: accounts, severity: critical, team: platform }
            exp_annotations: { summary: "The error budget of the objective accounts burns fast.", runbook: "docs/runbooks.md#tenurebudgetburnfast" }

  - name: every order is slow, many in a, three in b
    interval: 15s
    input_series:
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: 1x52 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: 1x52 }
      - { series: 'up{cluster="b", instance="b1", job="tenure"}', values: 1x52 }
      - { series: 'tenure_quorum_age_seconds{cluster="b", instance="b1"}', values: 1x52 }
      - { series: 'tenure_order_duration_seconds_count{cluster="a", instance="a1", venue="binance"}', values: 0+10x52 }
      - { series: 'tenure_order_duration_seconds_bucket{cluster="a", instance="a1", venue="binance", le="1"}', values: 0x52 }
      - { series: 'tenure_order_duration_seconds_count{cluster="b", instance="b1", venue="binance"}', values: 0 1 2 3x49 }
      - { series: 'tenure_order_duration_seconds_bucket{cluster="b", instance="b1", venue="binance", le="1"}', values: 0x52 }
    alert_rule_test:
      - { alertname: TenureBudgetBurnFast, eval_time: 8m, exp_alerts: [] }
      - alertname: TenureBudgetBurnFast
        eval_time: 13m
        exp_alerts:
          - exp_labels: { cluster: a, objective: orders, severity: critical, team: platform }
            exp_annotations: { summary: "The error budget of the objective orders burns fast.", runbook: "docs/runbooks.md#tenurebudgetburnfast" }

  - name: a failover takes 30 s, the next 31 s
    interval: 1m
    input_series:
      - { series: 'tenure_active{cluster="a", instance="a1"}', values: 0 1 0 0 }
      - { series: 'tenure_failover_last_duration_seconds{cluster="a", instance="a1"}', values: _ 30 stale }
      - { series: 'tenure_active{cluster="a", instance="a2"}', values: 0 0 1 1 }
      - { series: 'tenure_failover_last_duration_seconds{cluster="a", instance="a2"}', values: _ _ 31 31 }
      - { series: 'tenure_active{cluster="b", instance="b1"}', values: 1x3 }
      - { series: 'tenure_failover_last_duration_seconds{cluster="b", instance="b1"}', values: 90x3 }
    alert_rule_test:
      - { alertname: TenureFailoverSlow, eval_time: 1m, exp_alerts: [] }
      - alertname: TenureFailoverSlow
        eval_time: 2m
        exp_alerts:
          - exp_labels: { cluster: a, severity: warning, team: platform }
            exp_annotations: { summary: "The last failover took longer than its objective.", runbook: "docs/runbooks.md#tenurefailoverslow" }
