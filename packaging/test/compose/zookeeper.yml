# Three brokers in the style of cp-kafka with ZooKeeper, for quire container convert.
x-settings: &settings
  KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
  KAFKA_MIN_INSYNC_REPLICAS: 2
  KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS: 1
  KAFKA_CREATE_TOPICS: kept:1:3
x-broker: &broker
  image: confluentinc/cp-kafka:7.6.1
  depends_on: [zookeeper]
services:
  zookeeper:
    image: confluentinc/cp-zookeeper:7.6.1
  one:
    <<: *broker
    environment: {<<: *settings, KAFKA_BROKER_ID: 1, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://one:9092"}
  two:
    <<: *broker
    environment:
      <<: *settings
      KAFKA_BROKER_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://two:9092
  three:
    <<: *broker
    environment:
      <<: *settings
      KAFKA_BROKER_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://three:9092
