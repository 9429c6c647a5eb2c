# Service level objectives and their burn rates. thresholds.yml has the targets.
# The lines with "##" above an alert are its runbook, from which docs/runbooks.md is generated.

groups:
  - name: tenure-indicators
    interval: 15s
    rules:
      # Leases are unavailable while every node lacks a quorum, or none answers. The counter also has short outages between two samples.
      # The offset skips the first seconds, in which Prometheus may have scraped only a dead node.
      - record: cluster_objective:tenure_bad:rate
        expr: |
          min by (cluster) (rate(tenure_quorum_lost_seconds_total[30s]) and on (cluster, instance) up{job="tenure"} == 1)
          or 1 - cluster:tenure_quorum and cluster:tenure_quorum offset 15s
        labels: { objective: leases }
      # Share of the accounts with a stop that no operator ordered. Without a quorum all are, if the cluster had any.
      - record: cluster_objective:tenure_bad:rate
        expr: |
          1 - (cluster:tenure_quorum == 0) and on (cluster) last_over_time(cluster_objective:tenure_bad:rate{objective="accounts"}[5m])
          or 1 - avg by (cluster) (cluster_account:tenure_account_available)
        labels: { objective: accounts }
      # Orders in a second that take longer than 1 s.
      - record: cluster_objective:tenure_bad:rate
        expr: |
          sum by (cluster) (rate(tenure_order_duration_seconds_count[30s]))
          - sum by (cluster) (rate(tenure_order_duration_seconds_bucket{le=~"1|1.0"}[30s]))
        labels: { objective: orders }
      # The bad rate that would use up the error budget in exactly 30 days.
      - record: cluster_objective:tenure_budget:rate
        expr: |
          (0 * cluster_objective:tenure_bad:rate{objective!="orders"} + 1)
          * on (objective) group_left () (1 - objective:tenure_target:ratio)
      - record: cluster_objective:tenure_budget:rate
        expr: |
          sum by (cluster) (rate(tenure_order_duration_seconds_count[30s]))
          * scalar(1 - objective:tenure_target:ratio{objective="orders"})
        labels: { objective: orders }

  - name: tenure-objectives
    interval: 1m
    rules:
      - record: cluster:tenure_observed:seconds
        expr: time() - cluster:tenure_first_scrape:timestamp_seconds
      # The part of a window before the first scrape counts as good. Otherwise one short outage would page in a new Prometheus.
      - record: cluster_objective:tenure_burn_rate:5m
        expr: |
          sum_over_time(cluster_objective:tenure_bad:rate[5m]) / (sum_over_time(cluster_objective:tenure_budget:rate[5m]) > 0)
          * on (cluster) group_left clamp_max(cluster:tenure_observed:seconds / 300, 1)
      - record: cluster_objective:tenure_burn_rate:30m
        expr: |
          sum_over_time(cluster_objective:tenure_bad:rate[30m]) / (sum_over_time(cluster_objective:tenure_budget:rate[30m]) > 0)
          * on (cluster) group_left clamp_max(cluster:tenure_observed:seconds / 1800, 1)
      - record: cluster_objective:tenure_burn_rate:1h
        expr: |
          sum_over_time(cluster_objective:tenure_bad:rate[1h]) / (sum_over_time(cluster_objective:tenure_budget:rate[1h]) > 0)
          * on (cluster) group_left clamp_max(cluster:tenure_observed:seconds / 3600, 1)
      - record: cluster_objective:tenure_burn_rate:6h
        expr: |
          sum_over_time(cluster_objective:tenure_bad:rate[6h]) / (sum_over_time(cluster_objective:tenure_budget:rate[6h]) > 0)
          * on (cluster) group_left clamp_max(cluster:tenure_observed:seconds / (6 * 3600), 1)
      - record: cluster_objective:tenure_burn_rate:3d
        expr: |
          sum_over_time(cluster_objective:tenure_bad:rate[3d]) / (sum_over_time(cluster_objective:tenure_budget:rate[3d]) > 0)
          * on (cluster) group_left clamp_max(cluster:tenure_observed:seconds / (3 * 86400), 1)
      - record: cluster_objective:tenure_burn_rate:30d
        expr: |
          sum_over_time(cluster_objective:tenure_bad:rate[30d]) / (sum_over_time(cluster_objective:tenure_budget:rate[30d]) > 0)
          * on (cluster) group_left clamp_max(cluster:tenure_observed:seconds / (30 * 86400), 1)

      # 2 % of the budget in an hour, or 5 % in six. Fewer than five slow orders page nobody.
      ## Meaning: The objective in the label has used 2 % of its error budget in an hour, or 5 % in six hours. After an outage the alert
      ##   lasts up to 30 minutes.
      ## Impact: At this rate the budget of 30 days is gone within five days.
      ## Diagnosis: `tenure report reliability --since 1d` lists the outages with their causes. For `orders`, compare the order duration
      ##   with the exchange's latency on the trading dashboard: the rest is time in the cluster.
      ## Remedy: Remove the cause of the longest outage. For `orders`, use a faster route to the exchange, or a faster disk.
      - alert: TenureBudgetBurnFast
        expr: |
          (
            cluster_objective:tenure_burn_rate:1h > 14.4 and cluster_objective:tenure_burn_rate:5m > 14.4
            or cluster_objective:tenure_burn_rate:6h > 6 and cluster_objective:tenure_burn_rate:30m > 6
          )
          unless avg_over_time(cluster_objective:tenure_bad:rate{objective="orders"}[6h]) * on (cluster) group_left clamp_max(cluster:tenure_observed:seconds, 6 * 3600) < 5
        for: 2m
        labels: { severity: critical, team: platform }
        annotations:
          summary: "The error budget of the objective {{ $labels.objective }} burns fast."
          runbook: docs/runbooks.md#tenurebudgetburnfast

      # 10 % of the budget in three days.
      ## Meaning: The objective in the label has used 10 % of its error budget in three days, and still uses it too fast.
      ## Impact: At this rate the objective is missed.
      ## Diagnosis: Look in `tenure report reliability --since 3d` for a cause that repeats, or for a time of day.
      ## Remedy: Remove the most frequent cause. Postpone risky changes while little budget is left.
      - alert: TenureBudgetBurnSlow
        expr: cluster_objective:tenure_burn_rate:3d > 1 and cluster_objective:tenure_burn_rate:6h > 1
        for: 15m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The error budget of the objective {{ $labels.objective }} will not last 30 days."
          runbook: docs/runbooks.md#tenurebudgetburnslow

      # Failovers are too rare for a rate. Each slow one fires for 30 minutes.
      ## Meaning: The last failover took longer than its objective. The alert ends after 30 minutes.
      ## Impact: Gateway accounts took no orders for that long, and the next failover can be as slow.
      ## Diagnosis: `tenure history` has the time of each step. A slow election points to the network or a disk, and a slow reconciliation
      ##   to the exchange or its rate limit.
      ## Remedy: Remove that cause, and test the repair with `tenure drill failover`.
      - alert: TenureFailoverSlow
        expr: |
          max by (cluster) (tenure_failover_last_duration_seconds and min_over_time(tenure_active[30m]) == 0)
          > scalar(threshold:tenure_failover:seconds)
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The last failover took longer than its objective."
          runbook: docs/runbooks.md#tenurefailoverslow
