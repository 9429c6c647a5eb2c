# Alerts on the cluster and its nodes. Every aggregation keeps the label `cluster`.
# The lines with "##" above an alert are its runbook, from which docs/runbooks.md is generated.

groups:
  - name: tenure-cluster
    rules:
      # 1 if a node has proved a quorum in the last 5 s, else 0, also if no node answers.
      - record: cluster:tenure_quorum
        expr: max by (cluster) (tenure_quorum_age_seconds < bool 5) or 0 * count by (cluster) (up{job="tenure"})
      # Nodes outside the majority. Their copy of the state is old, so rules on replicated gauges leave them out.
      - record: instance:tenure_cut_off
        expr: tenure_quorum_age_seconds >= 5 and on (cluster) cluster:tenure_quorum == 1

      ## Meaning: No node has proved a quorum for 20 s, or Prometheus gets no answer from any node.
      ## Impact: Nothing is committed, so bots lose their leases. Open orders stay at the exchange.
      ## Diagnosis: If `tenure status` shows a leader, only the scrapes fail. Prometheus has the error under Status, Targets; an expired
      ##   token gives 401.
      ## Remedy: Follow docs/problems.md#no_quorum or docs/problems.md#no_commits.
      - alert: TenureQuorumLost
        expr: cluster:tenure_quorum == 0
        for: 15s
        labels: { severity: critical, team: platform }
        annotations:
          summary: "No node reports a quorum: leases cannot be renewed, and no order is authorised."
          runbook: docs/runbooks.md#tenurequorumlost

      ## Meaning: The cluster has a quorum, but no leader has completed its failover for 45 s.
      ## Impact: Gateway accounts take no orders.
      ## Diagnosis: `tenure history` shows where the failover is stuck.
      ## Remedy: Follow docs/problems.md#leader_not_active.
      - alert: TenureNoActiveLeader
        expr: max by (cluster) (tenure_active unless on (cluster, instance) instance:tenure_cut_off) == 0
        for: 45s
        labels: { severity: critical, team: platform }
        annotations:
          summary: "No leader has completed its failover."
          runbook: docs/runbooks.md#tenurenoactiveleader

      ## Meaning: The node has answered no scrape for a minute.
      ## Impact: A cluster of three works on, but the next failure stops it.
      ## Diagnosis: If `tenure status` shows the node as healthy, only its HTTP port or the scrape is at fault.
      ## Remedy: Follow docs/problems.md#node_unreachable.
      - alert: TenureNodeDown
        expr: max by (cluster, instance) (up{job="tenure"}) == 0
        for: 1m
        labels: { severity: critical, team: platform }
        annotations:
          summary: "Node {{ $labels.instance }} does not answer."
          runbook: docs/runbooks.md#tenurenodedown

      ## Meaning: The node runs, but for a minute has not reached the majority or been a member.
      ## Impact: Its clients get `NO_QUORUM`. A cluster of three survives no further failure.
      ## Diagnosis: `tenure status` has the node's problem.
      ## Remedy: Follow docs/problems.md#node_not_serving, docs/problems.md#node_not_replicating, docs/problems.md#disk_hangs,
      ##   docs/problems.md#peer_connection_failed, docs/problems.md#node_data_lost or docs/problems.md#node_removed.
      - alert: TenureNodeCutOff
        expr: max by (cluster, instance) (instance:tenure_cut_off)
        for: 1m
        labels: { severity: critical, team: platform }
        annotations:
          summary: "Node {{ $labels.instance }} runs, but does not reach the majority."
          runbook: docs/runbooks.md#tenurenodecutoff

      ## Meaning: The node's state differs from the majority's, or its data went back in time.
      ## Impact: It serves no client, and does not recover by itself.
      ## Diagnosis: `tenure status` has the reason. A common one is a restored virtual machine.
      ## Remedy: Follow docs/problems.md#node_out_of_service.
      - alert: TenureNodeOutOfService
        expr: max by (cluster, instance) (tenure_out_of_service) == 1
        labels: { severity: critical, team: platform }
        annotations:
          summary: "Node {{ $labels.instance }} is out of service: its state or data is wrong."
          runbook: docs/runbooks.md#tenurenodeoutofservice

      ## Meaning: For 2 minutes only a bare majority of the nodes has acknowledged entries.
      ## Impact: The loss of one more node ends the quorum.
      ## Diagnosis: `tenure member list` shows whether a new node is still a learner.
      ## Remedy: Follow docs/problems.md#no_failure_tolerance or docs/problems.md#too_few_voters.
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
      ## Meaning: The leader has changed more than six times in 15 minutes.
      ## Impact: Each change delays writes, and closes gateway accounts for a moment.
      ## Diagnosis: In `tenure history`, the cause `timeout` points to a slow disk, CPU contention or packet loss. `crash` points to the
      ##   node's log.
      ## Remedy: Keep a bad node from leading with `tenure drain ID`. If all machines are noisy, set `raft.profile = "robust"`.
      - alert: TenureLeaderFlapping
        expr: quantile by (cluster) (0.5, increase(tenure_raft_leader_changes_seen_total[15m])) > 12
        for: 1m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The leader has changed more than six times in 15 minutes."
          runbook: docs/runbooks.md#tenureleaderflapping

      ## Meaning: The node's process has restarted. The alert ends after 10 minutes.
      ## Impact: One restart is harmless.
      ## Diagnosis: `journalctl -u tenure --since -15min` shows a signal, a panic or a lack of memory.
      ## Remedy: Silence the alert before planned restarts. See also docs/problems.md#node_crash_loop.
      - alert: TenureNodeRestarted
        expr: |
          max by (cluster, instance) (
            process_start_time_seconds{job="tenure"} - min_over_time(process_start_time_seconds{job="tenure"}[10m])
          ) > 1
        labels: { severity: warning, team: platform }
        annotations:
          summary: "Node {{ $labels.instance }} has restarted."
          runbook: docs/runbooks.md#tenurenoderestarted

      ## Meaning: For 2 minutes, over 5 % of a protocol's requests find no quorum, have an unknown outcome, or are given up by their client.
      ## Impact: Bots retry, and can lose their leases.
      ## Diagnosis: The cluster dashboard shows the load and the duration of log syncs.
      ## Remedy: Move clients away from a node that is cut off or draining. Under overload, slow down the client that causes it.
      - alert: TenureRequestsFailing
        expr: |
          sum by (cluster, protocol) (rate(tenure_requests_total{result="failed"}[1m]))
          / sum by (cluster, protocol) (rate(tenure_requests_total[1m])) > 0.05
        for: 2m
        labels: { severity: critical, team: platform }
        annotations:
          summary: "More than 5 % of the {{ $labels.protocol }} requests fail."
          runbook: docs/runbooks.md#tenurerequestsfailing

      ## Meaning: Nobody holds a declared election, or its lock has no expiry.
      ## Impact: The service behind the election does not work, or no standby can take over.
      ## Diagnosis: `tenure status` names the election, and `tenure lease history NAME` its last holders.
      ## Remedy: Follow docs/problems.md#election_vacant or docs/problems.md#election_endless.
      - alert: TenureElectionFailing
        expr: |
          max by (cluster, code) (
            tenure_problems{code=~"election_vacant|election_endless"} unless on (cluster, instance) instance:tenure_cut_off
          ) > 0
        for: 30s
        labels: { severity: critical, team: platform }
        annotations:
          summary: "An election elects nobody: {{ $labels.code }}."
          runbook: docs/runbooks.md#tenureelectionfailing

      # Every problem without an alert of its own, also those that later versions add.
      ## Meaning: `tenure status` has reported the problem in the label `code` for 5 minutes.
      ## Impact: It depends on the code.
      ## Diagnosis: `tenure status` names the node and the next command.
      ## Remedy: Run `tenure explain CODE`, and follow its steps.
      - alert: TenureProblem
        expr: |
          max by (cluster, code) (
            tenure_problems{
              code!~"no_quorum|leader_not_active|no_failure_tolerance|node_unreachable|node_out_of_service|disk_low|certificate_expiring",
              code!~"backup_stale|drill_overdue|drill_failed|election_vacant|election_endless",
              code!~"order_store_full|standbys_missing|lease_in_other_database|lease_of_wrong_type|exchange_down|kill_switch_engaged|breaker_open|account_closed|orders_unresolved|balance_differs",
              code!~"exit_refused|entries_refused|price_ignored|stop_canceled|stop_too_large|trades_unassigned|coins_missing|position_stranded|day_ahead",
              code!~"liquidation_near|position_liquidated|position_differs|stop_failed|stop_lost|stop_missing|view_differs|settings_differ|flatten_waiting|flatten_incomplete|countdown_failed|exchange_overloaded|income_unread|journal_differs|verification_behind|settings_unread",
              code!~"bot_missing|bot_crash_loop|bot_cut_off|orders_unclaimed|state_unsaved",
              code!~"mode_restricted|symbols_closed|loss_limit_reached|orders_restored|orders_abandoned|orders_failing|prices_missing|events_interrupted|comparison_failed|rows_unreadable|venue_kind_unknown|assets_differ"
            } unless on (cluster, instance) instance:tenure_cut_off
          ) > 0
        for: 5m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The cluster reports the problem {{ $labels.code }}."
          runbook: docs/runbooks.md#tenureproblem

      ## Meaning: No target has the job `tenure` and a label `cluster`.
      ## Impact: The other alerts do not fire, or mix clusters.
      ## Diagnosis: Compare Status, Targets of Prometheus with the shipped `prometheus.yml`.
      ## Remedy: Correct the job. See docs/monitoring.md#prometheus-and-grafana.
      - alert: TenureNotScraped
        expr: absent(up{job="tenure", cluster!=""})
        for: 5m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "Prometheus has no target in the job tenure with a label cluster."
          runbook: docs/runbooks.md#tenurenotscraped

  - name: tenure-nodes
    rules:
      ## Meaning: The node's free space is below `log.reserve`, or its log could not grow.
      ## Impact: When a majority is low, new data is refused.
      ## Diagnosis: `tenure status` names all nodes that are low.
      ## Remedy: Follow docs/problems.md#disk_low.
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

      ## Meaning: The file system with the data directory is more than 90 % full.
      ## Impact: None yet.
      ## Diagnosis: `tenure check disk` shows how much time is left.
      ## Remedy: Follow docs/problems.md#disk_filling.
      - alert: TenureDiskFilling
        expr: max by (cluster, instance) (tenure_disk_used_ratio) > 0.9
        for: 5m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The disk of node {{ $labels.instance }} is more than 90 % full."
          runbook: docs/runbooks.md#tenurediskfilling

      ## Meaning: For 10 minutes, 1 in 100 log syncs has taken over 200 ms.
      ## Impact: Every write waits for a sync, and a slow leader causes elections.
      ## Diagnosis: Look for other programs that write to the disk, and for a cloud volume at its limit of operations.
      ## Remedy: Give the node a disk of its own. Until then, `tenure drain ID` keeps it from leading.
      - alert: TenureDiskSlow
        expr: histogram_quantile(0.99, sum by (cluster, instance, le) (rate(tenure_disk_wal_fsync_duration_seconds_bucket[5m]))) > 0.2
        for: 10m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "1 in 100 log syncs of node {{ $labels.instance }} takes more than 200 ms."
          runbook: docs/runbooks.md#tenurediskslow

      ## Meaning: More than 90 % of the memory of the node's control group, or of its machine, is used.
      ## Impact: The kernel can kill the node.
      ## Diagnosis: `process_resident_memory_bytes` shows whether the node itself has grown.
      ## Remedy: Move other programs away, or add memory. On a shared machine, set `node.memory`.
      - alert: TenureMemoryHigh
        expr: max by (cluster, instance) (tenure_memory_used_ratio) > 0.9
        for: 5m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "More than 90 % of the memory at node {{ $labels.instance }} is used."
          runbook: docs/runbooks.md#tenurememoryhigh

      ## Meaning: The node uses more than 90 % of its limit of open files.
      ## Impact: Its listeners will soon refuse connections.
      ## Diagnosis: `tenure_listener_connections` names the listener, and `ss -tn state established` its clients.
      ## Remedy: Repair the client that leaks connections, or raise `LimitNOFILE` and restart the node.
      - alert: TenureOpenFilesHigh
        expr: max by (cluster, instance) (process_open_fds{job="tenure"} / process_max_fds) > 0.9
        for: 5m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "Node {{ $labels.instance }} uses more than 90 % of its limit of open files."
          runbook: docs/runbooks.md#tenureopenfileshigh

      ## Meaning: The cluster has more than 90,000 keys and leases.
      ## Impact: At 100,000, new keys are refused.
      ## Diagnosis: If `tenure_lease_holders` is far below `tenure_keys`, a client writes keys without an expiry.
      ## Remedy: Follow docs/problems.md#key_store_full.
      - alert: TenureKeysNearLimit
        expr: max by (cluster) (tenure_keys unless on (cluster, instance) instance:tenure_cut_off) > 90000
        for: 1m
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The cluster has more than 90,000 keys; the limit is 100,000."
          runbook: docs/runbooks.md#tenurekeysnearlimit

      # Critical in the last 7 days, as in `tenure status`.
      ## Meaning: A certificate of a node or a CA expires in less than 30 days. In the last 7 days the alert is critical.
      ## Impact: After the expiry, new connections of clients and peers fail.
      ## Diagnosis: `tenure check cert` names the certificate.
      ## Remedy: Follow docs/problems.md#certificate_expiring.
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
      ## Meaning: The node has had the fault in the label `kind` within 5 minutes.
      ## Impact: The node works on. With `history_incomplete` it refuses queries for some old orders.
      ## Diagnosis: `journalctl -u tenure --since -15min` has the details.
      ## Remedy: For `log_lines_dropped`, repair the reader of the log. For `exports_failed`, repair the OTLP collector. For
      ##   `writes_failed`, slow down the client that overloads the cluster. For `peer_requests_refused`, stop the node that calls a wrong
      ##   address. For `state_store_discarded`, check the disk, and replace the node if it happens again. See also
      ##   docs/problems.md#history_incomplete.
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
      ## Meaning: Clients of the node have caused the fault in the label `kind`.
      ## Impact: These clients lose connections, messages, locks or writes.
      ## Diagnosis: On the node, `ss -tn state established` lists its clients.
      ## Remedy: For `connections_refused` and `connections_evicted`, repair the client that leaks connections, or raise `LimitNOFILE`. For
      ##   `logins_failed`, correct the client's password. For `slow_subscribers`, let the subscriber read faster. For `redlock`, see
      ##   docs/redis.md#redlock. See also docs/problems.md#writes_refused.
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

      ## Meaning: The cluster has no record of a backup within the threshold, by default 2 hours.
      ## Impact: A loss of all nodes would lose more data than the objective allows.
      ## Diagnosis: `tenure status` has the cause of a failed run.
      ## Remedy: Follow docs/problems.md#backup_stale.
      - alert: TenureBackupStale
        expr: cluster:tenure_backup_age:seconds > scalar(threshold:tenure_backup_age:seconds)
        for: 15s
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The last backup is too old, or there is none."
          runbook: docs/runbooks.md#tenurebackupstale

      ## Meaning: No drill of the kind in the label `drill` has passed within the threshold, by default 36 days.
      ## Impact: A failover or a restore can fail when you need it.
      ## Diagnosis: `tenure report reliability --since 60d` lists the drills.
      ## Remedy: Follow docs/problems.md#drill_overdue.
      - alert: TenureDrillOverdue
        expr: cluster_drill:tenure_drill_age:seconds > scalar(threshold:tenure_drill_age:seconds)
        for: 15s
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The {{ $labels.drill }} drill is overdue."
          runbook: docs/runbooks.md#tenuredrilloverdue

      ## Meaning: The last drill of the kind in the label `drill` has failed.
      ## Impact: A node cannot take over, a backup cannot be restored, or either takes too long.
      ## Diagnosis: `tenure audit list` has the summary of the drill.
      ## Remedy: Follow docs/problems.md#drill_failed.
      - alert: TenureDrillFailed
        expr: max by (cluster, drill) (tenure_drill_failed unless on (cluster, instance) instance:tenure_cut_off) == 1
        for: 15s
        labels: { severity: warning, team: platform }
        annotations:
          summary: "The last {{ $labels.drill }} drill has failed."
          runbook: docs/runbooks.md#tenuredrillfailed
