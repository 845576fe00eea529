# Adds Prometheus with the alert rules, and Grafana with the dashboard, to the three-node cluster:
#
#   docker compose -f docker/compose.yml -f docker/monitoring/compose.yml up -d
#
# Grafana is then at http://localhost:3000 and Prometheus at http://localhost:9090. Neither asks for a login, so both are
# published on the host's loopback only. Compose resolves the paths below from the folder of the first file.

x-metrics: &metrics
  environment: {KAFKA_WEIR_METRICS_LISTENER: "0.0.0.0:9644"}

services:
  weir-1: *metrics
  weir-2: *metrics
  weir-3: *metrics
  prometheus:
    image: prom/prometheus:v2.53.0
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./monitoring/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
  grafana:
    image: grafana/grafana:11.1.0
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/weir.json
    volumes:
      - ./monitoring/grafana.yml:/etc/grafana/provisioning/datasources/weir.yml:ro
      - ./monitoring/dashboard.json:/etc/grafana/dashboards/weir.json:ro

volumes: {prometheus: }
