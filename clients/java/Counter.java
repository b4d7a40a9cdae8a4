import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;

/**
 * An exactly-once Kafka Streams application: Counter BOOTSTRAP STATE-DIRECTORY counts the topic numbers by their last digit.
 * For each number it writes "COUNT NUMBER" to the topic counts.
 */
public class Counter {
    public static void main(String[] args) {
        var config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("state.dir", args[1]);
        config.put("application.id", "counter");
        config.put("processing.guarantee", "exactly_once_v2");
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);
        config.put("statestore.cache.max.bytes", 0); // one output for each input
        config.put("repartition.purge.interval.ms", 500); // the source deletes records under the mirror
        config.put("main.consumer.group.instance.id", "counter"); // a restart does not wait for the old member

        var builder = new StreamsBuilder();
        builder.<String, String>stream("numbers")
            .groupBy((key, number) -> number.substring(number.length() - 1), Grouped.as("digits"))
            .aggregate(() -> "0", (digit, number, last) -> (Long.parseLong(last.split(" ")[0]) + 1) + " " + number, Materialized.as("counts"))
            .toStream()
            .to("counts");
        var streams = new KafkaStreams(builder.build(), config);
        streams.setUncaughtExceptionHandler(e -> {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
