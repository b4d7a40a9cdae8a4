package quire;

import java.io.File;
import java.io.FileInputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.OptionalInt;
import java.util.Set;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.record.internal.ControlRecordType;
import org.apache.kafka.common.record.internal.ControlRecordUtils;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.RecordBatch;
import org.apache.kafka.common.security.scram.internals.ScramMechanism;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.image.MetadataDelta;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.image.MetadataProvenance;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.metadata.MetadataRecordSerde;
import org.apache.kafka.metadata.publisher.ScramPublisher;
import org.apache.kafka.raft.LeaderAndEpoch;
import org.apache.kafka.security.CredentialProvider;
import org.apache.kafka.server.common.KRaftVersion;
import scala.Option;

/** Follows the metadata log that a Quire node writes, with Kafka's own reader. Tests wait on this for a change to reach the node. */
final class MetadataLog {
    final KRaftMetadataCache cache;
    final DelegationTokenCache tokens = new DelegationTokenCache(ScramMechanism.mechanismNames());
    final CredentialProvider credentials = new CredentialProvider(ScramMechanism.mechanismNames(), tokens);
    volatile LeaderAndEpoch leader = LeaderAndEpoch.UNKNOWN;

    private final KafkaConfig config;
    private final Map<File, Long> positions = new HashMap<>();

    MetadataLog(KafkaConfig config) {
        this.config = config;
        cache = new KRaftMetadataCache(config.nodeId(), () -> KRaftVersion.KRAFT_VERSION_0);
        config.dynamicConfig().initialize(Option.empty());
    }

    static List<File> segments(File dir) {
        File[] files = dir.listFiles((parent, name) -> name.endsWith(".log"));
        return files == null ? List.of() : Arrays.stream(files).sorted().toList();
    }

    /** Replays what the node has appended since the last call, and returns the result. */
    synchronized MetadataImage image() {
        List<RecordBatch> batches = new ArrayList<>();
        for (File file : segments(new File(config.metadataLogDir(), "__cluster_metadata-0"))) {
            readNewBatches(file, batches);
        }
        if (!batches.isEmpty()) {
            MetadataDelta delta = new MetadataDelta.Builder().setImage(cache.currentImage()).build();
            batches.forEach(batch -> replay(batch, delta));
            RecordBatch last = batches.get(batches.size() - 1);
            publish(delta, delta.apply(new MetadataProvenance(last.lastOffset(), last.partitionLeaderEpoch(), 0, true)));
        }
        return cache.currentImage();
    }

    private void readNewBatches(File file, List<RecordBatch> batches) {
        long position = positions.getOrDefault(file, 0L);
        if (file.length() <= position) {
            return;
        }
        try (var in = new FileInputStream(file)) {
            in.skipNBytes(position);
            for (RecordBatch batch : MemoryRecords.readableRecords(ByteBuffer.wrap(in.readAllBytes())).batches()) {
                batch.ensureValid();
                batches.add(batch);
                position += batch.sizeInBytes();
            }
        } catch (KafkaException unfinished) {
            // The node is writing this batch. The next call reads it.
        } catch (IOException e) {
            Results.note("unreadable-metadata:" + e);
        }
        positions.put(file, position);
    }

    private void replay(RecordBatch batch, MetadataDelta delta) {
        for (var record : batch) {
            if (!batch.isControlBatch()) {
                var message = MetadataRecordSerde.INSTANCE.read(new ByteBufferAccessor(record.value()), record.valueSize()).message();
                if (!message.getClass().getName().endsWith("TransactionRecord")) {
                    delta.replay(message);
                }
            } else if (ControlRecordType.parse(record.key()) == ControlRecordType.LEADER_CHANGE) {
                int id = ControlRecordUtils.deserializeLeaderChangeMessage(record).leaderId();
                leader = new LeaderAndEpoch(OptionalInt.of(id), batch.partitionLeaderEpoch());
            }
        }
    }

    private void publish(MetadataDelta delta, MetadataImage image) {
        cache.setImage(image);
        new ScramPublisher(config.nodeId(), null, "broker", credentials).onMetadataUpdate(delta, image, null);
        if (delta.delegationTokenDelta() != null) {
            delta.delegationTokenDelta().changes().forEach((id, change) ->
                change.ifPresentOrElse(token -> tokens.addToken(id, token.tokenInformation()), () -> tokens.removeToken(id)));
        }
        var defaults = new ConfigResource(ConfigResource.Type.BROKER, "");
        var own = new ConfigResource(ConfigResource.Type.BROKER, String.valueOf(config.nodeId()));
        Set<ConfigResource> changed = delta.configsDelta() == null ? Set.of() : delta.configsDelta().changes().keySet();
        if (changed.contains(defaults) || changed.contains(own)) {
            config.dynamicConfig().updateDefaultConfig(cache.config(defaults), false);
            config.dynamicConfig().updateBrokerConfig(config.nodeId(), cache.config(own), false);
        }
    }
}
