package io.github.quirelog.quiretest;

import java.nio.charset.StandardCharsets;
import java.util.AbstractMap;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** A record of a topic, from {@link Quire#records}. Its key, its value and the value of a header may be null. */
public final class StoredRecord {
    private final Json json;

    StoredRecord(Json json) {
        this.json = json;
    }

    /** Returns the partition. */
    public int partition() {
        return (int) json.number("partition");
    }

    /** Returns the offset. */
    public long offset() {
        return json.number("offset");
    }

    /** Returns the timestamp in milliseconds. */
    public long timestamp() {
        return json.number("timestamp");
    }

    /** Returns the key. */
    public byte[] key() {
        return bytes(json.string("key"));
    }

    /** Returns the value. */
    public byte[] value() {
        return bytes(json.string("value"));
    }

    /** Returns the key, read as UTF-8. */
    public String keyText() {
        return text(key());
    }

    /** Returns the value, read as UTF-8. */
    public String valueText() {
        return text(value());
    }

    /** Returns the headers in their order. A name may be repeated. */
    public List<Map.Entry<String, byte[]>> headers() {
        return json.list("headers", Json.class).stream()
            .map(header -> new AbstractMap.SimpleImmutableEntry<>(header.string("key"), bytes(header.string("value"))))
            .collect(Collectors.toList());
    }

    @Override
    public String toString() {
        return keyText() + "=" + valueText() + " at offset " + offset() + " of partition " + partition();
    }

    private static byte[] bytes(String base64) {
        return base64 == null ? null : Base64.getDecoder().decode(base64);
    }

    private static String text(byte[] bytes) {
        return bytes == null ? null : new String(bytes, StandardCharsets.UTF_8);
    }
}
