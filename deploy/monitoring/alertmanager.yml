# Alertmanager for Tenure; see docs/monitoring.md. Replace each webhook with your pager, chat or ticket system.

receivers:
  - name: platform-pager
    webhook_configs: [{ url: "http://127.0.0.1:9095/platform-pager" }]
  - name: desk-pager
    webhook_configs: [{ url: "http://127.0.0.1:9095/desk-pager" }]
  - name: escalation
    webhook_configs: [{ url: "http://127.0.0.1:9095/escalation" }]
  - name: platform-tickets
    webhook_configs: [{ url: "http://127.0.0.1:9095/platform-tickets" }]
  - name: desk-tickets
    webhook_configs: [{ url: "http://127.0.0.1:9095/desk-tickets" }]

route:
  receiver: platform-tickets
  group_by: [cluster, alertname]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 12h
  routes:
    - matchers: [severity = critical]
      group_wait: 10s
      group_interval: 1m
      repeat_interval: 30m
      routes:
        # Escalation: the alert fires 15 minutes after it began, and has no silence.
        - { receiver: escalation, group_wait: 15m, group_interval: 5m, continue: true }
        - { receiver: desk-pager, matchers: [team = desk] }
        - { receiver: platform-pager }
    - { receiver: desk-tickets, matchers: [team = desk] }

# A cause silences its consequences. Each consequence has a longer `for` than its cause, so the cause arrives first.
inhibit_rules:
  # Alerts that can explain a lost quorum, such as a full disk or an expired certificate, still pass.
  - source_matchers: [alertname = TenureQuorumLost]
    target_matchers:
      - alertname =~ "TenureNodeDown|TenureNodeCutOff|TenureNoActiveLeader|TenureNoFailureTolerance|TenureLeaderFlapping|TenureRequestsFailing|TenureProblem|TenureDeskProblem|TenureAccountClosed|TenureOrdersUnresolved|TenureStrategyWithoutHolder|TenureBudgetBurnFast|TenureBudgetBurnSlow"
    equal: [cluster]
  - source_matchers: [alertname = TenureQuorumLost]
    target_matchers: [kind = writes_failed]
    equal: [cluster]
  - source_matchers: [alertname = TenureNoActiveLeader]
    target_matchers: [alertname = TenureAccountClosed]
    equal: [cluster]
  - source_matchers: ['alertname =~ "TenureNodeDown|TenureNodeCutOff|TenureNodeOutOfService"']
    target_matchers: [alertname = TenureNoFailureTolerance]
    equal: [cluster]
  - source_matchers: [alertname = TenureNodeOutOfService]
    target_matchers: [alertname = TenureNodeCutOff]
    equal: [cluster, instance]
  - source_matchers: [alertname = TenureDiskFull]
    target_matchers: [alertname = TenureDiskFilling]
    equal: [cluster, instance]
  - source_matchers: [alertname = TenureExchangeUnreachable]
    target_matchers: [alertname = TenureBreakerOpen]
    equal: [cluster, venue]
  - source_matchers: [alertname = TenureExchangeUnreachable]
    target_matchers: ['code =~ "exchange_unreachable|events_interrupted|comparison_failed"']
    equal: [cluster]
  - source_matchers: [alertname = TenureBudgetBurnFast]
    target_matchers: [alertname = TenureBudgetBurnSlow]
    equal: [cluster, objective]
