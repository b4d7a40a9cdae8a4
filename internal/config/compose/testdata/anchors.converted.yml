x-settings: &settings
  KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
  KAFKA_MIN_INSYNC_REPLICAS: 2
  KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS: 1
  KAFKA_CREATE_TOPICS: kept:1:3
x-broker: &broker
  image: confluentinc/cp-kafka:7.6.1
  depends_on: [zookeeper]
services:
  one:
    <<: *broker
    image: quire:1
    environment:
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://one:9092
      KAFKA_MIN_INSYNC_REPLICAS: 2
      KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS: 1
      KAFKA_CREATE_TOPICS: kept:1:3
      CLUSTER_ID: J5U0NO0M-0LpIEF1kt-I2w
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@one:9093,2@two:9093,3@three:9093
      KAFKA_LISTENERS: PLAINTEXT://0.0.0.0:9092,CONTROLLER://:9093
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT
      KAFKA_NODE_ID: "1"
      KAFKA_PROCESS_ROLES: broker,controller
    depends_on: []
    volumes: ["one-data:/var/lib/kafka/data"]
  two:
    <<: *broker
    environment:
      <<: *settings
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://two:9092
      CLUSTER_ID: J5U0NO0M-0LpIEF1kt-I2w
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@one:9093,2@two:9093,3@three:9093
      KAFKA_LISTENERS: PLAINTEXT://0.0.0.0:9092,CONTROLLER://:9093
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT
      KAFKA_NODE_ID: "2"
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_ZOOKEEPER_CONNECT: ""
    image: quire:1
    depends_on: []
    volumes: ["two-data:/var/lib/kafka/data"]
  three:
    <<: *broker
    environment:
      <<: *settings
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://three:9092
      CLUSTER_ID: J5U0NO0M-0LpIEF1kt-I2w
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@one:9093,2@two:9093,3@three:9093
      KAFKA_LISTENERS: PLAINTEXT://0.0.0.0:9092,CONTROLLER://:9093
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT
      KAFKA_NODE_ID: "3"
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_ZOOKEEPER_CONNECT: ""
    image: quire:1
    depends_on: []
    volumes: ["three-data:/var/lib/kafka/data"]
volumes:
  one-data:
  two-data:
  three-data:
# The cluster of "one", "two", "three" starts empty, and refuses volumes that were written with ZooKeeper.
# "one" now keeps its data in the volume "one-data". docker compose down -v deletes it.
# "two" now keeps its data in the volume "two-data". docker compose down -v deletes it.
# "three" now keeps its data in the volume "three-data". docker compose down -v deletes it.
