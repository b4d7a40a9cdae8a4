package example;

import static java.util.concurrent.TimeUnit.SECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.quirelog.quiretest.Acl;
import io.github.quirelog.quiretest.Quire;
import io.github.quirelog.quiretest.QuireExtension;
import io.github.quirelog.quiretest.StoredRecord;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.TopicAuthorizationException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Kafka's own clients, which log in over TLS. The tests share one broker. */
@Timeout(120)
@TestMethodOrder(MethodOrderer.OrderAnnotation.class)
class ClientsTest {
    @RegisterExtension
    static final QuireExtension QUIRE = QuireExtension.of(Quire.options().topic("orders", 1).topic("salaries", 1)
        .tls(true).user("shop", "secret").acls(Acl.allow("shop", "producer", "consumer").topic("orders").group("billing").prefix())
        .setting("group.consumer.heartbeat.interval.ms", 100).setting("group.consumer.min.heartbeat.interval.ms", 100));

    static void send(Map<String, Object> properties, String topic, String value) throws Exception {
        try (var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>(topic, value)).get(30, SECONDS);
        }
    }

    @Test
    @Order(1)
    void anOutage(Quire quire) {
        quire.kill(quire.leader("orders", 0));
        Map<String, Object> impatient = quire.clientProperties("shop");
        impatient.put("max.block.ms", 100);
        assertThatThrownBy(() -> send(impatient, "orders", "tea")).hasCauseInstanceOf(TimeoutException.class);
    }

    @Test
    @Order(2)
    void anAclRefusesATopic(Quire quire) throws Exception {
        send(quire.clientProperties("shop"), "orders", "milk");
        assertThat(quire.records("orders")).extracting(StoredRecord::valueText).containsExactly("milk");
        assertThatThrownBy(() -> send(quire.clientProperties("shop"), "salaries", "more"))
            .hasCauseInstanceOf(TopicAuthorizationException.class);
    }

    @ParameterizedTest
    @CsvSource({
        "eager, partition.assignment.strategy, org.apache.kafka.clients.consumer.RangeAssignor",
        "cooperative, partition.assignment.strategy, org.apache.kafka.clients.consumer.CooperativeStickyAssignor",
        "consumer, group.protocol, consumer",
    })
    void aCommitOnRevocationPreventsDuplicates(String name, String setting, String value, Quire quire) throws Exception {
        String topic = "orders-" + name;
        String group = "billing-" + name;
        quire.createTopic(topic, 1);
        Map<String, Object> properties = quire.clientProperties("shop");
        properties.putAll(Map.of("group.id", group, "auto.offset.reset", "earliest", "enable.auto.commit", false, setting, value));
        if (!name.equals("consumer")) {
            properties.put("heartbeat.interval.ms", 100);
        }
        List<String> events = new ArrayList<>();
        try (var consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
                @Override
                public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                    consumer.commitSync();
                    events.add("committed");
                }

                @Override
                public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                }
            });
            send(quire.clientProperties(), topic, "tea");
            pollUntil(consumer, events, "tea");
            quire.rebalance(group);
            pollUntil(consumer, events, "committed");
            send(quire.clientProperties(), topic, "milk");
            pollUntil(consumer, events, "milk");
            assertThat(events).containsExactly("tea", "committed", "milk");
        }
    }

    static void pollUntil(KafkaConsumer<String, String> consumer, List<String> events, String event) {
        while (!events.contains(event)) {
            consumer.poll(Duration.ofMillis(50)).forEach(record -> events.add(record.value()));
        }
    }
}
