# Scrapes the cluster of ../compose.yml. Use one job for each cluster.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: weir
    static_configs:
      - targets: ["weir-1:9644", "weir-2:9644", "weir-3:9644"]
