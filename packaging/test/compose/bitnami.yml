# Two nodes in the style of bitnami/kafka, with a dynamic quorum, logins on every listener, and ACLs.
x-settings: &settings
  KAFKA_CLUSTER_ID: Yml0bmFtaS1zdHlsZS0wMQ
  KAFKA_INITIAL_CONTROLLERS: 0@first:9093:AAAAAAAAAAEAAAAAAAAAAQ
  KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: first:9093
  KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CFG_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: CLIENT:SASL_PLAINTEXT,INTERNAL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
  KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL: SCRAM-SHA-256
  KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL: PLAIN
  KAFKA_CFG_AUTHORIZER_CLASS_NAME: org.apache.kafka.metadata.authorizer.StandardAuthorizer
  KAFKA_CFG_SUPER_USERS: User:alice;User:broker;User:controller_user
  KAFKA_CLIENT_USERS: alice,bob
  KAFKA_CLIENT_PASSWORDS: alice-secret,bob-secret
  KAFKA_INTER_BROKER_USER: broker
  KAFKA_INTER_BROKER_PASSWORD: broker-secret
  KAFKA_CONTROLLER_PASSWORD: controller"secret
  KAFKA_CREATE_TOPICS: kept:1:2:retention.ms=-1
services:
  first:
    image: quire:local
    hostname: first
    volumes: ["first:/bitnami"]
    environment:
      <<: *settings
      KAFKA_CFG_NODE_ID: 0
      KAFKA_CFG_PROCESS_ROLES: controller,broker
      KAFKA_CFG_LISTENERS: CLIENT://:9092,INTERNAL://:9094,CONTROLLER://:9093
  second:
    image: quire:local
    hostname: second
    user: "1001"
    command: [/opt/bitnami/scripts/kafka/entrypoint.sh, /opt/bitnami/scripts/kafka/run.sh]
    volumes: ["second:/bitnami/kafka"]
    environment:
      <<: *settings
      KAFKA_NODE_ID_COMMAND: echo 1
      KAFKA_CFG_PROCESS_ROLES: broker
      KAFKA_CFG_LISTENERS: CLIENT://:9092,INTERNAL://:9094
volumes:
  first:
  second:
