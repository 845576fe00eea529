# A three-node cluster with TLS, SCRAM users and ACLs:
#
#   docker/make-secrets
#   docker compose -f docker/compose.secure.yml up -d
#   weir profile create secure -b localhost:9092 --ca-file docker/secrets/ca.crt --user admin <docker/secrets/admin.password
#   weir user create alice --profile secure
#   weir acl add alice --role producer --topic orders --profile secure
#
# The web console is at https://localhost:9680, and at 9681 and 9682 for the other nodes. It takes the same users.
# So does the schema registry, at https://localhost:8081, 8082 and 8083.
# The SQS and SNS APIs are at https://localhost:9324, 9325 and 9326. They take the keys of `weir user key create`.
# Inside the containers, `weir` logs in as admin. Containers in the same network connect to weir-1:9092, weir-2:9092 and weir-3:9092.
# For clients on other machines, set WEIR_HOST for both make-secrets and Compose.
name: weir-secure

x-node: &node
  image: ${IMAGE:-weir}
  restart: unless-stopped
  stop_grace_period: 2m  # a node with thousands of partitions needs more than Docker's 10 s to shut down
  # The password is in a file, so that "docker inspect" does not show it.
  command: [/etc/kafka/docker/run, -c, /etc/kafka/secrets/first-user.properties]
  healthcheck:
    test: [CMD, env, WEIR_COMMAND_CONFIG=/etc/kafka/secrets/health.properties, /etc/kafka/docker/health]
    interval: 5s
    timeout: 5s
    start_period: 30s

# CLIENTS is for other containers, and HOST is behind the published ports. On NODES, the nodes identify themselves by certificate.
x-cluster: &cluster
  KAFKA_LISTENERS: CLIENTS://:9092,HOST://:19092,NODES://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CLIENTS:SASL_SSL,HOST:SASL_SSL,NODES:SSL
  KAFKA_INTER_BROKER_LISTENER_NAME: NODES
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@weir-1:9093,2@weir-2:9093,3@weir-3:9093
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_WEIR_NEW_QUEUES_DEDUP_TRANSACTIONS: "true"
  KAFKA_WEIR_NEW_QUEUES_DELETE_FINISHED: "true"
  KAFKA_SSL_KEYSTORE_TYPE: PEM
  KAFKA_SSL_KEYSTORE_FILENAME: node.pem
  KAFKA_SSL_TRUSTSTORE_TYPE: PEM
  KAFKA_SSL_TRUSTSTORE_FILENAME: ca.crt
  KAFKA_LISTENER_NAME_NODES_SSL_CLIENT_AUTH: required
  KAFKA_SASL_ENABLED_MECHANISMS: SCRAM-SHA-512
  KAFKA_AUTHORIZER_CLASS_NAME: org.apache.kafka.metadata.authorizer.StandardAuthorizer
  KAFKA_SUPER_USERS: User:admin;User:CN=weir-node
  KAFKA_WEIR_HTTP_LISTENER: 0.0.0.0:9680
  KAFKA_WEIR_HTTP_TLS_LISTENER: HOST
  KAFKA_WEIR_REGISTRY_LISTENER: 0.0.0.0:8081
  KAFKA_WEIR_REGISTRY_TLS_LISTENER: HOST
  KAFKA_WEIR_SQS_LISTENER: 0.0.0.0:9324
  KAFKA_WEIR_SQS_TLS_LISTENER: HOST
  WEIR_COMMAND_CONFIG: /etc/kafka/secrets/admin.properties

services:
  weir-1:
    <<: *node
    build: {context: .., dockerfile: docker/Dockerfile}
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: CLIENTS://weir-1:9092,HOST://${WEIR_HOST:-localhost}:9092,NODES://weir-1:9093
    extends: {file: ports.yml, service: "ports-1${WEIR_HOST:+-public}"}
    volumes:
      - secure-data-1:/var/lib/kafka/data
      - {type: bind, source: "${WEIR_SECRETS:-./secrets}/weir-1", target: /etc/kafka/secrets, read_only: true}
  weir-2:
    <<: *node
    pull_policy: never  # weir-1 builds or pulls the image
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: CLIENTS://weir-2:9092,HOST://${WEIR_HOST:-localhost}:9093,NODES://weir-2:9093
    extends: {file: ports.yml, service: "ports-2${WEIR_HOST:+-public}"}
    volumes:
      - secure-data-2:/var/lib/kafka/data
      - {type: bind, source: "${WEIR_SECRETS:-./secrets}/weir-2", target: /etc/kafka/secrets, read_only: true}
  weir-3:
    <<: *node
    pull_policy: never
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: CLIENTS://weir-3:9092,HOST://${WEIR_HOST:-localhost}:9094,NODES://weir-3:9093
    extends: {file: ports.yml, service: "ports-3${WEIR_HOST:+-public}"}
    volumes:
      - secure-data-3:/var/lib/kafka/data
      - {type: bind, source: "${WEIR_SECRETS:-./secrets}/weir-3", target: /etc/kafka/secrets, read_only: true}

volumes: {secure-data-1: , secure-data-2: , secure-data-3: }
