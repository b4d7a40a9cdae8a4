package quire;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.common.config.types.Password;

/** Turns the config that a test made for a Kafka node into the settings of a process. {@link LoginRelay} makes the only other changes. */
final class Settings {
    private Settings() {
    }

    static Properties of(Node node) throws Exception {
        Properties settings = new Properties();
        node.config.props().forEach((key, value) -> {
            if (value != null) {
                settings.put(key.toString(), text(value));
            }
        });
        setAddresses(node, settings);
        setStorage(node, settings);
        // The tests and LoginRelay log in with Kafka's unsigned tokens.
        settings.put("sasl.oauthbearer.allow.unsigned.tokens", "true");
        setKafkasDefaults(settings);
        for (String setting : System.getProperty("quire.settings", "").lines().toList()) {
            String[] keyAndValue = setting.split("=", 2);
            settings.putIfAbsent(keyAndValue[0], keyAndValue[1]);
        }
        return settings;
    }

    /** Returns the system properties that a broker in the test's JVM would read, as KAFKA_OPTS. */
    static String javaOptions() {
        return Stream.of("java.security.auth.login.config", "java.security.krb5.conf")
            .filter(key -> System.getProperty(key) != null)
            .map(key -> "-D" + key + "=" + System.getProperty(key))
            .collect(Collectors.joining(" "));
    }

    /** Sets the values on which Kafka's tests rely, and for which Quire has safer defaults. */
    private static void setKafkasDefaults(Properties settings) {
        settings.putIfAbsent("log.flush.interval.messages", Long.toString(Long.MAX_VALUE));
        // On a broker, it would override the value that a test gives the controller.
        if (settings.getProperty("process.roles", "").contains("controller")) {
            settings.putIfAbsent("default.replication.factor", "1");
        }
    }

    private static void setAddresses(Node node, Properties settings) throws Exception {
        settings.put("admin.listener", "");
        settings.put("console.listener", "");
        settings.computeIfPresent("listeners", (key, list) -> withPorts(node, list.toString()));
        settings.computeIfPresent("advertised.listeners", (key, list) -> withPorts(node, list.toString()));

        List<String> voters = new ArrayList<>();
        node.shared.controllerQuorumVotersFuture().get(Node.TIMEOUT_MS, TimeUnit.MILLISECONDS)
            .forEach((id, address) -> voters.add(id + "@" + address.getHostString() + ":" + address.getPort()));
        if (!voters.isEmpty()) {
            settings.put("controller.quorum.voters", text(voters));
        }
    }

    private static void setStorage(Node node, Properties settings) throws IOException {
        settings.put("disk.reserve.bytes", "0");
        if (!settings.containsKey("log.dir")) {
            settings.putIfAbsent("log.dirs", node.config.metadataLogDir());
        }
        if (Boolean.parseBoolean(settings.getProperty("remote.log.storage.system.enable"))) {
            Path store = Path.of(System.getProperty("java.io.tmpdir"), "remote-" + node.shared.clusterId());
            settings.put("remote.log.storage.url", "file://" + Files.createDirectories(store));
        }
        // Without a persister, Kafka keeps share state in memory. Quire always needs its topic.
        if ("".equals(settings.get("group.share.persister.class.name"))) {
            for (String key : List.of("replication.factor", "min.isr", "num.partitions")) {
                settings.putIfAbsent("share.coordinator.state.topic." + key, "1");
            }
        }
    }

    /** Replaces port 0 by the port that the node has chosen. */
    private static String withPorts(Node node, String listeners) {
        return Stream.of(listeners.split(","))
            .map(String::trim)
            .map(listener -> listener.endsWith(":0") ? listener.replaceFirst(":0$", ":" + node.port(listener.split(":")[0])) : listener)
            .collect(Collectors.joining(","));
    }

    private static String text(Object value) {
        if (value instanceof Password password) {
            return password.value();
        }
        if (value instanceof Class<?> type) {
            return type.getName();
        }
        if (value instanceof Collection<?> items) {
            return items.stream().map(Settings::text).collect(Collectors.joining(","));
        }
        return value.toString();
    }
}
