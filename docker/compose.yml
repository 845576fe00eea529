# A three-node cluster that loses no acknowledged record when one node fails:
#
#   docker compose -f docker/compose.yml up -d
#   weir produce orders "first record" -b localhost:9092,localhost:9093,localhost:9094
#
# The web console is at http://localhost:9680, and at 9681 and 9682 for the other nodes.
# The schema registry is at http://localhost:8081, 8082 and 8083, and for containers at http://weir-1:8081 and so on.
# The SQS and SNS APIs are at http://localhost:9324, 9325 and 9326, and for containers at http://weir-1:9324 and so on.
# Containers in the same network connect to weir-1:9092, weir-2:9092 and weir-3:9092.
# The ports are published on the host's loopback only. For clients on other machines, set WEIR_HOST to the name or address by which
# they reach this machine. Anyone who can reach its ports 9092-9094, 8081-8083 or 9324-9326 can then read and delete data.
name: weir

x-node: &node
  image: ${IMAGE:-weir}
  restart: unless-stopped
  stop_grace_period: 2m  # a node with thousands of partitions needs more than Docker's 10 s to shut down
  healthcheck: {test: [CMD, /etc/kafka/docker/health], interval: 5s, timeout: 5s, start_period: 30s}

# PLAINTEXT is for the nodes and other containers. HOST is behind the published ports.
x-cluster: &cluster
  KAFKA_LISTENERS: PLAINTEXT://:9092,HOST://:19092
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@weir-1:9092,2@weir-2:9092,3@weir-3:9092
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_WEIR_NEW_QUEUES_DEDUP_TRANSACTIONS: "true"
  KAFKA_WEIR_NEW_QUEUES_DELETE_FINISHED: "true"
  # The console may change things, as every client may here. Without this it only shows, because Docker's proxy is not loopback.
  KAFKA_WEIR_HTTP_ANONYMOUS_ACCESS: full
  KAFKA_WEIR_HTTP_LISTENER: 0.0.0.0:9680
  KAFKA_WEIR_REGISTRY_LISTENER: 0.0.0.0:8081
  KAFKA_WEIR_SQS_LISTENER: 0.0.0.0:9324

services:
  weir-1:
    <<: *node
    build: {context: .., dockerfile: docker/Dockerfile}
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://weir-1:9092,HOST://${WEIR_HOST:-localhost}:9092
    extends: {file: ports.yml, service: "ports-1${WEIR_HOST:+-public}"}
    volumes: ["data-1:/var/lib/kafka/data"]
  weir-2:
    <<: *node
    pull_policy: never  # weir-1 builds or pulls the image
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://weir-2:9092,HOST://${WEIR_HOST:-localhost}:9093
    extends: {file: ports.yml, service: "ports-2${WEIR_HOST:+-public}"}
    volumes: ["data-2:/var/lib/kafka/data"]
  weir-3:
    <<: *node
    pull_policy: never
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://weir-3:9092,HOST://${WEIR_HOST:-localhost}:9094
    extends: {file: ports.yml, service: "ports-3${WEIR_HOST:+-public}"}
    volumes: ["data-3:/var/lib/kafka/data"]

volumes: {data-1: , data-2: , data-3: }
