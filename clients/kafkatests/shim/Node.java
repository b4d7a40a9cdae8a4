package quire;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collection;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Predicate;
import kafka.server.ControllerServer;
import kafka.server.KafkaConfig;
import kafka.server.SharedServer;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.bootstrap.BootstrapDirectory;
import scala.jdk.javaapi.CollectionConverters;

/** One `quire serve` process, with the settings and the formatted directories that the test made for a Kafka node. */
public final class Node {
    static final Set<Node> RUNNING = ConcurrentHashMap.newKeySet();
    static final int TIMEOUT_MS = 60_000;
    private static final AtomicInteger STARTS = new AtomicInteger();

    final SharedServer shared;
    final KafkaConfig config;
    /** The port of each listener, by its name in upper case. */
    final Map<String, Integer> ports = new ConcurrentHashMap<>();
    volatile MetadataLog metadata;

    private final Parts parts = new Parts(this);
    private List<LoginRelay> relays = List.of();
    private ControllerServer controller;
    private volatile Process process;
    private volatile boolean brokerStarted;
    private volatile boolean closing;
    private volatile Path log;

    /** Makes the node behind the broker and the controller that use this SharedServer. */
    public Node(SharedServer shared) {
        this.shared = shared;
        config = shared.brokerConfig();
    }

    /** When a cluster closes, a combined node stops with its controller, so that the other brokers can still shut down in order. */
    public static void closing(Collection<ControllerServer> controllers) {
        for (Node node : RUNNING) {
            node.closing |= controllers.contains(node.controller);
        }
    }

    /** Gives the node the controller role. */
    public void setController(ControllerServer controller) {
        this.controller = controller;
    }

    /** Returns the stand-in for a field of Kafka's server, or null before the first start. */
    public Object part(String name) {
        return metadata == null ? null : parts.get(name);
    }

    /** Reports whether the broker has started and its process is alive. */
    public boolean brokerRuns() {
        return brokerStarted && process.isAlive();
    }

    /** Returns {@link #brokerRuns} as Kafka's state, which stays SHUTTING_DOWN after a shutdown. */
    public BrokerState brokerState() {
        if (process != null && !process.isAlive()) {
            return BrokerState.SHUTTING_DOWN;
        }
        return brokerRuns() ? BrokerState.RUNNING : BrokerState.NOT_RUNNING;
    }

    /** Starts the process unless it runs, and waits for the controller's listeners. */
    public void startController() throws Exception {
        start();
        awaitListeners(this::isControllerListener);
    }

    /** Starts the process unless it runs, and waits for the broker's listeners. */
    public void startBroker() throws Exception {
        start();
        awaitListeners(name -> !isControllerListener(name));
        brokerStarted = true;
    }

    /** Stops the process, and so also the controller of a combined node. */
    public void stopBroker() throws IOException, InterruptedException {
        if (closing) {
            return;
        }
        if (controller != null && brokerStarted) {
            Results.note("the-controller-stopped-with-its-broker");
        }
        stop();
    }

    /** Stops the process with SIGTERM, and kills it after the timeout. */
    public synchronized void stop() throws IOException, InterruptedException {
        brokerStarted = false;
        if (!RUNNING.remove(this)) {
            return;
        }
        boolean interrupted = Thread.interrupted(); // JUnit interrupts a test that has timed out.
        process.destroy();
        if (!process.waitFor(TIMEOUT_MS, TimeUnit.MILLISECONDS)) {
            Results.note("shutdown-hung");
            process.destroyForcibly().waitFor();
        }
        if (process.exitValue() != 0) {
            Results.note("exit:" + process.exitValue());
        }
        for (LoginRelay relay : relays) {
            relay.close();
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    int port(String listener) {
        return ports.get(listener.toUpperCase(Locale.ROOT));
    }

    int controllerPort() {
        return port(config.controllerListenerNames().get(0));
    }

    boolean isControllerListener(String name) {
        return config.controllerListenerNames().stream().anyMatch(name::equalsIgnoreCase);
    }

    private synchronized void start() throws Exception {
        if (RUNNING.contains(this)) {
            return;
        }
        if (controller != null) {
            finishFormatting();
        }
        String name = STARTS.incrementAndGet() + "-node" + config.nodeId();
        Path file = Results.DIR.resolve(name + ".properties");
        log = Results.DIR.resolve(name + ".log");
        var command = new ProcessBuilder(System.getProperty("quire.binary"), "serve", file.toString());
        command.redirectErrorStream(true).redirectOutput(log.toFile());
        command.environment().put("KAFKA_OPTS", Settings.javaOptions());
        synchronized (Node.class) { // A child that is being forked would hold a port that another node has just freed.
            choosePorts();
            Properties settings = Settings.of(this);
            relays = LoginRelay.replacePrincipalBuilder(this, settings);
            store(settings, file);
            process = command.start();
        }
        metadata = new MetadataLog(config);
        RUNNING.add(this);
        Results.started(name);
    }

    /** The test kit gives the feature levels and a joining voter's directory id to the controller object, and not to the formatter. */
    private void finishFormatting() throws Exception {
        String dir = config.metadataLogDir();
        new BootstrapDirectory(dir).writeBinaryFile(controller.bootstrapMetadata());
        if (config.getBoolean("controller.quorum.auto.join.enable")) {
            store(shared.metaPropsEnsemble().logDirProps().get(dir).toProperties(), Path.of(dir, "meta.properties"));
        }
    }

    /** Takes the sockets that the harness has for the node, and closes them so that the process can bind their ports. */
    private void choosePorts() throws IOException {
        for (var listener : CollectionConverters.asJava(config.listeners())) {
            var address = new InetSocketAddress("localhost", listener.port());
            try (var channel = shared.socketFactory().openServerSocket(listener.listener(), address, 1, -1)) {
                ports.put(listener.listener(), Ports.reserve(channel.socket().getLocalPort()));
            }
        }
        if (controller != null) {
            controller.socketServerFirstBoundPortFuture().complete(controllerPort());
        }
    }

    private void awaitListeners(Predicate<String> wanted) throws IOException, InterruptedException {
        long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(TIMEOUT_MS);
        while (true) {
            boolean alive = process.isAlive();
            List<String> lines = new String(Files.readAllBytes(log), StandardCharsets.UTF_8).lines().toList();
            if (ports.keySet().stream().filter(wanted).allMatch(listener -> serves(lines, listener))) {
                return;
            }
            if (!alive || System.nanoTime() - deadline > 0) {
                Results.note("no-start");
                stop();
                throw new IllegalStateException("Quire did not start: " + lines.subList(Math.max(0, lines.size() - 2), lines.size()));
            }
            Thread.sleep(20);
        }
    }

    private static boolean serves(List<String> lines, String listener) {
        return lines.stream().anyMatch(line -> line.contains("serving") && line.contains("listener=" + listener + " "));
    }

    private static void store(Properties properties, Path file) throws IOException {
        try (var out = Files.newOutputStream(file)) {
            properties.store(out, null);
        }
    }
}
