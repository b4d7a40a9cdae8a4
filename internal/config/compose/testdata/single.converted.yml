# A broker, and a registry that waits for ZooKeeper.
version: '3'

services:
    zookeeper:
        image: confluentinc/cp-zookeeper:7.6.1

    kafka:
        image: quire:1 # pinned
        depends_on:
            db:
                condition: service_started
        ports: ['9093:9093']
        environment:
        # The host connects from outside.
        - KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://${HOST:-127.0.0.1}:9093
        - KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer # ACLs
        - KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
        - KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094
        - KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9093,CONTROLLER://localhost:9094
        - KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT
        - KAFKA_NODE_ID=1
        - KAFKA_PROCESS_ROLES=broker,controller
        volumes:
        - ./secrets:/etc/kafka/secrets
        - kafka-data:/var/lib/kafka/data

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
    kafka-data:
# The cluster of "kafka" starts empty, and refuses volumes that were written with ZooKeeper.
# "zookeeper" stays, because "registry" depends on it. Quire does not use it.
# "kafka" now keeps its data in the volume "kafka-data". docker compose down -v deletes it.
# "registry" has a variable for ZooKeeper, where it will find no brokers. Give it their addresses.
