# Tests of rules/desk.yml. Two nodes report each replicated gauge, and one alert must come of it.
# Run: promtool test rules desk.yml

rule_files: [../rules/*.yml]
evaluation_interval: 15s
group_eval_order: [tenure-thresholds, tenure-cluster, tenure-nodes, tenure-observation, tenure-recovery, tenure-desk, tenure-indicators, tenure-objectives]

tests:
  - name: one node loses the exchange, then all
    interval: 1m
    input_series:
      - { series: 'tenure_venue_reachable{cluster="a", instance="a1", venue="binance"}', values: 0x4 }
      - { series: 'tenure_venue_reachable{cluster="a", instance="a2", venue="binance"}', values: 1 1 0x2 }
      - { series: 'tenure_venue_reachable{cluster="b", instance="b1", venue="binance"}', values: 1x4 }
      - { series: 'tenure_venue_breaker{cluster="a", instance="a1", venue="binance"}', values: 0 0 1x2 }
      - { series: 'tenure_venue_breaker{cluster="a", instance="a2", venue="binance"}', values: 0 0 1x2 }
    alert_rule_test:
      - { alertname: TenureExchangeUnreachable, eval_time: 2m, exp_alerts: [] }
      - alertname: TenureExchangeUnreachable
        eval_time: 2m15s
        exp_alerts:
          - exp_labels: { cluster: a, venue: binance, severity: critical, team: desk }
            exp_annotations: { summary: "No node reaches the exchange binance.", runbook: "docs/runbooks.md#tenureexchangeunreachable" }
      - { alertname: TenureBreakerOpen, eval_time: 2m45s, exp_alerts: [] }
      - alertname: TenureBreakerOpen
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: a, venue: binance, severity: critical, team: desk }
            exp_annotations: { summary: "The circuit breaker of binance refuses orders.", runbook: "docs/runbooks.md#tenurebreakeropen" }

  - name: the used weight peaks in each minute
    interval: 15s
    input_series:
      - { series: 'tenure_venue_request_weight_used{cluster="a", instance="a1", venue="binance"}', values: 0 2000 4000 4800 0 2000 4000 4900 0 2000 4000 4900 0 2000 4000 4900 }
      - { series: 'tenure_venue_request_weight_limit{cluster="a", instance="a1", venue="binance"}', values: 6000x15 }
    alert_rule_test:
      - { alertname: TenureRateLimitNear, eval_time: 3m, exp_alerts: [] }
      - alertname: TenureRateLimitNear
        eval_time: 3m45s
        exp_alerts:
          - exp_labels: { cluster: a, venue: binance, severity: warning, team: desk }
            exp_annotations: { summary: "More than 80 % of the request weight at binance is used.", runbook: "docs/runbooks.md#tenureratelimitnear" }

  - name: an account closes for a hand-over, and later stays closed
    interval: 15s
    input_series:
      - { series: 'tenure_account_reconciled{cluster="a", instance="a1", account="main"}', values: 1 0 1x3 0x5 }
      - { series: 'tenure_account_reconciled{cluster="a", instance="a2", account="main"}', values: 1 0 1x3 0x5 }
      - { series: 'tenure_account_reconciled{cluster="b", instance="b1", account="main"}', values: 1x11 }
    alert_rule_test:
      - { alertname: TenureAccountClosed, eval_time: 1m15s, exp_alerts: [] }
      - alertname: TenureAccountClosed
        eval_time: 2m30s
        exp_alerts:
          - exp_labels: { cluster: a, account: main, severity: critical, team: desk }
            exp_annotations: { summary: "Account main takes no orders.", runbook: "docs/runbooks.md#tenureaccountclosed" }

  - name: a full order store stops an account, and a kill switch another
    interval: 1m
    input_series:
      - { series: 'tenure_account_trading{cluster="a", instance="a1", account="main"}', values: 0x3 }
      - { series: 'tenure_account_available{cluster="a", instance="a1", account="main"}', values: 0x3 }
      - { series: 'tenure_account_trading{cluster="a", instance="a1", account="killed"}', values: 0x3 }
      - { series: 'tenure_account_available{cluster="a", instance="a1", account="killed"}', values: 1x3 }
    alert_rule_test:
      - alertname: TenureAccountClosed
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: a, account: main, severity: critical, team: desk }
            exp_annotations: { summary: "Account main takes no orders.", runbook: "docs/runbooks.md#tenureaccountclosed" }

  - name: a node that is cut off has an old state
    interval: 1m
    input_series:
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: 1x3 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a3"}', values: 60+60x3 }
      - { series: 'tenure_kill_switches_engaged{cluster="a", instance="a1"}', values: 0x3 }
      - { series: 'tenure_kill_switches_engaged{cluster="a", instance="a3"}', values: 1x3 }
      - { series: 'tenure_account_reconciled{cluster="a", instance="a1", account="main"}', values: 0x3 }
      - { series: 'tenure_account_reconciled{cluster="a", instance="a3", account="main"}', values: 1x3 }
    alert_rule_test:
      - { alertname: TenureKillSwitchEngaged, eval_time: 3m, exp_alerts: [] }
      - alertname: TenureAccountClosed
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: a, account: main, severity: critical, team: desk }
            exp_annotations: { summary: "Account main takes no orders.", runbook: "docs/runbooks.md#tenureaccountclosed" }

  - name: few orders are rejected, then many
    interval: 1m
    input_series:
      - { series: 'tenure_orders_total{cluster="a", instance="a1", account="main", status="submitting"}', values: 0+100x6 }
      - { series: 'tenure_orders_total{cluster="a", instance="a1", account="main", status="rejected"}', values: 0+9x4 136 236 }
      - { series: 'tenure_orders_total{cluster="a", instance="a1", account="small", status="submitting"}', values: 0 1x5 }
      - { series: 'tenure_orders_total{cluster="a", instance="a1", account="small", status="rejected"}', values: 0 1x5 }
    alert_rule_test:
      - { alertname: TenureOrdersRejected, eval_time: 4m, exp_alerts: [] }
      - alertname: TenureOrdersRejected
        eval_time: 6m
        exp_alerts:
          - exp_labels: { cluster: a, account: main, severity: critical, team: desk }
            exp_annotations: { summary: "The exchange rejects orders of account main, or does not get them.", runbook: "docs/runbooks.md#tenureordersrejected" }

  - name: orders are denied
    interval: 1m
    input_series:
      - { series: 'tenure_orders_denied_total{cluster="a", instance="a1", reason="LIMIT"}', values: 0 2 2 30 40 }
      - { series: 'tenure_orders_denied_total{cluster="a", instance="a1", reason="KILLED"}', values: 0+50x4 }
    alert_rule_test:
      - { alertname: TenureOrdersDenied, eval_time: 2m, exp_alerts: [] }
      - alertname: TenureOrdersDenied
        eval_time: 4m
        exp_alerts:
          - exp_labels: { cluster: a, reason: LIMIT, severity: warning, team: desk }
            exp_annotations: { summary: "The cluster denies orders with LIMIT.", runbook: "docs/runbooks.md#tenureordersdenied" }

  - name: an order is unknown for a minute, another stays so
    interval: 1m
    input_series:
      - { series: 'tenure_account_orders_unresolved{cluster="a", instance="a1", account="main"}', values: 1 0 1x2 }
      - { series: 'tenure_account_orders_unresolved{cluster="a", instance="a2", account="main"}', values: 1 0 1x2 }
    alert_rule_test:
      - { alertname: TenureOrdersUnresolved, eval_time: 3m, exp_alerts: [] }
      - alertname: TenureOrdersUnresolved
        eval_time: 4m
        exp_alerts:
          - exp_labels: { cluster: a, account: main, severity: critical, team: desk }
            exp_annotations: { summary: "Account main has orders whose state at the exchange is unknown.", runbook: "docs/runbooks.md#tenureordersunresolved" }

  - name: a trader sells by hand, and money is missing
    interval: 1m
    input_series:
      - { series: 'tenure_orders_external_total{cluster="a", instance="a1", account="main"}', values: 0 0 1 1 }
      - { series: 'tenure_account_findings{cluster="a", instance="a1", account="main"}', values: 0 0 1 1 }
      - { series: 'tenure_account_findings{cluster="a", instance="a2", account="main"}', values: 0 0 1 1 }
    alert_rule_test:
      - { alertname: TenureExternalOrders, eval_time: 1m, exp_alerts: [] }
      - alertname: TenureExternalOrders
        eval_time: 2m
        exp_alerts:
          - exp_labels: { cluster: a, account: main, severity: warning, team: desk }
            exp_annotations: { summary: "Account main has orders that were not placed through the cluster.", runbook: "docs/runbooks.md#tenureexternalorders" }
      - { alertname: TenureBalanceUnexplained, eval_time: 1m, exp_alerts: [] }
      - alertname: TenureBalanceUnexplained
        eval_time: 2m15s
        exp_alerts:
          - exp_labels: { cluster: a, account: main, severity: critical, team: desk }
            exp_annotations: { summary: "A balance of account main differs from the log.", runbook: "docs/runbooks.md#tenurebalanceunexplained" }

  - name: a position nears its liquidation, its stop fails, and it is liquidated
    interval: 1m
    input_series:
      - { series: 'tenure_problems{cluster="a", instance="a1", code="liquidation_near"}', values: 0 1 1 0x6 }
      - { series: 'tenure_problems{cluster="a", instance="a2", code="liquidation_near"}', values: 0 1 1 0x6 }
      - { series: 'tenure_problems{cluster="a", instance="a1", code="stop_failed"}', values: 0 0 1x7 }
      - { series: 'tenure_problems{cluster="a", instance="a1", code="position_liquidated"}', values: 0 0 0 1x6 }
      - { series: 'tenure_problems{cluster="a", instance="a1", code="position_differs"}', values: 0x9 }
    alert_rule_test:
      - { alertname: TenureLiquidationNear, eval_time: 45s, exp_alerts: [] }
      - alertname: TenureLiquidationNear
        eval_time: 1m
        exp_alerts:
          - exp_labels: { cluster: a, code: liquidation_near, severity: critical, team: desk }
            exp_annotations: { summary: "A futures position is near its liquidation price.", runbook: "docs/runbooks.md#tenureliquidationnear" }
      - { alertname: TenureStopFailed, eval_time: 105s, exp_alerts: [] }
      - alertname: TenureStopFailed
        eval_time: 2m
        exp_alerts:
          - exp_labels: { cluster: a, code: stop_failed, severity: critical, team: desk }
            exp_annotations: { summary: "A position has lost its stop: stop_failed.", runbook: "docs/runbooks.md#tenurestopfailed" }
      - { alertname: TenureSymbolRestricted, eval_time: 165s, exp_alerts: [] }
      - alertname: TenureSymbolRestricted
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: a, code: position_liquidated, severity: critical, team: desk }
            exp_annotations: { summary: "A futures symbol takes only reducing orders: position_liquidated.", runbook: "docs/runbooks.md#tenuresymbolrestricted" }
      - { alertname: TenureProblem, eval_time: 9m, exp_alerts: [] }

  - name: a bot has left an order, and its successor keeps crashing
    interval: 1m
    input_series:
      - { series: 'tenure_problems{cluster="a", instance="a1", code="orders_unclaimed"}', values: 0 1 0x7 }
      - { series: 'tenure_problems{cluster="a", instance="a1", code="bot_crash_loop"}', values: 0 0 1x7 }
    alert_rule_test:
      - { alertname: TenureBotFailing, eval_time: 45s, exp_alerts: [] }
      - alertname: TenureBotFailing
        eval_time: 4m
        exp_alerts:
          - exp_labels: { cluster: a, code: bot_crash_loop, severity: critical, team: desk }
            exp_annotations: { summary: "A bot cannot manage its trades: bot_crash_loop.", runbook: "docs/runbooks.md#tenurebotfailing" }
      - { alertname: TenureProblem, eval_time: 9m, exp_alerts: [] }

  - name: a limit is almost used, and the leader changes
    interval: 1m
    input_series:
      - { series: 'tenure_limit_use_ratio{cluster="a", instance="a1", account="main", limit="position_max"}', values: 0.9 0.95 stale }
      - { series: 'tenure_limit_use_ratio{cluster="a", instance="a2", account="main", limit="position_max"}', values: _ _ 0.95 0.95 }
    alert_rule_test:
      - { alertname: TenureRiskLimitNear, eval_time: 2m, exp_alerts: [] }
      - alertname: TenureRiskLimitNear
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: a, account: main, limit: position_max, severity: warning, team: desk }
            exp_annotations: { summary: "Account main uses more than 90 % of position_max.", runbook: "docs/runbooks.md#tenurerisklimitnear" }

  - name: a kill switch is engaged
    interval: 1m
    input_series:
      - { series: 'tenure_kill_switches_engaged{cluster="a", instance="a1"}', values: 0 1 1 }
      - { series: 'tenure_kill_switches_engaged{cluster="a", instance="a2"}', values: 0 1 1 }
    alert_rule_test:
      - { alertname: TenureKillSwitchEngaged, eval_time: 45s, exp_alerts: [] }
      - alertname: TenureKillSwitchEngaged
        eval_time: 2m
        exp_alerts:
          - exp_labels: { cluster: a, severity: warning, team: desk }
            exp_annotations: { summary: "A kill switch is engaged.", runbook: "docs/runbooks.md#tenurekillswitchengaged" }

  - name: a bot dies and sends a late order; other strategies are idle
    interval: 1m
    input_series:
      - { series: 'tenure_strategy_held{cluster="a", instance="a1", strategy="mm"}', values: 1 1 0 0 }
      - { series: 'tenure_strategy_held{cluster="a", instance="a2", strategy="mm"}', values: 1 1 0 0 }
      - { series: 'tenure_strategy_held{cluster="a", instance="a1", strategy="manual"}', values: 1 0x2 }
      - { series: 'tenure_strategy_held{cluster="a", instance="a1", strategy="idle"}', values: 0x3 }
      - { series: 'tenure_fenced_requests_total{cluster="a", instance="a1"}', values: 0 0 0 1 }
    alert_rule_test:
      - { alertname: TenureStrategyWithoutHolder, eval_time: 2m45s, exp_alerts: [] }
      - alertname: TenureStrategyWithoutHolder
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: a, strategy: mm, severity: critical, team: desk }
            exp_annotations: { summary: "No bot holds the lease of strategy mm.", runbook: "docs/runbooks.md#tenurestrategywithoutholder" }
      - { alertname: TenureRequestsFenced, eval_time: 2m, exp_alerts: [] }
      - alertname: TenureRequestsFenced
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: a, severity: warning, team: desk }
            exp_annotations: { summary: "A bot has acted under a lease that it no longer holds.", runbook: "docs/runbooks.md#tenurerequestsfenced" }
