import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.errors.RecordDeserializationException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.Deserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;

/**
 * Applications that cannot get past a record that is no number: Poisoned BOOTSTRAP STATE-DIRECTORY reads the topic numbers.
 * It takes the lines "consumer GROUP PROTOCOL", "streams GROUP PROTOCOL" and "stop GROUP", the last only for Kafka Streams.
 * It prints "GROUP read NUMBER", "GROUP failed" and "GROUP stopped".
 */
public class Poisoned {
    static final String TOPIC = "numbers";

    static Properties config(String bootstrap, String protocol) {
        var config = new Properties();
        config.put("bootstrap.servers", bootstrap);
        config.put("group.protocol", protocol);
        config.put("auto.offset.reset", "earliest");
        if (protocol.equals("classic")) {
            config.put("heartbeat.interval.ms", 500);
            config.put("session.timeout.ms", 4000); // a thread of Kafka Streams that has failed does not leave its group
        }
        return config;
    }

    /** A consumer whose deserializer fails. It logs the failure and polls again, so that its position stays. */
    static void consume(Properties config, String group) {
        config.put("group.id", group);
        config.put("auto.commit.interval.ms", 500);
        Deserializer<Integer> numbers = (topic, bytes) -> Integer.valueOf(new String(bytes));
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), numbers)) {
            consumer.subscribe(List.of(TOPIC));
            while (true) {
                try {
                    consumer.poll(Duration.ofMillis(200)).forEach(r -> IO.println(group + " read " + r.value()));
                } catch (RecordDeserializationException e) {
                    IO.println(group + " failed");
                    Thread.sleep(200);
                }
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** An application whose processor fails. It replaces the thread, which begins at the same record. */
    static KafkaStreams stream(Properties config, String group, String stateDirectory) {
        config.put("application.id", group);
        config.put("state.dir", stateDirectory);
        config.put("commit.interval.ms", 500);
        var builder = new StreamsBuilder();
        builder.stream(TOPIC, Consumed.with(Serdes.ByteArray(), Serdes.String()))
            .foreach((key, text) -> IO.println(group + " read " + Integer.parseInt(text)));
        var streams = new KafkaStreams(builder.build(), config);
        streams.setUncaughtExceptionHandler(e -> {
            IO.println(group + " failed");
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        streams.start();
        return streams;
    }

    public static void main(String[] args) {
        Map<String, KafkaStreams> running = new HashMap<>();
        for (String line; (line = IO.readln()) != null; ) {
            String[] words = line.split(" ");
            String group = words[1];
            switch (words[0]) {
                case "consumer" -> new Thread(() -> consume(config(args[0], words[2]), group)).start();
                case "streams" -> running.put(group, stream(config(args[0], words[2]), group, args[1]));
                default -> {
                    running.remove(group).close();
                    IO.println(group + " stopped");
                }
            }
        }
        Runtime.getRuntime().halt(0);
    }
}
