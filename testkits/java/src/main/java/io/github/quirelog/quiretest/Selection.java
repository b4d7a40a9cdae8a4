package io.github.quirelog.quiretest;

import java.util.HashMap;
import java.util.Map;

/** The requests that a fault hits. Each method returns a changed copy. */
public final class Selection {
    private final Map<String, Object> fields;

    private Selection(Map<String, Object> fields) {
        this.fields = fields;
    }

    /** Selects all Produce requests. */
    public static Selection requests() {
        return new Selection(Map.of());
    }

    /** Selects another API, such as Fetch or OffsetCommit. */
    public Selection api(String name) {
        return with("api", name);
    }

    /** Selects only requests that name a topic. */
    public Selection topic(String name) {
        return with("topic", name);
    }

    /** Selects only requests that name a partition. */
    public Selection partition(int index) {
        return with("partition", index);
    }

    /** Selects only requests that name a group. */
    public Selection group(String name) {
        return with("group", name);
    }

    /** Selects only the requests of a client. */
    public Selection clientId(String id) {
        return with("clientId", id);
    }

    /** Selects only the requests to a node. */
    public Selection node(int id) {
        return with("node", id);
    }

    /** Ends the fault after this many requests. With 0 it lasts until it is removed. */
    public Selection times(int count) {
        return with("times", count);
    }

    /** Lets each request take effect first. */
    public Selection afterHandling() {
        return with("afterHandling", true);
    }

    Selection with(String name, Object value) {
        Map<String, Object> more = new HashMap<>(fields);
        more.put(name, value);
        return new Selection(more);
    }

    Map<String, Object> fields() {
        return fields;
    }
}
