# Three nodes for learning and development; see docs/how-to/containers.md.
#   From this machine:  localhost:29092, and the web console at http://localhost:8085
#   From a container:   kafka-1:19092
name: quire

x-node: &node
  image: quire:local
  pull_policy: never # kafka-1 builds it
  stop_grace_period: 1m

x-settings: &settings
  CLUSTER_ID: cXVpcmUtY29tcG9zZS0wMQ
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  # PLAINTEXT lets the usual localhost:9092 work under docker exec.
  KAFKA_LISTENERS: INTERNAL://:19092,PLAINTEXT://:9092,HOST://:29092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_LOG_DIRS: /tmp/kraft-combined-logs
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2
  # Short delays, so that groups, retention and compaction act while you watch.
  KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
  KAFKA_LOG_INITIAL_TASK_DELAY_MS: 1000
  KAFKA_LOG_RETENTION_CHECK_INTERVAL_MS: 1000
  KAFKA_LOG_SEGMENT_DELETE_DELAY_MS: 12000
  KAFKA_LOG_CLEANER_BACKOFF_MS: 500

services:
  kafka-1:
    <<: *node
    build: .
    pull_policy: build
    container_name: kafka-1
    hostname: kafka-1
    ports: ["127.0.0.1:29092:29092", "127.0.0.1:8085:8085"]
    volumes: ["kafka-1:/tmp/kraft-combined-logs"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-1:19092,PLAINTEXT://kafka-1:9092,HOST://127.0.0.1:29092
      # Neither the console nor the listeners have a login. Publish their ports on 127.0.0.1 only.
      KAFKA_CONSOLE_LISTENER: 0.0.0.0:8085
      KAFKA_CONSOLE_ALLOW_INSECURE: "true"

  kafka-2:
    <<: *node
    container_name: kafka-2
    hostname: kafka-2
    ports: ["127.0.0.1:29093:29092"]
    volumes: ["kafka-2:/tmp/kraft-combined-logs"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-2:19092,PLAINTEXT://kafka-2:9092,HOST://127.0.0.1:29093

  kafka-3:
    <<: *node
    container_name: kafka-3
    hostname: kafka-3
    ports: ["127.0.0.1:29094:29092"]
    volumes: ["kafka-3:/tmp/kraft-combined-logs"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-3:19092,PLAINTEXT://kafka-3:9092,HOST://127.0.0.1:29094

volumes:
  kafka-1:
  kafka-2:
  kafka-3:
