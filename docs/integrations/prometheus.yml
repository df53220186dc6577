# A Prometheus configuration for the manager's metrics. Change the address to yours, and copy the manager's token:
#   sudo install -m 600 -o prometheus /var/lib/tcpmon-manager/page.token /etc/prometheus/tcpmon.token
# Uncomment the last two jobs if an agent replaces blackbox_exporter. If it has a token, they need an `authorization` too.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # The state of all targets, agents and exports.
  - job_name: tcpmon-manager
    metrics_path: /metrics/short
    authorization:
      credentials_file: /etc/prometheus/tcpmon.token
    static_configs:
      - targets: ["127.0.0.1:65430"]

#  # A standard blackbox_exporter job, pointed at the agent's port.
#  - job_name: tcp
#    metrics_path: /probe
#    params:
#      module: [tcp_connect]
#    static_configs:
#      - targets: ["127.0.0.1:65433"]
#    relabel_configs:
#      - source_labels: [__address__]
#        target_label: __param_target
#      - source_labels: [__param_target]
#        target_label: instance
#      - target_label: __address__
#        replacement: 127.0.0.1:9115

#  # The agent's own metrics, which show whether it is running.
#  - job_name: tcpmon-agent
#    static_configs:
#      - targets: ["127.0.0.1:9115"]
