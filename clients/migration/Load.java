import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.*;

/**
 * Clients that run while nodes are replaced: Load CLIENT_PROPERTIES ADMIN_PROPERTIES. It answers each line of its input with one
 * line, which starts with "ok" or "failed".
 *
 * "settle" waits until every broker is in sync and leads, and every client has made progress. "produce" waits for the idempotent
 * producers alone. Both print each kind of client's longest pause since the last answer. "finish" stops the clients and compares
 * the topics with what was acknowledged.
 *
 * Every topic has one partition per broker. Ids that differ by one in their last character therefore use all coordinators.
 */
public class Load {
    static final int BROKERS = 3;
    static final long PATIENCE_MS = 120_000;
    static final Duration POLL = Duration.ofMillis(200);
    static final Properties client = new Properties();
    static Admin admin;

    static final List<Worker> workers = new ArrayList<>();
    static final Queue<String> failures = new ConcurrentLinkedQueue<>();
    /** The values that each partition must show, by offset. */
    static final Map<TopicPartition, Map<Long, String>> acknowledged = new ConcurrentHashMap<>();
    /** The offsets that each group's coordinator has acknowledged. */
    static final Map<String, Map<TopicPartition, Long>> committed = new ConcurrentHashMap<>();
    /** The values of the topic "plain" that each group has received. */
    static final Map<String, Set<String>> received = new ConcurrentHashMap<>();
    static volatile boolean producing = true;
    static int topicsCreated;

    interface Job { void run(Worker w) throws Exception; }

    static class Worker {
        final String kind;
        final Thread thread;
        final AtomicLong longestPauseMs = new AtomicLong();
        volatile long steps;
        long lastMs;

        Worker(String kind, Job job) {
            this.kind = kind;
            thread = new Thread(() -> {
                try {
                    job.run(this);
                } catch (Exception e) {
                    e.printStackTrace();
                    failures.add(kind + ": " + e);
                }
            });
            workers.add(this);
            thread.start();
        }

        void step() throws InterruptedException {
            long tookMs = steps++ > 0 ? nowMs() - lastMs : 0;
            longestPauseMs.accumulateAndGet(tookMs, Math::max);
            Thread.sleep(Math.min(200 + 10 * tookMs, 3000)); // on a small machine, this leaves CPU for the nodes that start
            lastMs = nowMs();
        }
    }

    static long nowMs() { return System.nanoTime() / 1_000_000; }

    static Properties with(String... pairs) {
        var p = (Properties) client.clone();
        for (int i = 0; i < pairs.length; i += 2) p.put(pairs[i], pairs[i + 1]);
        return p;
    }

    static Producer<String, String> producer(String... pairs) {
        return new KafkaProducer<>(with(pairs), new StringSerializer(), new StringSerializer());
    }

    static Consumer<String, String> consumer(String... pairs) {
        return new KafkaConsumer<>(with(pairs), new StringDeserializer(), new StringDeserializer());
    }

    static void acknowledge(RecordMetadata at, String value) {
        var values = acknowledged.computeIfAbsent(new TopicPartition(at.topic(), at.partition()), k -> new ConcurrentHashMap<>());
        if (values.put(at.offset(), value) != null) failures.add(at + " was acknowledged twice");
    }

    static Map<TopicPartition, Long> committedBy(String group) { return committed.computeIfAbsent(group, k -> new ConcurrentHashMap<>()); }

    static Set<String> receivedBy(String group) { return received.computeIfAbsent(group, k -> ConcurrentHashMap.newKeySet()); }

    static void produce(Worker w, int partition) throws Exception {
        var producer = producer("delivery.timeout.ms", "600000", "compression.type", List.of("none", "lz4", "gzip").get(partition));
        for (int n = 0; producing; n++) {
            var sent = new HashMap<String, Future<RecordMetadata>>();
            for (int i = 0; i < 5; i++) {
                String value = partition + "-" + n + "-" + i;
                sent.put(value, producer.send(new ProducerRecord<>("plain", partition, null, value)));
            }
            for (var s : sent.entrySet()) acknowledge(s.getValue().get(), s.getKey());
            w.step();
        }
    }

    /** Each transaction writes to every partition and commits an offset. Every fourth aborts. */
    @SuppressWarnings("removal")
    static void transact(Worker w, String id, String group) throws Exception {
        var producer = producer("transactional.id", id, "transaction.timeout.ms", "600000", "delivery.timeout.ms", "600000", "max.block.ms", "600000");
        var source = new TopicPartition("plain", 0);
        producer.initTransactions();
        for (long n = 0, decided = -1; producing; n++) {
            producer.beginTransaction();
            var sent = new ArrayList<Future<RecordMetadata>>();
            for (int p = 0; p < BROKERS; p++) sent.add(producer.send(new ProducerRecord<>("transactional", p, null, id + "-" + n)));
            producer.sendOffsetsToTransaction(Map.of(source, new OffsetAndMetadata(n)), new ConsumerGroupMetadata(group));
            if (decided >= 0) committedBy(group).put(source, decided); // its markers are written, since the next transaction has begun
            producer.flush();
            if (n % 4 == 3) {
                producer.abortTransaction();
            } else {
                producer.commitTransaction();
                for (var s : sent) acknowledge(s.get(), id + "-" + n);
                decided = n;
            }
            w.step();
        }
    }

    static void consume(Worker w, String group, String protocol) throws Exception {
        var consumer = consumer("group.id", group, "group.protocol", protocol, "enable.auto.commit", "false", "auto.offset.reset", "earliest");
        consumer.subscribe(List.of("plain"));
        while (true) {
            var records = consumer.poll(POLL);
            if (records.isEmpty()) continue;
            for (var r : records) {
                long floor = committedBy(group).getOrDefault(new TopicPartition(r.topic(), r.partition()), 0L);
                if (r.offset() < floor) throw new IllegalStateException(group + " read offset " + r.offset() + " after it committed " + floor);
                receivedBy(group).add(r.value());
            }
            try {
                consumer.commitSync(records.nextOffsets());
                records.nextOffsets().forEach((tp, next) -> committedBy(group).put(tp, next.offset()));
                w.step();
            } catch (CommitFailedException | RebalanceInProgressException | RetriableException e) {
                System.err.println(group + " did not commit: " + e);
            }
        }
    }

    static void share(Worker w, String group) throws Exception {
        var consumer = new KafkaShareConsumer<>(with("group.id", group), new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("plain"));
        while (true) {
            try {
                var records = consumer.poll(POLL);
                records.forEach(r -> receivedBy(group).add(r.value()));
                if (!records.isEmpty()) w.step();
            } catch (IllegalStateException | RetriableException e) { // Kafka's leaders pass on errors of the share coordinator
                System.err.println(group + " did not fetch: " + e);
            }
        }
    }

    static void set(ConfigResource.Type type, String name, String key, String value) throws Exception {
        var op = new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(type, name), List.of(op))).all().get();
    }

    static NewTopic topic(String name) { return new NewTopic(name, BROKERS, (short) BROKERS); }

    /** A request that is repeated after a controller failover may find its own result. */
    static boolean done(Future<Void> change) throws Exception {
        try {
            change.get();
        } catch (ExecutionException e) {
            if (!(e.getCause() instanceof TopicExistsException || e.getCause() instanceof UnknownTopicOrPartitionException)) throw e;
        }
        return true;
    }

    static void start() throws Exception {
        await("all brokers are registered", () -> admin.describeCluster().nodes().get().size() == BROKERS);
        done(admin.createTopics(List.of(topic("plain"), topic("transactional"), topic("scratch-0"))).all());
        var features = admin.describeFeatures().featureMetadata().get().finalizedFeatures().keySet();
        for (int i = 0; i < BROKERS; i++) {
            int n = i;
            new Worker("idempotent", w -> produce(w, n));
            new Worker("transactional", w -> transact(w, "txn-" + n, "offsets-" + n));
            new Worker("group", w -> consume(w, "group-" + n, n > 0 && features.contains("group.version") ? "consumer" : "classic"));
        }
        if (features.contains("share.version")) {
            set(ConfigResource.Type.GROUP, "share", "share.auto.offset.reset", "earliest");
            Thread.sleep(1000); // until every broker has the config
            new Worker("share", w -> share(w, "share"));
        }
    }

    static void await(String what, Callable<Boolean> done) throws Exception {
        Exception last = null;
        for (long end = nowMs() + PATIENCE_MS; nowMs() < end && failures.isEmpty(); Thread.sleep(300)) {
            try {
                if (done.call()) return;
            } catch (ExecutionException e) {
                last = e;
            }
        }
        throw new IllegalStateException("gave up waiting until " + what + (last == null ? "" : ": " + last));
    }

    static boolean balanced() throws Exception {
        var names = admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get();
        var partitions = admin.describeTopics(names).allTopicNames().get().values().stream().flatMap(t -> t.partitions().stream()).toList();
        if (partitions.stream().anyMatch(p -> p.isr().size() < BROKERS)) return false;
        if (partitions.stream().allMatch(p -> p.replicas().get(0).equals(p.leader()))) return true;
        admin.electLeaders(ElectionType.PREFERRED, null).partitions().get();
        return false;
    }

    static String awaitProgress(List<Worker> some) throws Exception {
        var before = new HashMap<Worker, Long>();
        some.forEach(w -> before.put(w, w.steps));
        var pauses = new TreeMap<String, Long>();
        for (var w : some) {
            await("a client makes progress: " + w.kind, () -> w.steps >= before.get(w) + 2);
            pauses.merge(w.kind, w.longestPauseMs.getAndSet(0), Math::max);
        }
        return pauses.toString().replaceAll("[{},]", "");
    }

    static void checkOffsets() throws Exception {
        for (var group : committed.keySet()) {
            var floors = new HashMap<>(committedBy(group));
            // A new Kafka coordinator shows the last commit only to a stable read, as consumers make it, until its high watermark advances.
            // The groups of transactions are hardly ever stable, and their floors are older than that commit.
            var options = new ListConsumerGroupOffsetsOptions().requireStable(received.containsKey(group));
            var stored = admin.listConsumerGroupOffsets(group, options).partitionsToOffsetAndMetadata().get();
            floors.forEach((tp, floor) -> {
                if (stored.get(tp) == null || stored.get(tp).offset() < floor) failures.add(group + " " + tp + " went back from " + floor + " to " + stored.get(tp));
            });
        }
    }

    static String settle() throws Exception {
        // A Kafka controller that starts slowly may fence all brokers for a moment.
        topicsCreated++;
        await("a topic is deleted", () -> done(admin.deleteTopics(List.of("scratch-" + (topicsCreated - 1))).all()));
        await("a topic is created", () -> done(admin.createTopics(List.of(topic("scratch-" + topicsCreated))).all()));
        await("all replicas are in sync and preferred replicas lead", Load::balanced);
        // Each of these goes to the broker that it names, which forwards it.
        for (int id = 1; id <= BROKERS; id++) set(ConfigResource.Type.BROKER, "" + id, "log.cleaner.backoff.ms", "" + (15000 + topicsCreated));
        admin.describeMetadataQuorum().quorumInfo().get();
        checkOffsets();
        return awaitProgress(workers);
    }

    static String finish() throws Exception {
        producing = false;
        for (var w : workers) {
            if (w.kind.equals("idempotent") || w.kind.equals("transactional")) await("the producers end", () -> !w.thread.isAlive());
        }
        var reader = consumer("isolation.level", "read_committed", "auto.offset.reset", "earliest", "fetch.max.wait.ms", "50");
        int count = 0;
        for (var tp : acknowledged.keySet()) {
            Map<Long, String> want = acknowledged.get(tp), got = new HashMap<>();
            long end = admin.listOffsets(Map.of(tp, OffsetSpec.latest())).partitionResult(tp).get().offset();
            reader.assign(List.of(tp));
            await(tp + " is read to its end", () -> {
                for (var records = reader.poll(POLL); !records.isEmpty(); records = reader.poll(POLL)) records.forEach(r -> got.put(r.offset(), r.value()));
                return reader.position(tp) >= end;
            });
            if (!got.equals(want)) failures.add(tp + " has " + got.size() + " records, which differ from the " + want.size() + " acknowledged ones");
            if (tp.topic().equals("plain")) {
                for (var group : received.keySet()) await(group + " has received all of " + tp, () -> receivedBy(group).containsAll(want.values()));
            }
            count += got.size();
        }
        checkOffsets();
        return count + " records";
    }

    public static void main(String[] args) throws Exception {
        client.load(new FileReader(args[0]));
        var properties = new Properties();
        properties.load(new FileReader(args[1]));
        admin = Admin.create(properties);
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String answer = "";
            try {
                if (workers.isEmpty()) start();
                answer = switch (line) {
                    case "settle" -> settle();
                    case "produce" -> awaitProgress(workers.stream().filter(w -> w.kind.equals("idempotent")).toList());
                    case "finish" -> finish();
                    default -> throw new IllegalArgumentException(line);
                };
            } catch (Exception e) {
                e.printStackTrace();
                failures.add(e.toString());
            }
            System.out.println(failures.isEmpty() ? "ok " + answer : "failed " + failures);
        }
        System.exit(0);
    }
}
