package io.github.quirelog.quiretest;

import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * Allows or denies operations on each resource that it names, such as {@code Acl.allow("app", "read").topic("orders").group("billing")}.
 * The operations are Kafka's. "producer" and "consumer" stand for what such a client needs. "*" stands for all users or names.
 * Each method returns a changed copy.
 */
public final class Acl {
    private final Map<String, Object> fields;

    private Acl(Map<String, Object> fields) {
        this.fields = fields;
    }

    /** Allows operations to a user. */
    public static Acl allow(String user, String... operations) {
        return new Acl(Map.of("user", user, "operations", List.of(operations)));
    }

    /** Denies operations to a user, also if another ACL allows them. */
    public static Acl deny(String user, String... operations) {
        return allow(user, operations).with("deny", true);
    }

    /** Applies to a topic. */
    public Acl topic(String name) {
        return with("topic", name);
    }

    /** Applies to a group. */
    public Acl group(String name) {
        return with("group", name);
    }

    /** Applies to a transactional id. */
    public Acl transactionalId(String id) {
        return with("transactionalId", id);
    }

    /** Applies to the cluster. */
    public Acl cluster() {
        return with("cluster", true);
    }

    /** Makes the names match the start of a name. */
    public Acl prefix() {
        return with("prefix", true);
    }

    Map<String, Object> fields() {
        return fields;
    }

    private Acl with(String name, Object value) {
        Map<String, Object> more = new HashMap<>(fields);
        more.put(name, value);
        return new Acl(more);
    }
}
