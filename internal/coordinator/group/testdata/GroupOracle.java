import java.io.*;
import java.lang.reflect.Field;
import java.net.InetAddress;
import java.nio.ByteBuffer;
import java.security.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.metadata.*;
import org.apache.kafka.common.protocol.*;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.internals.LogContext;
import org.apache.kafka.coordinator.common.runtime.*;
import org.apache.kafka.coordinator.group.*;
import org.apache.kafka.coordinator.group.classic.ClassicGroup;
import org.apache.kafka.coordinator.group.metrics.GroupCoordinatorMetrics;
import org.apache.kafka.image.*;
import org.apache.kafka.timeline.SnapshotRegistry;

/**
 * Kafka's GroupCoordinatorShard for oracle_test.go, with a clock, timers and a log that this class drives.
 * Each input line is a step: commands with ";" between them. Each output line has the responses that the step
 * completed, as REQUEST:HEX, or REQUEST:!CODE for an exception.
 */
public class GroupOracle implements Time, CoordinatorTimer<CoordinatorRecord> {
    static final String GROUP = "g";
    static final long LATEST = Long.MAX_VALUE;
    static final HexFormat HEX = HexFormat.of();
    static final GroupCoordinatorMetrics METRICS = new GroupCoordinatorMetrics();
    static final List<String> responses = new ArrayList<>();
    static byte[] nextId = new byte[16];

    record Timeout(long deadline, TimeoutOperation<CoordinatorRecord> operation) {}

    final Map<String, Timeout> timeouts = new LinkedHashMap<>();
    final List<CoordinatorRecord> log = new ArrayList<>();
    GroupCoordinatorConfig config;
    GroupCoordinatorShard shard;
    MetadataImage image = MetadataImage.EMPTY;
    long now;

    public static void main(String[] args) throws Exception {
        Security.insertProviderAt(new MemberIds(), 1);
        var in = new BufferedReader(new InputStreamReader(System.in));
        GroupOracle oracle = null;
        for (String line; (line = in.readLine()) != null; ) {
            if (line.startsWith("new ")) oracle = new GroupOracle();
            for (String command : line.split(";")) oracle.run(command.split(" "));
            System.out.println(String.join(" ", responses));
            responses.clear();
        }
    }

    void run(String[] word) throws Exception {
        List<String> args = List.of(word).subList(1, word.length);
        switch (word[0]) {
            case "new" -> {
                now = Long.parseLong(word[1]);
                var settings = new HashMap<String, String>();
                for (String s : args.subList(1, args.size())) settings.put(s.split("=")[0], s.split("=")[1]);
                config = GroupCoordinatorConfig.fromProps(settings);
                load();
            }
            case "id" -> nextId = HEX.parseHex(word[1]);
            case "pass" -> pass(now + Long.parseLong(word[1]));
            case "reload" -> load();
            case "expire" -> write(shard.cleanupGroupMetadata());
            case "topic" -> setTopic(word[1], Uuid.fromString(word[2]), Integer.parseInt(word[3]));
            case "forget-newcomers" -> {
                if (group() instanceof ClassicGroup group) group.setNewMemberAdded(false);
            }
            case "order" -> order(word[1], args.subList(1, args.size()));
            case "request" -> request(word[1], ApiKeys.forId(Integer.parseInt(word[2])), Short.parseShort(word[3]), HEX.parseHex(word[4]));
            default -> throw new IllegalArgumentException(word[0]);
        }
    }

    void load() throws Exception {
        timeouts.clear();
        var configs = new GroupConfigManager(config, org.apache.kafka.coordinator.group.modern.share.ShareGroupConfig.fromProps(Map.of()));
        var builder = new GroupCoordinatorShard.Builder(config, configs);
        builder.withAuthorizerPlugin(Optional.empty());
        shard = builder.withTime(this).withTimer(this).withExecutor(new NoTasks()).withCoordinatorMetrics(METRICS)
            .withSnapshotRegistry(new SnapshotRegistry(new LogContext())).withTopicPartition(new TopicPartition("offsets", 0)).build();
        for (int i = 0; i < log.size(); i++) shard.replay(i, -1L, (short) -1, log.get(i));
        shard.onLoaded(new KRaftCoordinatorMetadataImage(image));
    }

    /** Appends, replays and commits a result's records, as CoordinatorRuntime does. */
    <T> T write(CoordinatorResult<T, CoordinatorRecord> result) {
        for (CoordinatorRecord record : result.records()) {
            if (result.replayRecords()) shard.replay(log.size(), -1L, (short) -1, record);
            log.add(record);
        }
        if (result.appendFuture() != null) result.appendFuture().complete(null);
        return result.response();
    }

    void request(String number, ApiKeys key, short version, byte[] bytes) {
        var header = new RequestHeader(key, version, "c", 0);
        var context = new RequestContext(header, "", InetAddress.getLoopbackAddress(), null, null, null, null, false);
        ApiMessage request = key.messageType.newRequest();
        request.read(new ByteBufferAccessor(ByteBuffer.wrap(bytes)), version);
        CompletableFuture<? extends ApiMessage> response;
        try {
            response = serve(context, request);
        } catch (RuntimeException e) {
            responses.add(number + ":!" + Errors.forException(e).code());
            return;
        }
        response.thenAccept(r -> {
            byte[] encoded = MessageUtil.toByteBufferAccessor(r, version).buffer().array();
            responses.add(number + ":" + HEX.formatHex(encoded));
        });
    }

    CompletableFuture<? extends ApiMessage> serve(RequestContext context, ApiMessage request) {
        if (request instanceof JoinGroupRequestData r) {
            var response = new CompletableFuture<JoinGroupResponseData>();
            write(shard.classicGroupJoin(context, r, response, false));
            return response;
        }
        if (request instanceof SyncGroupRequestData r) {
            var response = new CompletableFuture<SyncGroupResponseData>();
            write(shard.classicGroupSync(context, r, response));
            return response;
        }
        return CompletableFuture.completedFuture(switch (context.header.apiKey()) {
            case HEARTBEAT -> write(shard.classicGroupHeartbeat(context, (HeartbeatRequestData) request));
            case LEAVE_GROUP -> write(shard.classicGroupLeave(context, (LeaveGroupRequestData) request));
            case CONSUMER_GROUP_HEARTBEAT -> write(shard.consumerGroupHeartbeat(context, (ConsumerGroupHeartbeatRequestData) request));
            case OFFSET_COMMIT -> {
                var r = (OffsetCommitRequestData) request;
                r.topics().forEach(t -> t.setTopicId(image.topics().getTopic(t.name()).id())); // as KafkaApis does
                yield write(shard.commitOffset(context, r));
            }
            case TXN_OFFSET_COMMIT -> { // only the verdict is compared, so the records are dropped
                var r = (TxnOffsetCommitRequestData) request;
                r.topics().forEach(t -> t.setTopicId(image.topics().getTopic(t.name()).id()));
                yield shard.commitTransactionalOffset(context, r).response();
            }
            case OFFSET_FETCH -> new OffsetFetchResponseData()
                .setGroups(List.of(shard.fetchOffsets(((OffsetFetchRequestData) request).groups().get(0), LATEST)));
            case OFFSET_DELETE -> write(shard.deleteOffsets(context, (OffsetDeleteRequestData) request));
            case DELETE_GROUPS -> new DeleteGroupsResponseData().setResults(write(shard.deleteGroups(context, List.of(GROUP))));
            case DESCRIBE_GROUPS -> new DescribeGroupsResponseData().setGroups(shard.describeGroups(context, List.of(GROUP), LATEST));
            case CONSUMER_GROUP_DESCRIBE -> new ConsumerGroupDescribeResponseData()
                .setGroups(shard.consumerGroupDescribe(List.of(GROUP), LATEST));
            default -> throw new IllegalArgumentException(request.toString());
        });
    }

    /** Creates or grows a topic. With no partitions, it deletes it. */
    void setTopic(String name, Uuid id, int partitions) {
        MetadataDelta delta = new MetadataDelta.Builder().setImage(image).build();
        TopicImage old = image.topics().getTopic(id);
        if (old == null) delta.replay(new TopicRecord().setName(name).setTopicId(id));
        if (partitions == 0) delta.replay(new RemoveTopicRecord().setTopicId(id));
        for (int p = old == null ? 0 : old.partitions().size(); p < partitions; p++) {
            delta.replay(new PartitionRecord().setTopicId(id).setPartitionId(p));
        }
        image = delta.apply(new MetadataProvenance(image.offset() + 1, 0, now, true));
        shard.onMetadataUpdate(new KRaftCoordinatorMetadataDelta(delta), new KRaftCoordinatorMetadataImage(image));
        if (partitions == 0) write(shard.onTopicsDeleted(List.of(new GroupCoordinatorShard.DeletedTopic(id, name))));
    }

    /**
     * Kafka takes a classic group's next leader from a hash map, so any member may be it. This puts the map in Quire's order.
     * A group that was just downgraded or loaded also gets the leader, unless that is "-".
     */
    @SuppressWarnings("unchecked")
    void order(String leader, List<String> ids) throws Exception {
        if (!(group() instanceof ClassicGroup group)) return;
        var members = (Map<String, Object>) field(ClassicGroup.class, "members").get(group);
        if (!members.keySet().equals(Set.copyOf(ids))) return; // the comparison reports it
        boolean justBuilt = !(members instanceof LinkedHashMap);
        if (justBuilt && !leader.equals("-")) field(ClassicGroup.class, "leaderId").set(group, Optional.of(leader));
        var ordered = new LinkedHashMap<String, Object>();
        ids.forEach(id -> ordered.put(id, members.get(id)));
        field(ClassicGroup.class, "members").set(group, ordered);
    }

    Object group() throws Exception {
        Object manager = field(GroupCoordinatorShard.class, "groupMetadataManager").get(shard);
        return ((Map<?, ?>) field(GroupMetadataManager.class, "groups").get(manager)).get(GROUP);
    }

    static Field field(Class<?> of, String name) throws Exception {
        Field field = of.getDeclaredField(name);
        field.setAccessible(true);
        return field;
    }

    void pass(long end) {
        while (true) {
            var next = Collections.min(timeouts.entrySet(), Comparator.comparingLong(e -> e.getValue().deadline()));
            if (next.getValue().deadline() > end) break;
            Timeout timeout = timeouts.remove(next.getKey());
            now = timeout.deadline();
            write(timeout.operation().generateRecords());
        }
        now = end;
    }

    public long milliseconds() { return now; }
    public long nanoseconds() { return now * 1_000_000; }
    public void sleep(long ms) { throw new UnsupportedOperationException(); }

    public void schedule(String key, long delay, TimeUnit unit, boolean retry, TimeoutOperation<CoordinatorRecord> operation) {
        timeouts.put(key, new Timeout(now + unit.toMillis(delay), operation));
    }
    public void schedule(String key, long delay, TimeUnit unit, boolean retry, long backoff, TimeoutOperation<CoordinatorRecord> op) {
        schedule(key, delay, unit, retry, op);
    }
    public void scheduleIfAbsent(String key, long delay, TimeUnit unit, boolean retry, TimeoutOperation<CoordinatorRecord> operation) {
        if (!isScheduled(key)) schedule(key, delay, unit, retry, operation);
    }
    public void cancel(String key) { timeouts.remove(key); }
    public boolean isScheduled(String key) { return timeouts.containsKey(key); }

    /** No sequence gives Kafka work for its background threads. */
    static class NoTasks implements CoordinatorExecutor<CoordinatorRecord> {
        public <R> boolean schedule(String key, TaskRunnable<R> task, TaskOperation<CoordinatorRecord, R> operation) {
            throw new UnsupportedOperationException(key);
        }
        public boolean isScheduled(String key) { return false; }
        public void cancel(String key) {}
    }

    /** Makes UUID.randomUUID return nextId, so that member ids are Quire's and a seed replays. */
    static class MemberIds extends Provider {
        MemberIds() {
            super("MemberIds", "1", "");
            putService(new Service(this, "SecureRandom", "MemberIds", "", null, null) {
                public Object newInstance(Object parameter) {
                    return new SecureRandomSpi() {
                        protected void engineNextBytes(byte[] bytes) { System.arraycopy(nextId, 0, bytes, 0, Math.min(16, bytes.length)); }
                        protected void engineSetSeed(byte[] seed) {}
                        protected byte[] engineGenerateSeed(int size) { return new byte[size]; }
                    };
                }
            });
        }
    }
}
