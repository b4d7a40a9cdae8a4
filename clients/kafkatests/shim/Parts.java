package quire;

import static java.util.concurrent.CompletableFuture.completedFuture;

import java.io.IOException;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.stream.Collectors;
import kafka.network.SocketServer;
import kafka.raft.KafkaRaftManager;
import kafka.server.KafkaApis;
import kafka.server.QuotaFactory;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.metrics.Quota;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.image.loader.MetadataLoader;
import org.apache.kafka.raft.KafkaRaftClient;
import org.apache.kafka.raft.LogOffsetMetadata;
import org.apache.kafka.raft.RaftLog;
import org.apache.kafka.server.BrokerLifecycleManager;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.server.quota.ClientQuotaManager;
import org.apache.kafka.server.quota.ControllerMutationQuotaManager;
import org.apache.kafka.test.TestUtils;
import scala.Option;

/** The parts of a Kafka server that the tests' helpers look at, answered from Quire's files or over the wire. */
@SuppressWarnings("unchecked")
final class Parts {
    private final Node node;
    private final Map<String, Object> made = new ConcurrentHashMap<>();

    Parts(Node node) {
        this.node = node;
    }

    /** Returns the part that has this field name in BrokerServer, ControllerServer or SharedServer. */
    Object get(String name) {
        if (name.equals("loader") && !Node.RUNNING.contains(node)) {
            return null;
        }
        image(); // Brings the caches up to date.
        return switch (name) {
            case "metadataCache" -> node.metadata.cache;
            case "tokenCache" -> node.metadata.tokens;
            case "credentialProvider" -> node.metadata.credentials;
            default -> made.computeIfAbsent(name, this::make);
        };
    }

    private Object make(String name) {
        return switch (name) {
            case "socketServer" -> socketServer();
            case "loader" -> new StandIn<>(MetadataLoader.class).on("lastAppliedOffset", args -> image().offset()).make();
            case "raftManager" -> raftManager();
            case "controller" -> controller();
            case "lifecycleManager" -> lifecycleManager();
            case "dataPlaneRequestProcessor" -> requestProcessor();
            case "groupCoordinator" -> groupCoordinator();
            case "quotaManagers" -> quotaManagers();
            case "logManager" -> new Replicas(node).logManager();
            case "replicaManager" -> new Replicas(node).replicaManager();
            case "authorizerPlugin" -> authorizerPlugin();
            default -> throw StandIn.missing(name);
        };
    }

    private SocketServer socketServer() {
        return new StandIn<>(SocketServer.class)
            .on("config", args -> node.config)
            .on("boundPort", args -> node.port(((ListenerName) args[0]).value()))
            .make();
    }

    private KafkaRaftManager<?> raftManager() {
        var log = new StandIn<>(RaftLog.class).on("endOffset", args -> new LogOffsetMetadata(image().offset() + 1));
        var client = new StandIn<>(KafkaRaftClient.class).on("leaderAndEpoch", args -> node.metadata.leader);
        return new StandIn<>(KafkaRaftManager.class)
            .on("raftLog", args -> log.make())
            .on("client", args -> client.make())
            .make();
    }

    private Controller controller() {
        return new StandIn<>(Controller.class)
            .on("isActive", args -> Node.RUNNING.contains(node) && node.metadata.leader.isLeader(id()))
            .on("curClaimEpoch", args -> node.metadata.leader.isLeader(id()) ? node.metadata.leader.epoch() : -1)
            .on("waitForReadyBrokers", args -> awaitBrokers((int) args[0]))
            .on("findAllTopicIds", args -> completedFuture(new HashMap<>(image().topics().topicNameToIdView())))
            .on("findTopicIds", args -> completedFuture(topicIds((Collection<String>) args[1])))
            .make();
    }

    private Future<Void> awaitBrokers(int count) throws InterruptedException {
        TestUtils.waitForCondition(
            () -> image().cluster().brokers().values().stream().filter(broker -> !broker.fenced()).count() >= count,
            Node.TIMEOUT_MS, "Too few brokers are unfenced");
        return completedFuture(null);
    }

    private Map<String, ResultOrError<Uuid>> topicIds(Collection<String> names) {
        Map<String, Uuid> ids = image().topics().topicNameToIdView();
        return names.stream().collect(Collectors.toMap(name -> name, name -> new ResultOrError<>(ids.get(name))));
    }

    private BrokerLifecycleManager lifecycleManager() {
        return new StandIn<>(BrokerLifecycleManager.class)
            .on("initialUnfenceFuture", args -> completedFuture(null))
            .on("brokerEpoch", args -> image().cluster().broker(id()).epoch())
            .make();
    }

    private KafkaApis requestProcessor() {
        return new StandIn<>(KafkaApis.class)
            .on("brokerId", args -> id())
            .on("clusterId", args -> node.shared.clusterId())
            .on("metadataCache", args -> get("metadataCache"))
            .on("authorizerPlugin", args -> get("authorizerPlugin"))
            .on("isConsumerGroupProtocolEnabled", args -> hasConsumerProtocol())
            .make();
    }

    private boolean hasConsumerProtocol() {
        boolean configured = node.config.getList("group.coordinator.rebalance.protocols").contains("consumer");
        return configured && image().features().finalizedVersions().getOrDefault("group.version", (short) 0) > 0;
    }

    private GroupCoordinator groupCoordinator() {
        Map<String, String> configs = Map.of(
            "cleanup.policy", "compact",
            "compression.type", "producer",
            "segment.bytes", node.config.getInt("offsets.topic.segment.bytes").toString());
        return new StandIn<>(GroupCoordinator.class).on("groupMetadataTopicConfigs", args -> Utils.mkProperties(configs)).make();
    }

    private QuotaFactory.QuotaManagers quotaManagers() {
        var clients = new StandIn<>(ClientQuotaManager.class).make();
        var mutations = new StandIn<>(ControllerMutationQuotaManager.class).on("quota", args -> mutationQuota((String) args[0])).make();
        return new QuotaFactory.QuotaManagers(clients, clients, null, mutations, null, null, null, Optional.empty());
    }

    private Quota mutationQuota(String user) {
        double unlimited = Long.MAX_VALUE;
        var entity = image().clientQuotas().entities().get(new ClientQuotaEntity(Map.of("user", user)));
        return Quota.upperBound(entity == null ? unlimited : entity.quotas().getOrDefault("controller_mutation_rate", unlimited));
    }

    private Option<Plugin<Authorizer>> authorizerPlugin() {
        if (node.config.getString("authorizer.class.name").isEmpty()) {
            return Option.empty();
        }
        Authorizer authorizer = new StandIn<>(Authorizer.class)
            .on("acls", args -> acls((AclBindingFilter) args[0]))
            .on("createAcls", args -> createAcls((List<AclBinding>) args[1]))
            .on("deleteAcls", args -> deleteAcls((List<AclBindingFilter>) args[1]))
            .make();
        return Option.apply(Plugin.wrapInstance(authorizer, null, "authorizer.class.name"));
    }

    private List<AclBinding> acls(AclBindingFilter filter) {
        return image().acls().acls().values().stream().map(acl -> acl.toBinding()).filter(filter::matches).toList();
    }

    private List<Future<AclCreateResult>> createAcls(List<AclBinding> acls) throws IOException {
        var data = new CreateAclsRequestData().setCreations(acls.stream().map(CreateAclsRequest::aclCreation).toList());
        Wire.ask(node.controllerPort(), new CreateAclsRequest.Builder(data).build());
        return List.of(completedFuture(AclCreateResult.SUCCESS));
    }

    private List<Future<AclDeleteResult>> deleteAcls(List<AclBindingFilter> filters) throws IOException {
        var data = new DeleteAclsRequestData().setFilters(filters.stream().map(DeleteAclsRequest::deleteAclsFilter).toList());
        Wire.ask(node.controllerPort(), new DeleteAclsRequest.Builder(data).build());
        return List.of(completedFuture(new AclDeleteResult(List.of())));
    }

    private MetadataImage image() {
        return node.metadata.image();
    }

    private int id() {
        return node.config.nodeId();
    }
}
