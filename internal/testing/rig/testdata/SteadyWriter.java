import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes to each partition at a fixed interval, and prints each outcome. */
public class SteadyWriter {
    public static void main(String[] args) throws InterruptedException {
        Arguments given = Arguments.parse(args);
        var producer = new KafkaProducer<>(given.config(), new StringSerializer(), new ByteArraySerializer());
        for (int number = 0; ; number++) {
            String key = Integer.toString(number);
            for (int partition = 0; partition < given.partitions(); partition++) {
                producer.send(new ProducerRecord<>(given.topic(), partition, key, new byte[1024]), (written, error) ->
                    System.out.println(error == null ? "succeeded " + written.partition() + " " + key : "failed " + error));
            }
            Thread.sleep(given.intervalMs());
        }
    }
}
