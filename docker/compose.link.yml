# Two single-node clusters, east and west, with a link that copies east to west (docs/disaster-recovery.md):
#
#   docker compose -f docker/compose.link.yml up -d
#   weir produce orders "first record" -b localhost:9092
#   weir link status dr orders --wait 1m -b localhost:9192
#   docker compose -f docker/compose.link.yml kill east
#   weir link failover dr --yes -b localhost:9192
#
# The web consoles are at http://localhost:9680 and http://localhost:9780. The clusters reach each other at east:9092 and west:9092,
# so run `weir link verify` and `weir link reverse` in a container:
#
#   docker compose -f docker/compose.link.yml exec west weir link verify dr -b west:9092
name: weir-link

x-node: &node
  image: ${IMAGE:-weir}
  healthcheck: {test: [CMD, /etc/kafka/docker/health], interval: 5s, timeout: 5s, start_period: 30s}

# PLAINTEXT is for the other cluster and other containers. HOST is behind the published ports.
x-settings: &settings
  KAFKA_WEIR_NEW_QUEUES_DEDUP_TRANSACTIONS: "true"
  KAFKA_WEIR_NEW_QUEUES_DELETE_FINISHED: "true"
  KAFKA_LISTENERS: PLAINTEXT://:9092,HOST://:19092
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
  KAFKA_WEIR_HTTP_ANONYMOUS_ACCESS: full
  KAFKA_WEIR_HTTP_LISTENER: 0.0.0.0:9680
  KAFKA_WEIR_REGISTRY_LISTENER: 0.0.0.0:8081

services:
  east:
    <<: *node
    build: {context: .., dockerfile: docker/Dockerfile}
    environment:
      <<: *settings
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://east:9092,HOST://localhost:9092
    ports: ["127.0.0.1:9092:19092", "127.0.0.1:9680:9680"]
    volumes: ["east:/var/lib/kafka/data"]
  west:
    <<: *node
    pull_policy: never  # east builds or pulls the image
    environment:
      <<: *settings
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://west:9092,HOST://localhost:9192
    ports: ["127.0.0.1:9192:19092", "127.0.0.1:9780:9680"]
    volumes: ["west:/var/lib/kafka/data"]
  link:  # creates the link, and exits
    image: ${IMAGE:-weir}
    pull_policy: never
    depends_on: {east: {condition: service_healthy}, west: {condition: service_healthy}}
    healthcheck: {disable: true}
    command: [weir, link, create, dr, --source, "east:9092", --source-registry, "http://east:8081", --if-not-exists, -b, "west:9092"]

volumes: {east: , west: }
