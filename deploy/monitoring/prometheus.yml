# Prometheus for Tenure; see docs/monitoring.md. Start it with --storage.tsdb.retention.time=35d: the objectives span 30 days.

global:
  scrape_interval: 5s # at most 15s, or the rules miss outages
  evaluation_interval: 5s

rule_files:
  - rules/*.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["127.0.0.1:9093"]

scrape_configs:
  # The rules need this job name, and the label `cluster` on every node. Add one entry for each cluster.
  - job_name: tenure
    static_configs:
      - targets: ["10.0.0.1:7180", "10.0.0.2:7180", "10.0.0.3:7180"]
        labels: { cluster: production }

    # With TLS:
    # scheme: https
    # tls_config: { ca_file: /etc/prometheus/tenure-authority.crt }

    # Under enforced permissions, positions, profit and use of limits need the token of a viewer with all accounts:
    # authorization: { credentials_file: /etc/prometheus/tenure.token }
