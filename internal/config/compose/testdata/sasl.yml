services:
  zk:
    image: bitnami/zookeeper:3.8
  a:
    image: bitnami/kafka:3.3
    volumes: ["./a:/bitnami"]
    environment: &settings
      KAFKA_CFG_ZOOKEEPER_CONNECT: zk:2181
      KAFKA_CFG_LISTENERS: INTERNAL://:9092
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:SASL_PLAINTEXT
      KAFKA_CFG_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL: PLAIN
      KAFKA_INTER_BROKER_USER: broker
      KAFKA_INTER_BROKER_PASSWORD: secret
  b:
    image: bitnami/kafka:3.3
    depends_on: [zk, a]
    environment: *settings
