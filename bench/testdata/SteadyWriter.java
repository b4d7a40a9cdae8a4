import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Writes to each partition at a fixed interval, and prints each outcome, for BenchmarkSickNode.
 * Arguments: BROKERS TOPIC PARTITIONS INTERVAL_MS.
 */
public class SteadyWriter {
    public static void main(String[] args) throws InterruptedException {
        String topic = args[1];
        int partitions = Integer.parseInt(args[2]);
        long intervalMs = Long.parseLong(args[3]);
        Map<String, Object> config = Map.of(
            "bootstrap.servers", args[0],
            "request.timeout.ms", "5000",
            "socket.connection.setup.timeout.ms", "2000");
        var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        while (true) {
            for (int partition = 0; partition < partitions; partition++) {
                producer.send(new ProducerRecord<>(topic, partition, null, new byte[1024]), (written, error) ->
                    System.out.println(error == null ? "acknowledged " + written.partition() : "failed " + error));
            }
            Thread.sleep(intervalMs);
        }
    }
}
