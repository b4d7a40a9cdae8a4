import java.security.MessageDigest;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HexFormat;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.Future;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The driver of Apache Kafka's Java clients. ../README.md describes its commands. */
public class Client {
    static final ObjectMapper json = new ObjectMapper();

    static byte[] bytes(JsonNode n) { return n.isNull() ? null : Base64.getDecoder().decode(n.asText()); }

    static String text(byte[] b) { return b == null ? null : Base64.getEncoder().encodeToString(b); }

    public static void main(String[] args) throws Exception {
        Properties p = new Properties();
        p.put("bootstrap.servers", args[1]);
        for (var setting : json.readTree(args[3]).properties()) p.put(setting.getKey(), setting.getValue().asText());
        if (args[0].equals("produce")) {
            try (KafkaProducer<byte[], byte[]> producer = new KafkaProducer<>(p, new ByteArraySerializer(), new ByteArraySerializer())) {
                List<Future<RecordMetadata>> sent = new ArrayList<>();
                for (JsonNode r : json.readTree(System.in)) {
                    List<Header> headers = new ArrayList<>();
                    for (JsonNode h : r.get("headers")) headers.add(new RecordHeader(h.get(0).asText(), bytes(h.get(1))));
                    int partition = r.get("partition").asInt();
                    sent.add(producer.send(new ProducerRecord<>(args[2], partition, bytes(r.get("key")), bytes(r.get("value")), headers)));
                }
                for (Future<RecordMetadata> f : sent) f.get();
            }
            return;
        }
        try (KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(p, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            var partitions = consumer.partitionsFor(args[2]).stream().map(info -> new TopicPartition(args[2], info.partition())).toList();
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            MessageDigest md5 = MessageDigest.getInstance("MD5");
            int left = Integer.parseInt(args[4]);
            for (long end = System.currentTimeMillis() + 600_000; left > 0; ) {
                if (System.currentTimeMillis() > end) throw new IllegalStateException(left + " records did not come");
                for (var r : consumer.poll(Duration.ofMillis(500))) {
                    ObjectNode o = json.createObjectNode().put("partition", r.partition()).put("offset", r.offset()).put("key", text(r.key()));
                    o.put("digest", r.value() == null ? null : HexFormat.of().formatHex(md5.digest(r.value())));
                    ArrayNode headers = o.putArray("headers");
                    for (Header h : r.headers()) headers.addArray().add(h.key()).add(text(h.value()));
                    System.out.println(o);
                    left--;
                }
            }
        }
    }
}
