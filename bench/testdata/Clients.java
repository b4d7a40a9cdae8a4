import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Kafka's producer and consumer at their default settings, for java_test.go. One JVM serves all rounds, so that they measure compiled code.
 * Its argument is the byte that fills the values. It answers each line of standard input with one line, and ends at the first error.
 */
public class Clients {
    private static final int VALUE_BYTES = 1024;
    private static final long PATIENCE_NS = Duration.ofMinutes(1).toNanos();

    private static final byte[] VALUE = new byte[VALUE_BYTES];

    private static KafkaProducer<byte[], byte[]> producer;
    private static KafkaConsumer<byte[], byte[]> consumer;
    private static String topic;

    public static void main(String[] args) throws Exception {
        Arrays.fill(VALUE, (byte) Integer.parseInt(args[0]));
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; ) {
            String[] words = line.split(" ");
            System.out.println("= " + switch (words[0]) {
                case "open" -> open(words[1], words[2]);
                case "produce" -> produce(Integer.parseInt(words[1]), 0, false);
                case "produce-keyed" -> produce(Integer.parseInt(words[1]), 0, true);
                case "flood" -> flood(
                    words[1], words[2], Integer.parseInt(words[3]), Boolean.parseBoolean(words[4]), Integer.parseInt(words[5]));
                case "consume" -> consume(Integer.parseInt(words[1])).length;
                case "pace" -> pace(Integer.parseInt(words[1]), Integer.parseInt(words[2]));
                case "close" -> close();
                default -> throw new IllegalArgumentException(line);
            });
        }
    }

    /** Connects to every partition's leader, and leaves the consumer at the end of the topic. */
    private static String open(String address, String name) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", address);
        producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        topic = name;
        List<TopicPartition> partitions = producer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList();
        consumer.assign(partitions);
        partitions.forEach(consumer::position);
        for (TopicPartition p : partitions) {
            producer.send(new ProducerRecord<>(topic, p.partition(), null, VALUE));
        }
        consume(partitions.size());
        return "";
    }

    private static String close() {
        producer.close();
        consumer.close(CloseOptions.timeout(Duration.ZERO));
        return "";
    }

    /** Sends a record every intervalNs. Each holds the time at which it was due, so that a stall counts for all that it delays. */
    private static int produce(int count, long intervalNs, boolean keyed) throws Exception {
        AtomicReference<Exception> failure = new AtomicReference<>();
        long due = System.nanoTime();
        for (int i = 0; i < count; i++, due += intervalNs) {
            while (intervalNs > 0 && System.nanoTime() < due) {
                LockSupport.parkNanos(due - System.nanoTime());
            }
            byte[] key = keyed ? Integer.toString(i).getBytes() : null;
            byte[] value = ByteBuffer.wrap(VALUE.clone()).putLong(due).array();
            producer.send(new ProducerRecord<>(topic, key, value), (written, e) -> failure.compareAndSet(null, e));
        }
        producer.flush();
        if (failure.get() != null) {
            throw failure.get();
        }
        return count;
    }

    /** Sends random values through new producers, which take turns. Each has a buffer and connections of its own. */
    private static int flood(String address, String name, int count, boolean keyed, int producers) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", address);
        List<KafkaProducer<byte[], byte[]>> all = Stream
            .generate(() -> new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())).limit(producers).toList();
        AtomicReference<Exception> failure = new AtomicReference<>();
        SplittableRandom random = new SplittableRandom(count);
        byte[] value = new byte[VALUE_BYTES];
        for (int i = 0; i < count; i++) {
            random.nextBytes(value);
            byte[] key = keyed ? Integer.toString(i).getBytes() : null;
            all.get(i % producers).send(new ProducerRecord<>(name, key, value), (written, e) -> failure.compareAndSet(null, e));
        }
        all.forEach(KafkaProducer::close);
        if (failure.get() != null) {
            throw failure.get();
        }
        return count;
    }

    /** Returns the age of each record at its arrival, in nanoseconds. */
    private static long[] consume(int count) {
        long[] ages = new long[count];
        long deadline = System.nanoTime() + PATIENCE_NS;
        for (int n = 0; n < count; ) {
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException(n + " of " + count + " records arrived");
            }
            for (ConsumerRecord<byte[], byte[]> r : consumer.poll(Duration.ofSeconds(1))) {
                ages[n++] = System.nanoTime() - ByteBuffer.wrap(r.value()).getLong();
            }
        }
        return ages;
    }

    /** Returns the median and the 99th percentile from producer to consumer, in milliseconds. */
    private static String pace(int count, int perSecond) throws Exception {
        CompletableFuture<long[]> consumed = CompletableFuture.supplyAsync(() -> consume(count));
        produce(count, 1_000_000_000L / perSecond, false);
        long[] ages = consumed.get();
        Arrays.sort(ages);
        return ages[count / 2] / 1e6 + " " + ages[count * 99 / 100] / 1e6;
    }
}
