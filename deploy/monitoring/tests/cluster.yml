# Tests of rules/cluster.yml. The cluster `b` is healthy, and must not hide a fault of `a`.
# Run: promtool test rules cluster.yml

rule_files: [../rules/*.yml]
evaluation_interval: 15s
group_eval_order: [tenure-thresholds, tenure-cluster, tenure-nodes, tenure-observation, tenure-recovery, tenure-desk, tenure-indicators, tenure-objectives]

tests:
  - name: two nodes die
    interval: 1m
    input_series:
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: 1x5 }
      - { series: 'up{cluster="a", instance="a2", job="tenure"}', values: 1 1 0x3 }
      - { series: 'up{cluster="a", instance="a3", job="tenure"}', values: 1 1 0x3 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: 1 1 30+60x3 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a2"}', values: 1 1 stale }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a3"}', values: 1 1 stale }
      - { series: 'up{cluster="b", instance="b1", job="tenure"}', values: 1x5 }
      - { series: 'tenure_quorum_age_seconds{cluster="b", instance="b1"}', values: 1x5 }
    alert_rule_test:
      - { alertname: TenureQuorumLost, eval_time: 2m, exp_alerts: [] }
      - alertname: TenureQuorumLost
        eval_time: 2m15s
        exp_alerts:
          - exp_labels: { cluster: a, severity: critical, team: platform }
            exp_annotations: { summary: "No node reports a quorum: leases cannot be renewed, and no order is authorised.", runbook: "docs/runbooks.md#tenurequorumlost" }
      - { alertname: TenureNodeCutOff, eval_time: 5m, exp_alerts: [] }

  - name: the last node crashes again and again
    interval: 1m
    input_series:
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: 1x2 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: Inf Inf Inf }
    alert_rule_test:
      - alertname: TenureQuorumLost
        eval_time: 1m
        exp_alerts:
          - exp_labels: { cluster: a, severity: critical, team: platform }
            exp_annotations: { summary: "No node reports a quorum: leases cannot be renewed, and no order is authorised.", runbook: "docs/runbooks.md#tenurequorumlost" }

  - name: nodes restart one by one, and each proves a quorum
    interval: 1m
    input_series:
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: 1x2 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: 1x2 }
      - { series: 'process_start_time_seconds{cluster="a", instance="a1"}', values: 0+60x2 }
    alert_rule_test:
      - { alertname: TenureQuorumLost, eval_time: 1m, exp_alerts: [] }

  - name: all nodes die
    interval: 1m
    input_series:
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: 1 0x3 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: 1 stale }
    alert_rule_test:
      - alertname: TenureQuorumLost
        eval_time: 1m15s
        exp_alerts:
          - exp_labels: { cluster: a, severity: critical, team: platform }
            exp_annotations: { summary: "No node reports a quorum: leases cannot be renewed, and no order is authorised.", runbook: "docs/runbooks.md#tenurequorumlost" }

  - name: Prometheus starts and scrapes the dead node first
    interval: 15s
    input_series:
      - { series: 'up{cluster="a", instance="a3", job="tenure"}', values: 0x8 }
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: _ 1x7 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: _ 1x7 }
      - { series: 'tenure_active{cluster="a", instance="a1"}', values: _ _ 1x6 }
    alert_rule_test:
      - { alertname: TenureQuorumLost, eval_time: 15s, exp_alerts: [] }
      - { alertname: TenureNoActiveLeader, eval_time: 1m, exp_alerts: [] }
      - { alertname: TenureNodeDown, eval_time: 45s, exp_alerts: [] }
      - alertname: TenureNodeDown
        eval_time: 1m
        exp_alerts:
          - exp_labels: { cluster: a, instance: a3, severity: critical, team: platform }
            exp_annotations: { summary: "Node a3 does not answer.", runbook: "docs/runbooks.md#tenurenodedown" }
      - { alertname: TenureNotScraped, eval_time: 2m, exp_alerts: [] }

  - name: the leader hands over, and later no node completes its failover
    interval: 15s
    input_series:
      - { series: 'tenure_active{cluster="a", instance="a1"}', values: 1 0x12 }
      - { series: 'tenure_active{cluster="a", instance="a2"}', values: 0 0 1x3 0x6 }
      - { series: 'tenure_active{cluster="b", instance="b1"}', values: 1x12 }
    alert_rule_test:
      - { alertname: TenureNoActiveLeader, eval_time: 15s, exp_alerts: [] }
      - { alertname: TenureNoActiveLeader, eval_time: 1m, exp_alerts: [] }
      - alertname: TenureNoActiveLeader
        eval_time: 2m15s
        exp_alerts:
          - exp_labels: { cluster: a, severity: critical, team: platform }
            exp_annotations: { summary: "No leader has completed its failover.", runbook: "docs/runbooks.md#tenurenoactiveleader" }

  - name: a leader is cut off, and still claims to lead with full tolerance
    interval: 1m
    input_series:
      - { series: 'up{cluster="a", instance="a1", job="tenure"}', values: 1x4 }
      - { series: 'up{cluster="a", instance="a2", job="tenure"}', values: 1x4 }
      - { series: 'up{cluster="a", instance="a3", job="tenure"}', values: 1x4 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a1"}', values: 1x4 }
      - { series: 'tenure_quorum_age_seconds{cluster="a", instance="a3"}', values: 1 30+60x3 }
      - { series: 'tenure_active{cluster="a", instance="a1"}', values: 0x4 }
      - { series: 'tenure_active{cluster="a", instance="a3"}', values: 1x4 }
      - { series: 'tenure_cluster_failure_tolerance{cluster="a", instance="a1"}', values: _ 0x3 }
      - { series: 'tenure_cluster_failure_tolerance{cluster="a", instance="a3"}', values: 1x4 }
      - { series: 'up{cluster="b", instance="b1", job="tenure"}', values: 1x4 }
      - { series: 'tenure_cluster_failure_tolerance{cluster="b", instance="b1"}', values: 0x4 }
    alert_rule_test:
      - { alertname: TenureNodeCutOff, eval_time: 1m45s, exp_alerts: [] }
      - alertname: TenureNodeCutOff
        eval_time: 2m
        exp_alerts:
          - exp_labels: { cluster: a, instance: a3, severity: critical, team: platform }
            exp_annotations: { summary: "Node a3 runs, but does not reach the majority.", runbook: "docs/runbooks.md#tenurenodecutoff" }
      - alertname: TenureNoActiveLeader
        eval_time: 2m
        exp_alerts:
          - exp_labels: { cluster: a, severity: critical, team: platform }
            exp_annotations: { summary: "No leader has completed its failover.", runbook: "docs/runbooks.md#tenurenoactiveleader" }
      - { alertname: TenureNoFailureTolerance, eval_time: 2m45s, exp_alerts: [] }
      - alertname: TenureNoFailureTolerance
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: a, severity: warning, team: platform }
            exp_annotations: { summary: "The loss of one more node ends the quorum.", runbook: "docs/runbooks.md#tenurenofailuretolerance" }

  - name: a node goes out of service
    interval: 1m
    input_series:
      - { series: 'tenure_out_of_service{cluster="a", instance="a1"}', values: 0 1 }
    alert_rule_test:
      - { alertname: TenureNodeOutOfService, eval_time: 45s, exp_alerts: [] }
      - alertname: TenureNodeOutOfService
        eval_time: 1m
        exp_alerts:
          - exp_labels: { cluster: a, instance: a1, severity: critical, team: platform }
            exp_annotations: { summary: "Node a1 is out of service: its state or data is wrong.", runbook: "docs/runbooks.md#tenurenodeoutofservice" }

  - name: a drill moves the leader, then elections go on
    interval: 1m
    input_series:
      - { series: 'tenure_raft_leader_changes_seen_total{cluster="a", instance="a1"}', values: 0 8x5 16 24x2 }
      - { series: 'tenure_raft_leader_changes_seen_total{cluster="a", instance="a2"}', values: 0 8x5 16 24x2 }
    alert_rule_test:
      - { alertname: TenureLeaderFlapping, eval_time: 6m, exp_alerts: [] }
      - alertname: TenureLeaderFlapping
        eval_time: 9m
        exp_alerts:
          - exp_labels: { cluster: a, severity: warning, team: platform }
            exp_annotations: { summary: "The leader has changed more than six times in 15 minutes.", runbook: "docs/runbooks.md#tenureleaderflapping" }

  - name: a node restarts
    interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{cluster="a", instance="a1", job="tenure"}', values: -100 -100 110 }
      - { series: 'process_start_time_seconds{cluster="a", instance="a2", job="other"}', values: -100 -100 110 }
    alert_rule_test:
      - { alertname: TenureNodeRestarted, eval_time: 1m, exp_alerts: [] }
      - alertname: TenureNodeRestarted
        eval_time: 2m
        exp_alerts:
          - exp_labels: { cluster: a, instance: a1, severity: warning, team: platform }
            exp_annotations: { summary: "Node a1 has restarted.", runbook: "docs/runbooks.md#tenurenoderestarted" }

  - name: requests fail
    interval: 15s
    input_series:
      - { series: 'tenure_requests_total{cluster="a", instance="a1", protocol="grpc", result="ok"}', values: 0+100x16 }
      - { series: 'tenure_requests_total{cluster="a", instance="a1", protocol="grpc", result="failed"}', values: 0+4x3 22+10x12 }
      - { series: 'tenure_requests_total{cluster="a", instance="a1", protocol="http", result="refused"}', values: 0+100x16 }
      - { series: 'tenure_requests_total{cluster="a", instance="a1", protocol="http", result="failed"}', values: 0x16 }
      - { series: 'tenure_requests_total{cluster="b", instance="b1", protocol="grpc", result="ok"}', values: 0+9999x16 }
    alert_rule_test:
      - { alertname: TenureRequestsFailing, eval_time: 2m45s, exp_alerts: [] }
      - alertname: TenureRequestsFailing
        eval_time: 4m
        exp_alerts:
          - exp_labels: { cluster: a, protocol: grpc, severity: critical, team: platform }
            exp_annotations: { summary: "More than 5 % of the grpc requests fail.", runbook: "docs/runbooks.md#tenurerequestsfailing" }

  - name: an election that elects nobody pages
    interval: 15s
    input_series:
      - { series: 'tenure_problems{cluster="a", instance="a1", code="election_vacant"}', values: 1x24 }
      - { series: 'tenure_problems{cluster="a", instance="a1", code="election_endless"}', values: 1 0x23 }
    alert_rule_test:
      - { alertname: TenureElectionFailing, eval_time: 15s, exp_alerts: [] }
      - alertname: TenureElectionFailing
        eval_time: 30s
        exp_alerts:
          - exp_labels: { cluster: a, code: election_vacant, severity: critical, team: platform }
            exp_annotations:
              summary: "An election elects nobody: election_vacant."
              runbook: docs/runbooks.md#tenureelectionfailing
      - { alertname: TenureProblem, eval_time: 6m, exp_alerts: [] }

  - name: problems fire once, and only without an alert of their own
    interval: 1m
    input_series:
      - { series: 'tenure_problems{cluster="a", instance="a1", code="clock_skew"}', values: 1x5 }
      - { series: 'tenure_problems{cluster="a", instance="a2", code="clock_skew"}', values: 1x5 }
      - { series: 'tenure_problems{cluster="a", instance="a1", code="disk_low"}', values: 1x5 }
      - { series: 'tenure_problems{cluster="a", instance="a1", code="breaker_open"}', values: 1x5 }
      - { series: 'tenure_problems{cluster="a", instance="a1", code="mode_restricted"}', values: 1x5 }
      - { series: 'tenure_problems{cluster="a", instance="a1", code="node_lagging"}', values: 0x5 }
      - { series: 'tenure_problems{cluster="a", instance="a1", code="backup_stale"}', values: 1x5 }
    alert_rule_test:
      - { alertname: TenureProblem, eval_time: 4m, exp_alerts: [] }
      - alertname: TenureProblem
        eval_time: 5m
        exp_alerts:
          - exp_labels: { cluster: a, code: clock_skew, severity: warning, team: platform }
            exp_annotations: { summary: "The cluster reports the problem clock_skew.", runbook: "docs/runbooks.md#tenureproblem" }
      - { alertname: TenureDeskProblem, eval_time: 1m, exp_alerts: [] }
      - alertname: TenureDeskProblem
        eval_time: 5m
        exp_alerts:
          - exp_labels: { cluster: a, code: mode_restricted, severity: warning, team: desk }
            exp_annotations: { summary: "The desk has the problem mode_restricted.", runbook: "docs/runbooks.md#tenuredeskproblem" }

  - name: the targets lack the label cluster
    interval: 1m
    input_series:
      - { series: 'up{job="tenure", instance="a1"}', values: 1x5 }
    alert_rule_test:
      - { alertname: TenureNotScraped, eval_time: 4m, exp_alerts: [] }
      - alertname: TenureNotScraped
        eval_time: 5m
        exp_alerts:
          - exp_labels: { job: tenure, severity: warning, team: platform }
            exp_annotations: { summary: "Prometheus has no target in the job tenure with a label cluster.", runbook: "docs/runbooks.md#tenurenotscraped" }

  - name: a disk fills
    interval: 1m
    input_series:
      - { series: 'tenure_disk_used_ratio{cluster="a", instance="a1"}', values: 0.9 0.91x6 }
      - { series: 'tenure_disk_low{cluster="a", instance="a1"}', values: 0x5 1x1 }
      - { series: 'tenure_disk_full{cluster="a", instance="a1"}', values: 0x7 }
      - { series: 'tenure_disk_wal_prepare_failures_total{cluster="a", instance="a1"}', values: 0x7 }
    alert_rule_test:
      - { alertname: TenureDiskFilling, eval_time: 5m, exp_alerts: [] }
      - alertname: TenureDiskFilling
        eval_time: 6m
        exp_alerts:
          - exp_labels: { cluster: a, instance: a1, severity: warning, team: platform }
            exp_annotations: { summary: "The disk of node a1 is more than 90 % full.", runbook: "docs/runbooks.md#tenurediskfilling" }
      - { alertname: TenureDiskFull, eval_time: 6m, exp_alerts: [] }
      - alertname: TenureDiskFull
        eval_time: 7m
        exp_alerts:
          - exp_labels: { cluster: a, instance: a1, severity: critical, team: platform }
            exp_annotations: { summary: "The free disk space of node a1 is below its reserve.", runbook: "docs/runbooks.md#tenurediskfull" }

  - name: one disk is slow
    interval: 1m
    input_series:
      - { series: 'tenure_disk_wal_fsync_duration_seconds_bucket{cluster="a", instance="a1", le="0.128"}', values: 0+90x11 }
      - { series: 'tenure_disk_wal_fsync_duration_seconds_bucket{cluster="a", instance="a1", le="0.512"}', values: 0+100x11 }
      - { series: 'tenure_disk_wal_fsync_duration_seconds_bucket{cluster="a", instance="a1", le="+Inf"}', values: 0+100x11 }
      - { series: 'tenure_disk_wal_fsync_duration_seconds_bucket{cluster="a", instance="a2", le="0.128"}', values: 0+100x11 }
      - { series: 'tenure_disk_wal_fsync_duration_seconds_bucket{cluster="a", instance="a2", le="+Inf"}', values: 0+100x11 }
    alert_rule_test:
      - { alertname: TenureDiskSlow, eval_time: 10m, exp_alerts: [] }
      - alertname: TenureDiskSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: { cluster: a, instance: a1, severity: warning, team: platform }
            exp_annotations: { summary: "1 in 100 log syncs of node a1 takes more than 200 ms.", runbook: "docs/runbooks.md#tenurediskslow" }

  - name: resources run out
    interval: 1m
    input_series:
      - { series: 'tenure_memory_used_ratio{cluster="a", instance="a1"}', values: 0.9 0.91x5 }
      - { series: 'process_open_fds{cluster="a", instance="a1", job="tenure"}', values: 900 901x5 }
      - { series: 'process_max_fds{cluster="a", instance="a1", job="tenure"}', values: 1000x6 }
      - { series: 'tenure_keys{cluster="a", instance="a1"}', values: 90000x4 90001x1 }
      - { series: 'tenure_keys{cluster="a", instance="a2"}', values: 90000x4 90001x1 }
    alert_rule_test:
      - { alertname: TenureMemoryHigh, eval_time: 5m, exp_alerts: [] }
      - alertname: TenureMemoryHigh
        eval_time: 6m
        exp_alerts:
          - exp_labels: { cluster: a, instance: a1, severity: warning, team: platform }
            exp_annotations: { summary: "More than 90 % of the memory at node a1 is used.", runbook: "docs/runbooks.md#tenurememoryhigh" }
      - { alertname: TenureOpenFilesHigh, eval_time: 5m, exp_alerts: [] }
      - alertname: TenureOpenFilesHigh
        eval_time: 6m
        exp_alerts:
          - exp_labels: { cluster: a, instance: a1, severity: warning, team: platform }
            exp_annotations: { summary: "Node a1 uses more than 90 % of its limit of open files.", runbook: "docs/runbooks.md#tenureopenfileshigh" }
      - { alertname: TenureKeysNearLimit, eval_time: 5m, exp_alerts: [] }
      - alertname: TenureKeysNearLimit
        eval_time: 6m
        exp_alerts:
          - exp_labels: { cluster: a, severity: warning, team: platform }
            exp_annotations: { summary: "The cluster has more than 90,000 keys; the limit is 100,000.", runbook: "docs/runbooks.md#tenurekeysnearlimit" }

  - name: certificates expire in 31, 29 and 6 days
    interval: 1m
    input_series:
      - { series: 'tenure_certificate_expiry_timestamp_seconds{cluster="a", instance="a1", subject="node1"}', values: 2678400x5 }
      - { series: 'tenure_certificate_expiry_timestamp_seconds{cluster="a", instance="a1", subject="authority"}', values: 2505600x5 }
      - { series: 'tenure_certificate_expiry_timestamp_seconds{cluster="a", instance="a2", subject="authority"}', values: 2505600x5 }
      - { series: 'tenure_certificate_expiry_timestamp_seconds{cluster="a", instance="a2", subject="node2"}', values: 518400x5 }
    alert_rule_test:
      - { alertname: TenureCertificateExpiring, eval_time: 4m, exp_alerts: [] }
      - alertname: TenureCertificateExpiring
        eval_time: 5m
        exp_alerts:
          - exp_labels: { cluster: a, subject: authority, severity: warning, team: platform }
            exp_annotations: { summary: "The certificate of authority expires soon, or has expired.", runbook: "docs/runbooks.md#tenurecertificateexpiring" }
          - exp_labels: { cluster: a, subject: node2, severity: critical, team: platform }
            exp_annotations: { summary: "The certificate of node2 expires soon, or has expired.", runbook: "docs/runbooks.md#tenurecertificateexpiring" }

  - name: a node has faults
    interval: 15s
    input_series:
      - { series: 'tenure_log_lines_dropped_total{cluster="a", instance="a1"}', values: 0x19 1x9 }
      - { series: 'tenure_raft_peer_requests_refused_total{cluster="a", instance="a1"}', values: 0x19 1x9 }
      - { series: 'tenure_state_store_discarded_total{cluster="a", instance="a1"}', values: 0x19 1x9 }
      - { series: 'tenure_otlp_export_failures_total{cluster="a", instance="a1"}', values: 0x19 1x9 }
      - { series: 'tenure_raft_proposals_total{cluster="a", instance="a1", result="refused"}', values: 0x19 1+1x9 }
      - { series: 'tenure_history_files_missing{cluster="a", instance="a1"}', values: 1x28 }
      - { series: 'tenure_history_files_unindexed{cluster="a", instance="a1"}', values: 0x28 }
    alert_rule_test:
      - { alertname: TenureNodeFault, eval_time: 5m, exp_alerts: [] }
      - alertname: TenureNodeFault
        eval_time: 6m
        exp_alerts:
          - exp_labels: { cluster: a, instance: a1, kind: log_lines_dropped, severity: warning, team: platform }
            exp_annotations: { summary: "Node a1 reports log_lines_dropped.", runbook: "docs/runbooks.md#tenurenodefault" }
          - exp_labels: { cluster: a, instance: a1, kind: exports_failed, severity: warning, team: platform }
            exp_annotations: { summary: "Node a1 reports exports_failed.", runbook: "docs/runbooks.md#tenurenodefault" }
          - exp_labels: { cluster: a, instance: a1, kind: writes_failed, severity: warning, team: platform }
            exp_annotations: { summary: "Node a1 reports writes_failed.", runbook: "docs/runbooks.md#tenurenodefault" }
          - exp_labels: { cluster: a, instance: a1, kind: peer_requests_refused, severity: warning, team: platform }
            exp_annotations: { summary: "Node a1 reports peer_requests_refused.", runbook: "docs/runbooks.md#tenurenodefault" }
          - exp_labels: { cluster: a, instance: a1, kind: state_store_discarded, severity: warning, team: platform }
            exp_annotations: { summary: "Node a1 reports state_store_discarded.", runbook: "docs/runbooks.md#tenurenodefault" }
          - exp_labels: { cluster: a, instance: a1, kind: history_incomplete, severity: warning, team: platform }
            exp_annotations: { summary: "Node a1 reports history_incomplete.", runbook: "docs/runbooks.md#tenurenodefault" }

  - name: clients misbehave
    interval: 1m
    input_series:
      - { series: 'tenure_listener_connections_refused_total{cluster="a", instance="a1", listener="api"}', values: 0x3 }
      - { series: 'tenure_resp_connections_refused_total{cluster="a", instance="a1", door="redis"}', values: 0 0 1 1 }
      - { series: 'tenure_http_connections_refused_total{cluster="a", instance="a1"}', values: 0x3 }
      - { series: 'tenure_listener_connections_evicted_total{cluster="a", instance="a1", listener="api"}', values: 0 0 1 1 }
      - { series: 'tenure_resp_authentication_failures_total{cluster="a", instance="a1", door="redis"}', values: 0 0 1 1 }
      - { series: 'tenure_resp_subscribers_disconnected_total{cluster="a", instance="a1", reason="slow"}', values: 0 0 1 1 }
      - { series: 'tenure_resp_redlock_sightings_total{cluster="a", instance="a1"}', values: 0 1 6 6 }
      - { series: 'tenure_resp_writes_refused_total{cluster="a", instance="a1", command="xadd"}', values: 0 0 1 1 }
    alert_rule_test:
      - { alertname: TenureClientFault, eval_time: 2m, exp_alerts: [] }
      - alertname: TenureClientFault
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: a, instance: a1, kind: connections_refused, severity: warning, team: platform }
            exp_annotations: { summary: "Clients of node a1 cause connections_refused.", runbook: "docs/runbooks.md#tenureclientfault" }
          - exp_labels: { cluster: a, instance: a1, kind: connections_evicted, severity: warning, team: platform }
            exp_annotations: { summary: "Clients of node a1 cause connections_evicted.", runbook: "docs/runbooks.md#tenureclientfault" }
          - exp_labels: { cluster: a, instance: a1, kind: logins_failed, severity: warning, team: platform }
            exp_annotations: { summary: "Clients of node a1 cause logins_failed.", runbook: "docs/runbooks.md#tenureclientfault" }
          - exp_labels: { cluster: a, instance: a1, kind: slow_subscribers, severity: warning, team: platform }
            exp_annotations: { summary: "Clients of node a1 cause slow_subscribers.", runbook: "docs/runbooks.md#tenureclientfault" }
          - exp_labels: { cluster: a, instance: a1, kind: redlock, severity: warning, team: platform }
            exp_annotations: { summary: "Clients of node a1 cause redlock.", runbook: "docs/runbooks.md#tenureclientfault" }
          - exp_labels: { cluster: a, instance: a1, kind: writes_refused, severity: warning, team: platform }
            exp_annotations: { summary: "Clients of node a1 cause writes_refused.", runbook: "docs/runbooks.md#tenureclientfault" }

  - name: a drill fails
    interval: 1m
    input_series:
      - { series: 'tenure_drill_failed{cluster="a", instance="a1", drill="restore"}', values: 0 1 1 }
      - { series: 'tenure_drill_failed{cluster="a", instance="a2", drill="restore"}', values: 0 1 1 }
    alert_rule_test:
      - { alertname: TenureDrillFailed, eval_time: 45s, exp_alerts: [] }
      - alertname: TenureDrillFailed
        eval_time: 2m
        exp_alerts:
          - exp_labels: { cluster: a, drill: restore, severity: warning, team: platform }
            exp_annotations: { summary: "The last restore drill has failed.", runbook: "docs/runbooks.md#tenuredrillfailed" }
