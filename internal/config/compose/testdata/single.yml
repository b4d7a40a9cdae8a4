# A broker, and a registry that waits for ZooKeeper.
version: '3'

services:
    zookeeper:
        image: confluentinc/cp-zookeeper:7.6.1

    kafka:
        image: "confluentinc/cp-kafka:${TAG:-7.6.1}" # pinned
        depends_on:
            zookeeper: {condition: service_healthy}
            db:
                condition: service_started
        ports: ['9093:9093']
        environment:
        # The host connects from outside.
        - KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://${HOST:-127.0.0.1}:9093
        - KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
        - KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer # ACLs
        volumes:
        - ./secrets:/etc/kafka/secrets

    db:   {image: postgres}
    registry:
        image: confluentinc/cp-schema-registry
        depends_on: [ zookeeper,  kafka ]
        environment:
            SCHEMA_REGISTRY_KAFKASTORE_CONNECTION_URL: 'zookeeper:2181'
    setup:
        image: confluentinc/cp-kafka:7.6.1
        command: >
            cub kafka-ready
            -b kafka:9093 1 20
        environment:
            KAFKA_ZOOKEEPER_CONNECT: ignored
volumes:
    other:
