package quire;

import java.io.File;
import java.io.IOException;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import kafka.cluster.Partition;
import kafka.log.LogManager;
import kafka.server.ReplicaManager;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.DescribeProducersRequestData;
import org.apache.kafka.common.message.ListOffsetsRequestData;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.DescribeProducersRequest;
import org.apache.kafka.common.requests.DescribeProducersResponse;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.FetchResponse;
import org.apache.kafka.common.requests.ListOffsetsRequest;
import org.apache.kafka.common.requests.ListOffsetsResponse;
import org.apache.kafka.storage.internals.log.ProducerStateEntry;
import org.apache.kafka.storage.internals.log.ProducerStateManager;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/** Stand-ins for a broker's partitions and logs. Offsets and producers come over the wire, and the rest from files. */
final class Replicas {
    private final Node node;

    Replicas(Node node) {
        this.node = node;
    }

    LogManager logManager() {
        return new StandIn<>(LogManager.class)
            .on("liveLogDirs", args -> CollectionConverters.asScala(logDirs()).toList())
            .on("getLog", args -> {
                if ((boolean) args[1]) {
                    throw StandIn.missing("future logs");
                }
                return log((TopicPartition) args[0]);
            })
            .make();
    }

    ReplicaManager replicaManager() {
        return new StandIn<>(ReplicaManager.class)
            .on("metadataCache", args -> node.part("metadataCache"))
            .on("logManager", args -> node.part("logManager"))
            .on("getLog", args -> log((TopicPartition) args[0]))
            .on("localLog", args -> log((TopicPartition) args[0]))
            .on("localLogOrException", args -> log((TopicPartition) args[0]).get())
            .on("onlinePartition", args -> partition((TopicPartition) args[0]))
            .make();
    }

    private Option<Partition> partition(TopicPartition name) {
        int id = node.config.nodeId();
        var topic = node.metadata.image().topics().getTopic(name.topic());
        var state = topic == null ? null : topic.partitions().get(name.partition());
        if (state == null || Arrays.stream(state.replicas).noneMatch(replica -> replica == id)) {
            return Option.empty();
        }
        boolean leads = state.leader == id && node.brokerRuns();
        return Option.apply(new StandIn<>(Partition.class)
            .on("isLeader", args -> leads)
            .on("leaderIdIfLocal", args -> leads ? Option.apply(id) : Option.empty())
            .on("leaderLogIfLocal", args -> leads ? log(name) : Option.empty())
            .on("leaderReplicaIdOpt", args -> Option.apply(state.leader))
            .on("getLeaderEpoch", args -> state.leaderEpoch)
            .make());
    }

    private Option<UnifiedLog> log(TopicPartition name) {
        File dir = logDirs().stream().map(parent -> new File(parent, name.toString())).filter(File::exists).findFirst().orElse(null);
        if (dir == null) {
            return Option.empty();
        }
        var producerState = new StandIn<>(ProducerStateManager.class).on("activeProducers", args -> producers(name));
        return Option.apply(new StandIn<>(UnifiedLog.class)
            .on("dir", args -> dir)
            .on("parentDir", args -> dir.getParent())
            .on("size", args -> MetadataLog.segments(dir).stream().mapToLong(File::length).sum())
            .on("logEndOffset", args -> offset(name, ListOffsetsRequest.LATEST_TIMESTAMP))
            .on("logStartOffset", args -> offset(name, ListOffsetsRequest.EARLIEST_TIMESTAMP))
            .on("producerStateManager", args -> producerState.make())
            .on("highWatermark", args -> highWatermark(name))
            .make());
    }

    private Map<Long, ProducerStateEntry> producers(TopicPartition name) throws IOException {
        var request = new DescribeProducersRequest.Builder(new DescribeProducersRequestData());
        request.addTopic(name.topic()).partitionIndexes().add(name.partition());
        var response = (DescribeProducersResponse) ask(request);
        Map<Long, ProducerStateEntry> producers = new HashMap<>();
        for (var producer : response.data().topics().get(0).partitions().get(0).activeProducers()) {
            producers.put(producer.producerId(), new StandIn<>(ProducerStateEntry.class)
                .on("producerId", args -> producer.producerId())
                .on("producerEpoch", args -> (short) producer.producerEpoch())
                .on("toString", args -> producer.toString())
                .make());
        }
        return producers;
    }

    private long highWatermark(TopicPartition name) throws IOException {
        short version = 12; // The last one with topic names.
        long end = offset(name, ListOffsetsRequest.LATEST_TIMESTAMP);
        var partitions = Map.of(name, new FetchRequest.PartitionData(Uuid.ZERO_UUID, end, -1, 1, Optional.empty()));
        var request = new FetchRequest.Builder(version, version, FetchRequest.DEBUGGING_CONSUMER_ID, -1, 0, 0, partitions);
        return ((FetchResponse) ask(request)).data().responses().get(0).partitions().get(0).highWatermark();
    }

    /** Returns -1 while the broker does not serve the partition, because tests poll this for the offset that they expect. */
    private long offset(TopicPartition name, long timestamp) {
        var partition = new ListOffsetsRequestData.ListOffsetsPartition().setPartitionIndex(name.partition()).setTimestamp(timestamp);
        var topic = new ListOffsetsRequestData.ListOffsetsTopic().setName(name.topic()).setPartitions(List.of(partition));
        var request = ListOffsetsRequest.Builder.forReplica((short) 7, ListOffsetsRequest.DEBUGGING_REPLICA_ID);
        request.setTargetTimes(List.of(topic));
        try {
            return ((ListOffsetsResponse) ask(request)).topics().get(0).partitions().get(0).offset();
        } catch (IOException e) {
            Results.note("no-offset:" + e.getMessage());
            return -1;
        }
    }

    private AbstractResponse ask(AbstractRequest.Builder<?> request) throws IOException {
        return Wire.ask(node.port(node.config.interBrokerListenerName().value()), request.build());
    }

    private List<File> logDirs() {
        return node.config.logDirs().stream().map(dir -> new File(dir).getAbsoluteFile()).toList();
    }
}
