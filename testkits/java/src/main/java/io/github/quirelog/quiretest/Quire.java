package io.github.quirelog.quiretest;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** A running cluster, from {@link Options#start} or {@link QuireExtension}. Node ids count from 1. It ends with this JVM at the latest. */
public final class Quire implements AutoCloseable {
    private static final Duration WAIT_TIMEOUT = Duration.ofSeconds(30);

    private final BrokerProcess process;
    private final Control control;
    private volatile boolean hasFaults;

    Quire(BrokerProcess process) {
        this.process = process;
        this.control = new Control(process);
    }

    /** Returns the defaults: one broker on a free port, with its data in memory. */
    public static Options options() {
        return new Options();
    }

    /** Returns the brokers' addresses, joined by commas. */
    public String bootstrapServers() {
        return process.addresses().string("bootstrapServers");
    }

    /** Returns the URL of the web console. */
    public String console() {
        return process.addresses().string("console");
    }

    /** Returns the URLs at which the nodes write and read records over HTTP, joined by commas. */
    public String httpUrls() {
        return process.addresses().string("http");
    }

    /** Returns the value of schema.registry.url: the URLs of all nodes, joined by commas. A node keeps its URL across restarts. */
    public String schemaRegistryUrl() {
        return process.addresses().string("schemaRegistry");
    }

    /** Returns the id of the process that runs all nodes. */
    public long pid() {
        return process.addresses().number("pid");
    }

    /** Returns the last lines of the broker's log. */
    public String log() {
        return process.log();
    }

    /** Returns the brokers' addresses for containers, or null without {@link Options#containerHost}. */
    public String containerBootstrapServers() {
        return process.addresses().string("containerBootstrapServers");
    }

    /** Returns the PEM certificate that clients must trust, or null without {@link Options#tls}. */
    public String caCertificate() {
        return process.addresses().string("caCertificate");
    }

    /** Returns a new map with what a client needs: the addresses, TLS, and the login of the first user, if there is one. */
    public Map<String, Object> clientProperties() {
        return clientProperties(null, false);
    }

    /** Returns a new map with what a client needs to log in as a user. */
    public Map<String, Object> clientProperties(String user) {
        return clientProperties(user, false);
    }

    /** Returns {@link #clientProperties()} for a client in a container. */
    public Map<String, Object> containerClientProperties() {
        return clientProperties(null, true);
    }

    /** Returns {@link #clientProperties(String)} for a client in a container. */
    public Map<String, Object> containerClientProperties(String user) {
        return clientProperties(user, true);
    }

    /** Returns a new map with what Confluent's serializers need: schema.registry.url, TLS, and the login of the first user, if any. */
    public Map<String, Object> schemaRegistryProperties() {
        return schemaRegistryProperties(null, false);
    }

    /** Returns a new map with what Confluent's serializers need to log in as a user. */
    public Map<String, Object> schemaRegistryProperties(String user) {
        return schemaRegistryProperties(user, false);
    }

    /** Returns {@link #schemaRegistryProperties()} for a serializer in a container. */
    public Map<String, Object> containerSchemaRegistryProperties() {
        return schemaRegistryProperties(null, true);
    }

    /** Returns {@link #schemaRegistryProperties(String)} for a serializer in a container. */
    public Map<String, Object> containerSchemaRegistryProperties(String user) {
        return schemaRegistryProperties(user, true);
    }

    /** Creates a topic that does not exist. */
    public void createTopic(String name, int partitions) {
        createTopic(name, partitions, Map.of());
    }

    /** Creates a topic with configs, such as {@code Map.of("retention.ms", "7d")}. */
    public void createTopic(String name, int partitions, Map<String, ?> configs) {
        createTopic(name, partitions, 0, configs);
    }

    /** Creates a topic with a replication factor, where 0 stands for the default. */
    public void createTopic(String name, int partitions, int replicationFactor, Map<String, ?> configs) {
        Map<String, String> texts = new HashMap<>();
        configs.forEach((key, value) -> texts.put(key, Options.text(key, value)));
        control.post("/create-topic",
            Map.of("topic", name, "partitions", partitions, "replicationFactor", replicationFactor, "configs", texts));
    }

    /** Returns the node that leads a partition. After a kill, it waits for the next leader. */
    public int leader(String topic, int partition) {
        return node("/leader", Map.of("topic", topic, "partition", partition));
    }

    /** Returns a topic's committed records, by partition and offset. */
    public List<StoredRecord> records(String topic) {
        return records(topic, 0);
    }

    /** Waits up to 30 seconds until a topic has at least this many committed records, and returns all. */
    public List<StoredRecord> records(String topic, int count) {
        return records(topic, count, WAIT_TIMEOUT);
    }

    /** Waits until a topic has at least this many committed records, and returns all. */
    public List<StoredRecord> records(String topic, int count, Duration timeout) {
        return control.post("/records", Map.of("topic", topic, "count", count, "timeoutMs", timeout.toMillis()))
            .list("records", Json.class).stream().map(StoredRecord::new).collect(Collectors.toList());
    }

    /** Waits up to 30 seconds until a group has this many members, and its rebalance is over. */
    public void waitForGroup(String group, int members) {
        waitForGroup(group, members, WAIT_TIMEOUT);
    }

    /** Waits until a group has this many members, and its rebalance is over. */
    public void waitForGroup(String group, int members, Duration timeout) {
        control.post("/wait-for-group", Map.of("group", group, "members", members, "timeoutMs", timeout.toMillis()));
    }

    /** Holds requests back. */
    public Fault delay(Duration duration, Selection selection) {
        return inject(selection.with("delayMs", duration.toMillis()));
    }

    /** Answers requests with one of Kafka's errors, such as NOT_ENOUGH_REPLICAS. */
    public Fault fail(String error, Selection selection) {
        return inject(selection.with("error", error));
    }

    /** Closes the connection instead of handling a request. */
    public Fault disconnect(Selection selection) {
        return inject(selection.with("disconnect", true));
    }

    /** Handles a request, and closes the connection instead of answering. {@link Selection#times} defaults to 1. */
    public Fault loseResponse(Selection selection) {
        return disconnect(selection.afterHandling().with("times", selection.fields().getOrDefault("times", 1)));
    }

    /** Removes all faults. */
    public void clearFaults() {
        control.call("DELETE", "/faults", Map.of());
    }

    /**
     * Removes all faults and restarts stopped nodes. {@link QuireExtension} does that after each test.
     * Prints a warning for each fault that was never hit, and returns their texts.
     */
    public List<String> reset() {
        return resetTo(Map.of());
    }

    /**
     * Also empties the topics of {@link Options}, whose offsets go on, and deletes the other topics and the groups without members.
     * Schemas stay, because serializers cache their ids. To start again from id 1, delete the topic _schemas.
     */
    public List<String> resetWithData() {
        return resetTo(Map.of("data", true));
    }

    /** Stops nodes, by default all, as SIGTERM would. */
    public void stop(int... nodes) {
        control.post("/stop", Map.of("nodes", nodes));
    }

    /** Stops nodes, by default all, as kill -9 would. */
    public void kill(int... nodes) {
        control.post("/kill", Map.of("nodes", nodes));
    }

    /** Starts nodes, by default all, again with their addresses and data, and waits until they serve. */
    public void restart(int... nodes) {
        control.post("/restart", Map.of("nodes", nodes));
    }

    /** Moves a partition's leader to the next node that runs, and returns that. */
    public int moveLeader(String topic, int partition) {
        return moveLeader(topic, partition, 0);
    }

    /** Moves a partition's leader to a node, and returns that. */
    public int moveLeader(String topic, int partition, int node) {
        return node("/move-leader", Map.of("topic", topic, "partition", partition, "node", node));
    }

    /** Moves a group's coordinator to the next node that runs, and returns that. */
    public int moveCoordinator(String group) {
        return moveCoordinator(group, 0);
    }

    /** Moves a group's coordinator to a node, and returns that. */
    public int moveCoordinator(String group, int node) {
        return node("/move-coordinator", Map.of("group", group, "node", node));
    }

    /** Moves the coordinator of a transactional id to the next node that runs, and returns that. */
    public int moveTransactionCoordinator(String transactionalId) {
        return moveTransactionCoordinator(transactionalId, 0);
    }

    /** Moves the coordinator of a transactional id to a node, and returns that. */
    public int moveTransactionCoordinator(String transactionalId, int node) {
        return node("/move-coordinator", Map.of("transactionalId", transactionalId, "node", node));
    }

    /** Makes a group's consumers revoke their partitions, as if another one joined and left. Returns at once. */
    public void rebalance(String group) {
        control.post("/rebalance", Map.of("group", group));
    }

    /** Removes a member as the end of its session would, so that it loses its partitions without a commit. Returns its id. */
    public String expireMember(String group) {
        return expireMember(group, "");
    }

    /** Expires a member with this client id. */
    public String expireMember(String group, String clientId) {
        return control.post("/expire-member", Map.of("group", group, "clientId", clientId)).string("removedMember");
    }

    /** Ends the cluster and deletes its data. Warns of faults that were never hit. Throws if it died and nothing has reported that. */
    @Override
    public void close() {
        try {
            if (hasFaults && process.isRunning()) {
                warn(control.post("/warnings", Map.of()));
            }
        } finally {
            process.close();
        }
    }

    BrokerProcess process() {
        return process;
    }

    /** Names the faults and the stopped nodes of this moment, which {@link #resetTo} keeps. */
    Map<String, ?> mark() {
        return control.call("GET", "/mark", Map.of()).fields();
    }

    List<String> resetTo(Map<String, ?> mark) {
        return warn(control.post("/reset", mark));
    }

    private static List<String> warn(Json answer) {
        List<String> warnings = answer.list("warnings", String.class);
        warnings.forEach(warning -> System.err.println("quiretest: warning: " + warning));
        return warnings;
    }

    private Map<String, Object> clientProperties(String user, boolean container) {
        return new HashMap<>(client(user, container).object("java").fields());
    }

    private Map<String, Object> schemaRegistryProperties(String user, boolean container) {
        Json registry = client(user, container).object("schemaRegistry");
        if (registry == null) {
            throw new QuireException("the broker has no schema registry: remove the setting schema.registry.listener");
        }
        return new HashMap<>(registry.object("java").fields());
    }

    private Json client(String user, boolean container) {
        if (container && containerBootstrapServers() == null) {
            throw new QuireException("the broker has no listener for containers: start it with containerHost");
        }
        for (Json client : process.addresses().list("clients", Json.class)) {
            if ((user == null || user.equals(client.string("user"))) && client.fields().get("container").equals(container)) {
                return client;
            }
        }
        throw new QuireException("the broker has no user " + user + ": add it with Options.user");
    }

    private Fault inject(Selection selection) {
        Fault fault = new Fault(control, control.post("/faults", selection.fields()).number("id"));
        hasFaults = true;
        return fault;
    }

    private int node(String path, Map<String, ?> body) {
        return (int) control.post(path, body).number("node");
    }
}
