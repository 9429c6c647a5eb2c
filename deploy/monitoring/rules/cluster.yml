# Alerts on the cluster and its nodes. Every aggregation keeps the label `cluster`.

groups:
  - name: tenure-cluster
    rules:
      # 1 if a node has proved a quorum in the last 5 s, else 0, also if no node answers.
      - record: cluster:tenure_quorum
        expr: max by (cluster) (tenure_quorum_age_seconds < bool 5) or 0 * count by (cluster) (up{job="tenure"})
      # Nodes outside the majority. Their copy of the state is old, so rules on replicated gauges leave them out.
      - record: instance:tenure_cut_off
        expr: tenure_quorum_age_seconds >= 5 and on (cluster) cluster:tenure_quorum == 1

      - alert: TenureQuorumLost
        expr: cluster:tenure_quorum == 0
        for: 15s
        labels: { severity: critical, team: platform }
        annotations:
          summary: "No node reports a quorum: leases cannot be renewed, and no order is authorised."
          runbook: docs/runbooks.md#tenurequorumlost

      - alert: TenureNoActiveLeader
        expr: max by (cluster) (tenure_active unless on (cluster, instance) instance:tenure_cut_off) == 0
        for: 45s
        labels: { severity: critical, team: platform }
        annotations:
          summary: "No leader has completed its failover."
          runbook: docs/runbooks.md#tenurenoactiveleader

      - alert: TenureNodeDown
        expr: max by (cluster, instance) (up{job="tenure"}) == 0
        for: 1m
        labels: { severity: critical, team: platform }
        annotations:
          summary: "Node {{ $labels.instance }} does not answer."
          runbook: docs/runbooks.md#tenurenodedown

      - alert: TenureNodeCutOff
        expr: max by (cluster, instance) (instance:tenure_cut_off)
        for: 1m
        labels: { severity: critical, team: platform }
        annotations:
          summary: "Node {{ $labels.instance }} runs, but does not reach the majority."
          runbook: docs/runbooks.md#tenurenodecutoff

      - alert: TenureNodeOutOfService
        expr: max by (cluster, instance) (tenure_out_of_service) == 1
        labels: { severity: critical, team: platform }
        annotations:
          summary: "Node {{ $labels.instance }} is out of service: its state or data is wrong."
          runbook: docs/runbooks.md#tenurenodeoutofservice

      - alert: TenureNoFailureTolerance
        expr: |
          min by (cluster) (tenure_cluster_failure_tolerance unless on (cluster, instance) instance:tenure_cut_off) == 0
          and count by (cluster) (up{job="tenure"}) >= 3
        for: 2m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The loss of one more node ends the quorum."
          runbook: docs/runbooks.md#tenurenofailuretolerance

      # A change counts up to twice. A failover drill or a rolling restart of three nodes stays below the threshold.
      - alert: TenureLeaderFlapping
        expr: quantile by (cluster) (0.5, increase(tenure_raft_leader_changes_seen_total[15m])) > 12
        for: 1m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The leader has changed more than six times in 15 minutes."
          runbook: docs/runbooks.md#tenureleaderflapping

      - alert: TenureNodeRestarted
        expr: |
          max by (cluster, instance) (
            process_start_time_seconds{job="tenure"} - min_over_time(process_start_time_seconds{job="tenure"}[10m])
          ) > 1
        labels: { severity: warning, team: platform }
        annotations:
          summary: "Node {{ $labels.instance }} has restarted."
          runbook: docs/runbooks.md#tenurenoderestarted

      - alert: TenureRequestsFailing
        expr: |
          sum by (cluster, protocol) (rate(tenure_requests_total{result="failed"}[1m]))
          / sum by (cluster, protocol) (rate(tenure_requests_total[1m])) > 0.05
        for: 2m
        labels: { severity: critical, team: platform }
        annotations:
          summary: "More than 5 % of the {{ $labels.protocol }} requests fail."
          runbook: docs/runbooks.md#tenurerequestsfailing

      # Every problem without an alert of its own, also those that later versions add.
      - alert: TenureProblem
        expr: |
          max by (cluster, code) (
            tenure_problems{
              code!~"no_quorum|leader_not_active|no_failure_tolerance|node_unreachable|node_out_of_service|disk_low|certificate_expiring",
              code!~"backup_stale|drill_overdue|drill_failed",
              code!~"order_store_full|standbys_missing|lease_in_other_database|lease_of_wrong_type|exchange_down|kill_switch_engaged|breaker_open|account_closed|orders_unresolved|balance_differs",
              code!~"exit_refused|price_ignored|stop_canceled|stop_too_large|trades_unassigned|coins_missing|position_stranded|day_ahead",
              code!~"liquidation_near|position_liquidated|position_differs|stop_failed|stop_lost|settings_differ|flatten_waiting|flatten_incomplete|countdown_failed|exchange_overloaded|income_unread|journal_differs|verification_behind|settings_unread",
              code!~"bot_missing|bot_crash_loop|bot_cut_off|orders_unclaimed|state_unsaved",
              code!~"mode_restricted|symbols_closed|loss_limit_reached|orders_restored|orders_abandoned|orders_not_sent|orders_failing|prices_missing|events_interrupted|comparison_failed|rows_unreadable|venue_kind_unknown|assets_differ"
            } unless on (cluster, instance) instance:tenure_cut_off
          ) > 0
        for: 5m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The cluster reports the problem {{ $labels.code }}."
          runbook: docs/runbooks.md#tenureproblem

      - alert: TenureNotScraped
        expr: absent(up{job="tenure", cluster!=""})
        for: 5m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "Prometheus has no target in the job tenure with a label cluster."
          runbook: docs/runbooks.md#tenurenotscraped

  - name: tenure-nodes
    rules:
      - alert: TenureDiskFull
        expr: |
          max by (cluster, instance) (
            tenure_disk_low == 1 or tenure_disk_full == 1 or increase(tenure_disk_wal_prepare_failures_total[5m]) > 0
          )
        for: 15s
        labels: { severity: critical, team: platform }
        annotations:
          summary: "The free disk space of node {{ $labels.instance }} is below its reserve."
          runbook: docs/runbooks.md#tenurediskfull

      - alert: TenureDiskFilling
        expr: max by (cluster, instance) (tenure_disk_used_ratio) > 0.9
        for: 5m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The disk of node {{ $labels.instance }} is more than 90 % full."
          runbook: docs/runbooks.md#tenurediskfilling

      - alert: TenureDiskSlow
        expr: histogram_quantile(0.99, sum by (cluster, instance, le) (rate(tenure_disk_wal_fsync_duration_seconds_bucket[5m]))) > 0.2
        for: 10m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "1 in 100 log syncs of node {{ $labels.instance }} takes more than 200 ms."
          runbook: docs/runbooks.md#tenurediskslow

      - alert: TenureMemoryHigh
        expr: max by (cluster, instance) (tenure_memory_used_ratio) > 0.9
        for: 5m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "More than 90 % of the memory at node {{ $labels.instance }} is used."
          runbook: docs/runbooks.md#tenurememoryhigh

      - alert: TenureOpenFilesHigh
        expr: max by (cluster, instance) (process_open_fds{job="tenure"} / process_max_fds) > 0.9
        for: 5m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "Node {{ $labels.instance }} uses more than 90 % of its limit of open files."
          runbook: docs/runbooks.md#tenureopenfileshigh

      - alert: TenureKeysNearLimit
        expr: max by (cluster) (tenure_keys unless on (cluster, instance) instance:tenure_cut_off) > 90000
        for: 1m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The cluster has more than 90,000 keys; the limit is 100,000."
          runbook: docs/runbooks.md#tenurekeysnearlimit

      # Critical in the last 7 days, as in `tenure status`.
      - alert: TenureCertificateExpiring
        expr: min by (cluster, subject) (tenure_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
        for: 5m
        labels: { severity: "{{ if lt $value 604800.0 }}critical{{ else }}warning{{ end }}", team: platform }
        annotations:
          summary: "The certificate of {{ $labels.subject }} expires soon, or has expired."
          runbook: docs/runbooks.md#tenurecertificateexpiring

      - record: instance_kind:tenure_node_faults
        expr: sum by (cluster, instance) (increase(tenure_log_lines_dropped_total[5m]))
        labels: { kind: log_lines_dropped }
      - record: instance_kind:tenure_node_faults
        expr: sum by (cluster, instance) (increase(tenure_otlp_export_failures_total[5m]))
        labels: { kind: exports_failed }
      - record: instance_kind:tenure_node_faults
        expr: sum by (cluster, instance) (increase(tenure_raft_proposals_total{result!="executed"}[1m]))
        labels: { kind: writes_failed }
      - record: instance_kind:tenure_node_faults
        expr: sum by (cluster, instance) (increase(tenure_raft_peer_requests_refused_total[5m]))
        labels: { kind: peer_requests_refused }
      - record: instance_kind:tenure_node_faults
        expr: sum by (cluster, instance) (increase(tenure_state_store_discarded_total[5m]))
        labels: { kind: state_store_discarded }
      - record: instance_kind:tenure_node_faults
        expr: |
          sum by (cluster, instance) (
            tenure_history_files_missing + tenure_history_files_unindexed
            and tenure_history_files_missing offset 5m + tenure_history_files_unindexed offset 5m > 0
          )
        labels: { kind: history_incomplete }
      - alert: TenureNodeFault
        expr: instance_kind:tenure_node_faults > 0
        for: 1m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "Node {{ $labels.instance }} reports {{ $labels.kind }}."
          runbook: docs/runbooks.md#tenurenodefault

      - record: instance_kind:tenure_client_faults
        expr: |
          sum by (cluster, instance) (increase(tenure_listener_connections_refused_total[5m]))
          + sum by (cluster, instance) (increase(tenure_resp_connections_refused_total[5m]))
          + sum by (cluster, instance) (increase(tenure_http_connections_refused_total[5m]))
        labels: { kind: connections_refused }
      - record: instance_kind:tenure_client_faults
        expr: sum by (cluster, instance) (increase(tenure_listener_connections_evicted_total[5m]))
        labels: { kind: connections_evicted }
      - record: instance_kind:tenure_client_faults
        expr: sum by (cluster, instance) (increase(tenure_resp_authentication_failures_total[5m]))
        labels: { kind: logins_failed }
      - record: instance_kind:tenure_client_faults
        expr: sum by (cluster, instance) (increase(tenure_resp_subscribers_disconnected_total{reason="slow"}[5m]))
        labels: { kind: slow_subscribers }
      - record: instance_kind:tenure_client_faults
        expr: sum by (cluster, instance) (increase(tenure_resp_redlock_sightings_total[10m]) >= 5)
        labels: { kind: redlock }
      # `other` also counts typing errors at a console.
      - record: instance_kind:tenure_client_faults
        expr: sum by (cluster, instance) (increase(tenure_resp_writes_refused_total{command!="other"}[5m]))
        labels: { kind: writes_refused }
      - alert: TenureClientFault
        expr: instance_kind:tenure_client_faults > 0
        for: 1m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "Clients of node {{ $labels.instance }} cause {{ $labels.kind }}."
          runbook: docs/runbooks.md#tenureclientfault

  - name: tenure-observation
    interval: 15s
    rules:
      # Time of the first scrape of a cluster. The rule reads its own last value, so it outlasts restarts and the retention.
      - record: cluster:tenure_first_scrape:timestamp_seconds
        expr: min by (cluster) (last_over_time(cluster:tenure_first_scrape:timestamp_seconds[1d]) or timestamp(up{job="tenure"}))

  - name: tenure-recovery
    rules:
      # A backup or drill that was never made has the timestamp 0. Its age counts from the first scrape.
      - record: cluster:tenure_backup_age:seconds
        expr: |
          time() - (
            max by (cluster) (tenure_backup_last_success_timestamp_seconds) > 0
            or max by (cluster) (tenure_backup_last_success_timestamp_seconds) + cluster:tenure_first_scrape:timestamp_seconds
          )
      - record: cluster_drill:tenure_drill_age:seconds
        expr: |
          time() - (
            max by (cluster, drill) (tenure_drill_last_success_timestamp_seconds) > 0
            or max by (cluster, drill) (tenure_drill_last_success_timestamp_seconds)
              + on (cluster) group_left cluster:tenure_first_scrape:timestamp_seconds
          )

      - alert: TenureBackupStale
        expr: cluster:tenure_backup_age:seconds > scalar(threshold:tenure_backup_age:seconds)
        for: 15s
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The last backup is too old, or there is none."
          runbook: docs/runbooks.md#tenurebackupstale

      - alert: TenureDrillOverdue
        expr: cluster_drill:tenure_drill_age:seconds > scalar(threshold:tenure_drill_age:seconds)
        for: 15s
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The {{ $labels.drill }} drill is overdue."
          runbook: docs/runbooks.md#tenuredrilloverdue

      - alert: TenureDrillFailed
        expr: max by (cluster, drill) (tenure_drill_failed unless on (cluster, instance) instance:tenure_cut_off) == 1
        for: 15s
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The last {{ $labels.drill }} drill has failed."
          runbook: docs/runbooks.md#tenuredrillfailed
