# Scrapes the cluster of ../three-nodes. Use one job for each cluster, with a name that begins with raft-proxy.
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: raft-proxy
    static_configs:
      - targets: ["10.0.0.1:9640", "10.0.0.2:9640", "10.0.0.3:9640"]
