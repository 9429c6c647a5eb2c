# Alerts on trading. Every node has the replicated gauges, so each rule aggregates over the nodes and leaves out those that are cut off.
# The lines with "##" above an alert are its runbook, from which docs/runbooks.md is generated.

groups:
  - name: tenure-desk
    rules:
      - record: cluster_account:tenure_account_open
        expr: max by (cluster, account) (tenure_account_reconciled unless on (cluster, instance) instance:tenure_cut_off)
      - record: cluster_account:tenure_account_trading
        expr: max by (cluster, account) (tenure_account_trading unless on (cluster, instance) instance:tenure_cut_off)
      # Without that series an account is available while it is reconciled.
      - record: cluster_account:tenure_account_available
        expr: |
          max by (cluster, account) (tenure_account_available unless on (cluster, instance) instance:tenure_cut_off)
          or cluster_account:tenure_account_open
      - record: cluster_strategy:tenure_strategy_held
        expr: max by (cluster, strategy) (tenure_strategy_held unless on (cluster, instance) instance:tenure_cut_off)

      ## Meaning: No node has a route to the exchange.
      ## Impact: Orders and cancels do not arrive, and fills are not seen.
      ## Diagnosis: `tenure status` has the cause for each node.
      ## Remedy: Follow docs/problems.md#exchange_down.
      - alert: TenureExchangeUnreachable
        expr: max by (cluster, venue) (tenure_venue_reachable unless on (cluster, instance) instance:tenure_cut_off) == 0
        for: 15s
        labels: { severity: critical, team: desk }
        annotations:
          summary: "No node reaches the exchange {{ $labels.venue }}."
          runbook: docs/runbooks.md#tenureexchangeunreachable

      ## Meaning: The circuit breaker of the exchange has not been closed for a minute.
      ## Impact: New orders are refused with `BREAKER_OPEN`. Protective stops stay.
      ## Diagnosis: `tenure breaker history` shows how it came to that.
      ## Remedy: Follow docs/problems.md#breaker_open.
      - alert: TenureBreakerOpen
        expr: max by (cluster, venue) (tenure_venue_breaker unless on (cluster, instance) instance:tenure_cut_off) == 1
        for: 1m
        labels: { severity: critical, team: desk }
        annotations:
          summary: "The circuit breaker of {{ $labels.venue }} refuses orders."
          runbook: docs/runbooks.md#tenurebreakeropen

      # The used weight returns to 0 each minute.
      ## Meaning: A node's address uses more than 80 % of the exchange's request weight in each minute.
      ## Impact: At the limit the exchange throttles, and then bans. A failover needs weight, so it can take a minute longer.
      ## Diagnosis: If the requests to exchanges on the trading dashboard are flat, another program at the same public address uses the
      ##   weight.
      ## Remedy: Move market data and other programs to another address, or to WebSocket streams.
      - alert: TenureRateLimitNear
        expr: max by (cluster, venue) (max_over_time(tenure_venue_request_weight_used[1m]) / (tenure_venue_request_weight_limit > 0)) > 0.8
        for: 2m
        labels: { severity: warning, team: desk }
        annotations:
          summary: "More than 80 % of the request weight at {{ $labels.venue }} is used."
          runbook: docs/runbooks.md#tenureratelimitnear

      ## Meaning: The account has taken no orders for a minute, and no operator has ordered that.
      ## Impact: Its orders are refused. Cancels pass, and protective stops stay.
      ## Diagnosis: The line `stopped` of `tenure status` has the cause.
      ## Remedy: Follow docs/problems.md#account_closed.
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

      ## Meaning: Within 5 minutes, at least 3 orders of the account and more than the threshold were rejected by the exchange, or never
      ##   reached it.
      ## Impact: The strategy does not get its positions or hedges.
      ## Diagnosis: `tenure order list --status rejected` lists them, and `tenure order get ID` has the exchange's reason.
      ## Remedy: Fund the account, correct the bot, or update the symbol's rules. Until then, run `tenure stop --scope strategy:NAME`.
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
      ## Meaning: The cluster has denied at least 10 orders in 5 minutes for the reason in the label. Switches, breakers and closed accounts
      ##   do not count.
      ## Impact: The orders were not sent. A bot that runs into its limits can be out of control.
      ## Diagnosis: Each order of `tenure order list --status denied` names the check that has failed.
      ## Remedy: If the orders are wrong, run `tenure stop --scope strategy:NAME --freeze`. If they are right, raise the limit in the desk
      ##   file.
      - alert: TenureOrdersDenied
        expr: sum by (cluster, reason) (increase(tenure_orders_denied_total{reason!~"KILLED|MODE|BREAKER_OPEN|UNRECONCILED"}[5m])) >= 10
        for: 1m
        labels: { severity: warning, team: desk }
        annotations:
          summary: "The cluster denies orders with {{ $labels.reason }}."
          runbook: docs/runbooks.md#tenureordersdenied

      ## Meaning: For 90 s the account has had orders whose outcome is unknown.
      ## Impact: The true position is unknown. Limits count each such order as filled.
      ## Diagnosis: `tenure order unresolved` lists them.
      ## Remedy: Follow docs/problems.md#orders_unresolved.
      - alert: TenureOrdersUnresolved
        expr: max by (cluster, account) (tenure_account_orders_unresolved unless on (cluster, instance) instance:tenure_cut_off) > 0
        for: 90s
        labels: { severity: critical, team: desk }
        annotations:
          summary: "Account {{ $labels.account }} has orders whose state at the exchange is unknown."
          runbook: docs/runbooks.md#tenureordersunresolved

      ## Meaning: The exchange has an order that was not placed through the cluster. The alert ends after 10 minutes.
      ## Impact: The order has passed no limit. Its fills change the account's position.
      ## Diagnosis: Look for the flag `external` in `tenure order list`, and ask the traders.
      ## Remedy: If no trader has placed it, run `tenure stop --freeze`, and revoke the account's API keys. Otherwise see
      ##   docs/reconciliation.md#trades-by-hand.
      - alert: TenureExternalOrders
        expr: sum by (cluster, account) (increase(tenure_orders_external_total[10m])) > 0
        labels: { severity: warning, team: desk }
        annotations:
          summary: "Account {{ $labels.account }} has orders that were not placed through the cluster."
          runbook: docs/runbooks.md#tenureexternalorders

      ## Meaning: A balance at the exchange differs from the log, and no trade or transfer explains it.
      ## Impact: Money is missing, or the positions are wrong.
      ## Diagnosis: `tenure reconcile findings` has the amount.
      ## Remedy: Follow docs/problems.md#balance_differs.
      - alert: TenureBalanceUnexplained
        expr: max by (cluster, account) (tenure_account_findings unless on (cluster, instance) instance:tenure_cut_off) > 0
        for: 10s
        labels: { severity: critical, team: desk }
        annotations:
          summary: "A balance of account {{ $labels.account }} differs from the log."
          runbook: docs/runbooks.md#tenurebalanceunexplained

      # The desk file has the threshold. Unlike the distance itself, the problem needs no login.
      ## Meaning: A futures position is nearer to its liquidation price than `liquidation_distance_min_bps`.
      ## Impact: At that price the exchange closes it, and charges a fee.
      ## Diagnosis: `tenure position list` shows each distance.
      ## Remedy: Follow docs/problems.md#liquidation_near.
      - alert: TenureLiquidationNear
        expr: max by (cluster, code) (tenure_problems{code="liquidation_near"} unless on (cluster, instance) instance:tenure_cut_off) > 0
        labels: { severity: critical, team: desk }
        annotations:
          summary: "A futures position is near its liquidation price."
          runbook: docs/runbooks.md#tenureliquidationnear

      ## Meaning: The exchange has liquidated or deleveraged a futures position, or a position differs from the log.
      ## Impact: The symbol takes only reducing orders. A hedge may be missing.
      ## Diagnosis: `tenure reconcile findings` says which.
      ## Remedy: Follow docs/problems.md#position_liquidated or docs/problems.md#position_differs.
      - alert: TenureSymbolRestricted
        expr: max by (cluster, code) (tenure_problems{code=~"position_liquidated|position_differs"} unless on (cluster, instance) instance:tenure_cut_off) > 0
        labels: { severity: critical, team: desk }
        annotations:
          summary: "A futures symbol takes only reducing orders: {{ $labels.code }}."
          runbook: docs/runbooks.md#tenuresymbolrestricted

      ## Meaning: A position has lost its stop.
      ## Impact: Nothing limits the loss of the position.
      ## Diagnosis: `tenure status` names the position, the stop and the cause.
      ## Remedy: Follow docs/problems.md#stop_lost, or the section of the code in the alert.
      - alert: TenureStopFailed
        expr: max by (cluster, code) (tenure_problems{code=~"stop_failed|stop_lost|stop_canceled|stop_missing|view_differs"} unless on (cluster, instance) instance:tenure_cut_off) > 0
        labels: { severity: critical, team: desk }
        annotations:
          summary: "A position has lost its stop: {{ $labels.code }}."
          runbook: docs/runbooks.md#tenurestopfailed

      ## Meaning: No bot works for a strategy, or its bot is cut off, cannot save its state, or has left an unclaimed order.
      ## Impact: Its stops rest at the exchange, but may not be moved. Its entries can be refused.
      ## Diagnosis: `tenure status` names the strategy and the cause.
      ## Remedy: Follow docs/problems.md#bot_missing, docs/problems.md#bot_crash_loop, docs/problems.md#bot_cut_off,
      ##   docs/problems.md#state_unsaved or docs/problems.md#orders_unclaimed.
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

      ## Meaning: The account or one of its strategies uses more than 90 % of the limit in the label.
      ## Impact: At the limit, orders are refused with `LIMIT`.
      ## Diagnosis: `tenure position list` shows the used share of each limit.
      ## Remedy: Reduce the position or the open orders, or raise the limit in the desk file.
      - alert: TenureRiskLimitNear
        expr: max by (cluster, account, limit) (tenure_limit_use_ratio unless on (cluster, instance) instance:tenure_cut_off) > 0.9
        for: 2m
        labels: { severity: warning, team: desk }
        annotations:
          summary: "Account {{ $labels.account }} uses more than 90 % of {{ $labels.limit }}."
          runbook: docs/runbooks.md#tenurerisklimitnear

      ## Meaning: An operator, a restore or a recovery has engaged a kill switch.
      ## Impact: New orders in its scope are refused with `KILLED`.
      ## Diagnosis: `tenure kill-switch show` names the actor and the reason.
      ## Remedy: Follow docs/problems.md#kill_switch_engaged.
      - alert: TenureKillSwitchEngaged
        expr: max by (cluster) (tenure_kill_switches_engaged unless on (cluster, instance) instance:tenure_cut_off) > 0
        for: 15s
        labels: { severity: warning, team: desk }
        annotations:
          summary: "A kill switch is engaged."
          runbook: docs/runbooks.md#tenurekillswitchengaged

      # Only strategies that had a holder in the last day. Leave out those that run only at times, like `manual`.
      ## Meaning: The strategy's lease had a holder within the last day, and has had none for a minute. The strategy `manual` is left out.
      ## Impact: No bot manages the strategy's position and open orders.
      ## Diagnosis: `tenure lease history NAME` shows how the last holder has ended.
      ## Remedy: Start the bot. If it was stopped on purpose, silence the alert for a day.
      - alert: TenureStrategyWithoutHolder
        expr: |
          cluster_strategy:tenure_strategy_held{strategy!="manual"} == 0
          and max_over_time(cluster_strategy:tenure_strategy_held[1d]) == 1
        for: 1m
        labels: { severity: critical, team: desk }
        annotations:
          summary: "No bot holds the lease of strategy {{ $labels.strategy }}."
          runbook: docs/runbooks.md#tenurestrategywithoutholder

      ## Meaning: A request had a token or holder that is not the lease's. The alert ends 5 minutes after the last one.
      ## Impact: The request was refused. A bot that goes on after this ignores its lease, and can still act where nothing checks the token.
      ## Diagnosis: The node's log has the line `lease request fenced`. Compare it with `tenure lease list`.
      ## Remedy: Stop the old process. If a pause has cost it the lease, lengthen the TTL, or run it under `tenure lease exec`.
      - alert: TenureRequestsFenced
        expr: sum by (cluster) (increase(tenure_fenced_requests_total[5m])) > 0
        labels: { severity: warning, team: desk }
        annotations:
          summary: "A bot has acted under a lease that it no longer holds."
          runbook: docs/runbooks.md#tenurerequestsfenced

      ## Meaning: `tenure status` has reported the problem in the label `code` for 2 minutes.
      ## Impact: A part of the desk trades less than usual, or sees fills late.
      ## Diagnosis: `tenure status` names the account and the next command.
      ## Remedy: Run `tenure explain CODE`, and follow its steps.
      - alert: TenureDeskProblem
        expr: |
          max by (cluster, code) (
            tenure_problems{
              code=~"order_store_full|standbys_missing|lease_in_other_database|lease_of_wrong_type|exit_refused|entries_refused|price_ignored|stop_too_large|trades_unassigned|coins_missing|position_stranded|day_ahead|mode_restricted|symbols_closed|loss_limit_reached|orders_restored|orders_abandoned|orders_failing|prices_missing|events_interrupted|comparison_failed|rows_unreadable|venue_kind_unknown|assets_differ|settings_differ|flatten_waiting|flatten_incomplete|countdown_failed|exchange_overloaded|income_unread|journal_differs|verification_behind|settings_unread"
            } unless on (cluster, instance) instance:tenure_cut_off
          ) > 0
        for: 2m
        labels: { severity: warning, team: desk }
        annotations:
          summary: "The desk has the problem {{ $labels.code }}."
          runbook: docs/runbooks.md#tenuredeskproblem
