package io.github.quirelog.quiretest;

import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** What to start. Each method returns a changed copy. */
public final class Options {
    private final List<String> flags;
    private final boolean inMemory;
    private final Duration startTimeout;

    Options() {
        this(List.of(), true, Duration.ofSeconds(60));
    }

    private Options(List<String> flags, boolean inMemory, Duration startTimeout) {
        this.flags = flags;
        this.inMemory = inMemory;
        this.startTimeout = startTimeout;
    }

    /** Sets the number of brokers. The default is 1. */
    public Options brokers(int count) {
        return with("--brokers=" + count);
    }

    /** Sets the port of the first broker. The default is a free one. */
    public Options port(int port) {
        return with("--port=" + port);
    }

    /** Creates a topic at the start. */
    public Options topic(String name, int partitions) {
        return topic(name, partitions, Map.of());
    }

    /** Creates a topic with configs, such as {@code Map.of("retention.ms", "7d")}. */
    public Options topic(String name, int partitions, Map<String, ?> configs) {
        if (name.contains(":")) {
            throw new QuireException("the topic name " + name + " has a colon");
        }
        StringBuilder flag = new StringBuilder("--topic=" + name + ":" + partitions);
        configs.forEach((key, value) -> flag.append(':').append(key).append('=').append(text(key, value)));
        return with(flag.toString());
    }

    /** Starts with the topics, schemas, users and rights of a file or directory of {@code quire apply}, and of other calls. */
    public Options apply(Path file) {
        return with("--apply=" + file.toAbsolutePath());
    }

    /** Sets a broker setting, such as {@code num.partitions}. */
    public Options setting(String key, Object value) {
        return with("--override=" + key + "=" + text(key, value));
    }

    /** Adds a user, who can log in with PLAIN or SCRAM. Every client must then log in. */
    public Options user(String name, String password) {
        if (name.contains("=")) {
            throw new QuireException("the user name " + name + " has an equals sign");
        }
        return with("--user=" + name + "=" + text("the password of user " + name, password));
    }

    /** With true, clients must use TLS. */
    public Options tls(boolean value) {
        return with("--tls=" + value);
    }

    /** Turns the authorizer on, so that clients may do only what these ACLs allow, and those of other calls. */
    public Options acls(Acl... acls) {
        return with("--acls=" + Json.write(Stream.of(acls).map(Acl::fields).collect(Collectors.toList())));
    }

    /** Adds a listener for containers, which reach this machine by a name such as host.docker.internal. */
    public Options containerHost(String host) {
        return with("--container-host=" + host);
    }

    /** With false, keeps the data in a temporary directory. */
    public Options inMemory(boolean value) {
        return new Options(flags, value, startTimeout);
    }

    /** Bounds the wait until the cluster serves. The default is a minute. */
    public Options startTimeout(Duration timeout) {
        return new Options(flags, inMemory, timeout);
    }

    /** Starts a cluster, and returns when it serves. The caller closes it. */
    public Quire start() {
        List<String> arguments = new ArrayList<>(List.of("dev", "--json", "--verbose", "--in-memory=" + inMemory));
        // A test deletes _schemas to start again from id 1.
        arguments.add("--override=schema.registry.topic.protection.enable=false");
        arguments.addAll(flags);
        return new Quire(new BrokerProcess(Binary.run(arguments), inMemory, startTimeout));
    }

    /** Writes a value as Kafka reads it. */
    static String text(String name, Object value) {
        if (value == null) {
            throw new QuireException(name + " is null: expected a value");
        }
        if (value instanceof Collection<?> items) {
            return items.stream().map(String::valueOf).collect(Collectors.joining(","));
        }
        return value.toString();
    }

    private Options with(String flag) {
        List<String> more = new ArrayList<>(flags);
        more.add(flag);
        return new Options(more, inMemory, startTimeout);
    }
}
