# Alerts on trading. Every node has the replicated gauges, so each rule aggregates over the nodes and leaves out those that are cut off.

groups:
  - name: tenure-desk
    rules:
      - record: cluster_account:tenure_account_open
        expr: max by (cluster, account) (tenure_account_reconciled unless on (cluster, instance) instance:tenure_cut_off)
      - record: cluster_account:tenure_account_trading
        expr: max by (cluster, account) (tenure_account_trading unless on (cluster, instance) instance:tenure_cut_off)
      # Nodes before 0.4.0 report only whether an account is reconciled.
      - record: cluster_account:tenure_account_available
        expr: |
          max by (cluster, account) (tenure_account_available unless on (cluster, instance) instance:tenure_cut_off)
          or cluster_account:tenure_account_open
      - record: cluster_strategy:tenure_strategy_held
        expr: max by (cluster, strategy) (tenure_strategy_held unless on (cluster, instance) instance:tenure_cut_off)

      - alert: TenureExchangeUnreachable
        expr: max by (cluster, venue) (tenure_venue_reachable unless on (cluster, instance) instance:tenure_cut_off) == 0
        for: 15s
        labels: { severity: critical, team: desk }
        annotations:
          summary: "No node reaches the exchange {{ $labels.venue }}."
          runbook: docs/runbooks.md#tenureexchangeunreachable

      - alert: TenureBreakerOpen
        expr: max by (cluster, venue) (tenure_venue_breaker unless on (cluster, instance) instance:tenure_cut_off) == 1
        for: 1m
        labels: { severity: critical, team: desk }
        annotations:
          summary: "The circuit breaker of {{ $labels.venue }} refuses orders."
          runbook: docs/runbooks.md#tenurebreakeropen

      # The used weight returns to 0 each minute.
      - alert: TenureRateLimitNear
        expr: max by (cluster, venue) (max_over_time(tenure_venue_request_weight_used[1m]) / (tenure_venue_request_weight_limit > 0)) > 0.8
        for: 2m
        labels: { severity: warning, team: desk }
        annotations:
          summary: "More than 80 % of the request weight at {{ $labels.venue }} is used."
          runbook: docs/runbooks.md#tenureratelimitnear

      - alert: TenureAccountClosed
        expr: |
          cluster_account:tenure_account_open == 0
          or cluster_account:tenure_account_trading == 0 and cluster_account:tenure_account_available == 0
            unless on (cluster) ALERTS{alertname="TenureBreakerOpen"}
        for: 1m
        labels: { severity: critical, team: desk }
        annotations:
          summary: "Account {{ $labels.account }} takes no orders."
          runbook: docs/runbooks.md#tenureaccountclosed

      - alert: TenureOrdersRejected
        expr: |
          sum by (cluster, account) (increase(tenure_orders_total{status=~"rejected|never_placed"}[5m])) >= 3
          and sum by (cluster, account) (increase(tenure_orders_total{status=~"rejected|never_placed"}[5m]))
            > sum by (cluster, account) (increase(tenure_orders_total{status="submitting"}[5m]))
              * scalar(threshold:tenure_orders_rejected:ratio)
        for: 15s
        labels: { severity: critical, team: desk }
        annotations:
          summary: "The exchange rejects orders of account {{ $labels.account }}, or does not get them."
          runbook: docs/runbooks.md#tenureordersrejected

      # The reasons that are left out have alerts of their own.
      - alert: TenureOrdersDenied
        expr: sum by (cluster, reason) (increase(tenure_orders_denied_total{reason!~"KILLED|MODE|BREAKER_OPEN|UNRECONCILED"}[5m])) >= 10
        for: 1m
        labels: { severity: warning, team: desk }
        annotations:
          summary: "The cluster denies orders with {{ $labels.reason }}."
          runbook: docs/runbooks.md#tenureordersdenied

      - alert: TenureOrdersUnresolved
        expr: max by (cluster, account) (tenure_account_orders_unresolved unless on (cluster, instance) instance:tenure_cut_off) > 0
        for: 90s
        labels: { severity: critical, team: desk }
        annotations:
          summary: "Account {{ $labels.account }} has orders whose state at the exchange is unknown."
          runbook: docs/runbooks.md#tenureordersunresolved

      - alert: TenureExternalOrders
        expr: sum by (cluster, account) (increase(tenure_orders_external_total[10m])) > 0
        labels: { severity: warning, team: desk }
        annotations:
          summary: "Account {{ $labels.account }} has orders that were not placed through the cluster."
          runbook: docs/runbooks.md#tenureexternalorders

      - alert: TenureBalanceUnexplained
        expr: max by (cluster, account) (tenure_account_findings unless on (cluster, instance) instance:tenure_cut_off) > 0
        for: 10s
        labels: { severity: critical, team: desk }
        annotations:
          summary: "A balance of account {{ $labels.account }} differs from the log."
          runbook: docs/runbooks.md#tenurebalanceunexplained

      # The desk file has the threshold. Unlike the distance itself, the problem needs no login.
      - alert: TenureLiquidationNear
        expr: max by (cluster, code) (tenure_problems{code="liquidation_near"} unless on (cluster, instance) instance:tenure_cut_off) > 0
        labels: { severity: critical, team: desk }
        annotations:
          summary: "A futures position is near its liquidation price."
          runbook: docs/runbooks.md#tenureliquidationnear

      - alert: TenureSymbolRestricted
        expr: max by (cluster, code) (tenure_problems{code=~"position_liquidated|position_differs"} unless on (cluster, instance) instance:tenure_cut_off) > 0
        labels: { severity: critical, team: desk }
        annotations:
          summary: "A futures symbol takes only reducing orders: {{ $labels.code }}."
          runbook: docs/runbooks.md#tenuresymbolrestricted

      - alert: TenureStopFailed
        expr: max by (cluster, code) (tenure_problems{code=~"stop_failed|stop_lost|stop_canceled"} unless on (cluster, instance) instance:tenure_cut_off) > 0
        labels: { severity: critical, team: desk }
        annotations:
          summary: "A position has lost its stop: {{ $labels.code }}."
          runbook: docs/runbooks.md#tenurestopfailed

      - alert: TenureBotFailing
        expr: |
          max by (cluster, code) (
            tenure_problems{code=~"bot_missing|bot_crash_loop|bot_cut_off|orders_unclaimed|state_unsaved"} unless on (cluster, instance) instance:tenure_cut_off
          ) > 0
        for: 15s
        labels: { severity: critical, team: desk }
        annotations:
          summary: "A bot cannot manage its trades: {{ $labels.code }}."
          runbook: docs/runbooks.md#tenurebotfailing

      - alert: TenureRiskLimitNear
        expr: max by (cluster, account, limit) (tenure_limit_use_ratio unless on (cluster, instance) instance:tenure_cut_off) > 0.9
        for: 2m
        labels: { severity: warning, team: desk }
        annotations:
          summary: "Account {{ $labels.account }} uses more than 90 % of {{ $labels.limit }}."
          runbook: docs/runbooks.md#tenurerisklimitnear

      - alert: TenureKillSwitchEngaged
        expr: max by (cluster) (tenure_kill_switches_engaged unless on (cluster, instance) instance:tenure_cut_off) > 0
        for: 15s
        labels: { severity: warning, team: desk }
        annotations:
          summary: "A kill switch is engaged."
          runbook: docs/runbooks.md#tenurekillswitchengaged

      # Only strategies that had a holder in the last day. Leave out those that run only at times, like `manual`.
      - alert: TenureStrategyWithoutHolder
        expr: |
          cluster_strategy:tenure_strategy_held{strategy!="manual"} == 0
          and max_over_time(cluster_strategy:tenure_strategy_held[1d]) == 1
        for: 1m
        labels: { severity: critical, team: desk }
        annotations:
          summary: "No bot holds the lease of strategy {{ $labels.strategy }}."
          runbook: docs/runbooks.md#tenurestrategywithoutholder

      - alert: TenureRequestsFenced
        expr: sum by (cluster) (increase(tenure_fenced_requests_total[5m])) > 0
        labels: { severity: warning, team: desk }
        annotations:
          summary: "A bot has acted under a lease that it no longer holds."
          runbook: docs/runbooks.md#tenurerequestsfenced

      - alert: TenureDeskProblem
        expr: |
          max by (cluster, code) (
            tenure_problems{
              code=~"order_store_full|standbys_missing|lease_in_other_database|lease_of_wrong_type|exit_refused|price_ignored|stop_too_large|trades_unassigned|coins_missing|position_stranded|day_ahead|mode_restricted|symbols_closed|loss_limit_reached|orders_restored|orders_abandoned|orders_not_sent|orders_failing|prices_missing|events_interrupted|comparison_failed|rows_unreadable|venue_kind_unknown|assets_differ|settings_differ|flatten_waiting|flatten_incomplete|countdown_failed|exchange_overloaded|income_unread|journal_differs|verification_behind|settings_unread"
            } unless on (cluster, instance) instance:tenure_cut_off
          ) > 0
        for: 2m
        labels: { severity: warning, team: desk }
        annotations:
          summary: "The desk has the problem {{ $labels.code }}."
          runbook: docs/runbooks.md#tenuredeskproblem
