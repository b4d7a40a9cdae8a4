import java.time.Duration;
import java.util.List;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Reads a topic from its start in a group, and prints each record and error. */
public class SteadyReader {
    public static void main(String[] args) throws InterruptedException {
        Arguments given = Arguments.parse(args);
        given.config().put("group.id", given.topic());
        given.config().put("auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(given.config(), new StringDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(given.topic()));
        while (true) {
            try {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println("succeeded " + record.partition() + " " + record.key());
                }
            } catch (KafkaException error) {
                System.out.println("failed " + error);
                Thread.sleep(given.intervalMs());
            }
        }
    }
}
