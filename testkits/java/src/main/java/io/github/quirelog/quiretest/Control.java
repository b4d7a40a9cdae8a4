package io.github.quirelog.quiretest;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;

/** Calls the control routes of a quire dev. */
final class Control {
    /** Longer than the broker's own limit, whose error says more. */
    private static final Duration CALL_TIMEOUT = Duration.ofSeconds(45);

    private final BrokerProcess process;

    Control(BrokerProcess process) {
        this.process = process;
    }

    Json post(String path, Map<String, ?> body) {
        return call("POST", path, body);
    }

    Json call(String method, String path, Map<String, ?> body) {
        process.checkOpen();
        try {
            URI uri = URI.create(process.addresses().string("control") + path);
            HttpURLConnection connection = (HttpURLConnection) uri.toURL().openConnection(Proxy.NO_PROXY);
            try {
                return exchange(connection, method, body);
            } finally {
                connection.disconnect();
            }
        } catch (IOException e) {
            process.checkAlive(Duration.ofSeconds(2));
            throw process.error(method + " " + path + " got no answer: " + e);
        }
    }

    private Json exchange(HttpURLConnection connection, String method, Map<String, ?> body) throws IOException {
        long waitMillis = body.containsKey("timeoutMs") ? Math.max((Long) body.get("timeoutMs"), 0) : 0;
        int timeoutMillis = (int) Math.min(CALL_TIMEOUT.plusMillis(waitMillis).toMillis(), Integer.MAX_VALUE);
        connection.setRequestMethod(method);
        connection.setRequestProperty("Authorization", "Bearer " + process.addresses().string("token"));
        connection.setRequestProperty("Connection", "close");
        connection.setConnectTimeout(timeoutMillis);
        connection.setReadTimeout(timeoutMillis);
        if (method.equals("POST")) {
            byte[] bytes = Json.write(body).getBytes(StandardCharsets.UTF_8);
            connection.setDoOutput(true);
            connection.setFixedLengthStreamingMode(bytes.length); // otherwise Java would repeat a request that failed
            try (OutputStream out = connection.getOutputStream()) {
                out.write(bytes);
            }
        }
        boolean accepted = connection.getResponseCode() == HttpURLConnection.HTTP_OK;
        try (InputStream in = accepted ? connection.getInputStream() : connection.getErrorStream()) {
            Json answer = Json.parse(in == null ? "" : new String(in.readAllBytes(), StandardCharsets.UTF_8));
            if (!accepted) {
                throw new QuireException(answer.string("error"));
            }
            return answer;
        }
    }
}
