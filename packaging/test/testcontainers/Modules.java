import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Writes and reads a record on each of Testcontainers' Kafka containers. */
@SuppressWarnings("deprecation")
public class Modules {
    public static void main(String[] args) throws Exception {
        var image = DockerImageName.parse("quire:local");
        var confluent = image.asCompatibleSubstituteFor("confluentinc/cp-kafka");
        roundTrip("KafkaContainer", new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka")), c -> c.getBootstrapServers());
        roundTrip("ConfluentKafkaContainer", new ConfluentKafkaContainer(confluent), c -> c.getBootstrapServers());
        roundTrip("the older KafkaContainer", new org.testcontainers.containers.KafkaContainer(confluent), c -> c.getBootstrapServers());
        roundTrip("the older KafkaContainer with KRaft", new org.testcontainers.containers.KafkaContainer(confluent).withKraft(), c -> c.getBootstrapServers());
    }

    static <C extends GenericContainer<?>> void roundTrip(String name, C container, Function<C, String> address) throws Exception {
        try (container) {
            container.start();
            Map<String, Object> settings = Map.of("bootstrap.servers", address.apply(container), "group.id", "g", "auto.offset.reset", "earliest");
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
                 var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                producer.send(new ProducerRecord<>("t", "a record")).get();
                consumer.subscribe(List.of("t"));
                var read = consumer.poll(Duration.ofMinutes(2)).iterator().next().value();
                if (!read.equals("a record")) throw new AssertionError(name + " read " + read);
            }
        }
        System.out.println("ok   java " + name);
    }
}
