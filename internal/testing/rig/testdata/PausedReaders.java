import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Starts consumers that each poll old records once, from a place of their own, and then pause as if they processed them.
 * A consumer has sent its next fetch by then, and does not read the response. Each counts as one record of partition 0.
 */
public class PausedReaders {
    private static final int CONSUMERS = 60;
    private static final List<Object> PAUSED = new ArrayList<>(); // keeps their connections open

    public static void main(String[] args) throws InterruptedException {
        Arguments given = Arguments.parse(args);
        var partitions = IntStream.range(0, given.partitions()).mapToObj(p -> new TopicPartition(given.topic(), p)).toList();
        for (int i = 0; i < CONSUMERS; i++) {
            var consumer = new KafkaConsumer<>(given.config(), new ByteArrayDeserializer(), new ByteArrayDeserializer());
            PAUSED.add(consumer);
            try {
                consumer.assign(partitions);
                for (var end : consumer.endOffsets(partitions).entrySet()) {
                    consumer.seek(end.getKey(), end.getValue() * i / CONSUMERS);
                }
                boolean empty = consumer.poll(Duration.ofMinutes(1)).isEmpty();
                System.out.println(empty ? "failed no records within a minute" : "succeeded 0 " + i);
            } catch (KafkaException error) {
                System.out.println("failed " + error);
            }
        }
        Thread.currentThread().join();
    }
}
