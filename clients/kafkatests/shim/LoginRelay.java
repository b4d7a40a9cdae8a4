package quire;

import java.io.Closeable;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Locale;
import java.util.Properties;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.requests.SaslAuthenticateRequest;
import org.apache.kafka.common.requests.SaslHandshakeRequest;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.PlaintextAuthenticationContext;

/**
 * Kafka's ACL tests name the users of plaintext listeners with a Java plug-in. This relay asks that plug-in for the user of each
 * connection, logs in to Quire as that user with an unsigned OAuth token, and then copies bytes.
 * The nodes talk to each other on a listener of their own, as the super user ANONYMOUS.
 */
final class LoginRelay implements Closeable {
    private static final InetAddress LOOPBACK = InetAddress.getLoopbackAddress();
    private static final String PROTOCOL_MAP = "listener.security.protocol.map";
    private static final String LOGIN_MODULE = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";

    private final String listener;
    private final KafkaPrincipalBuilder principals;
    private final ServerSocket server;
    private final int brokerPort;

    private LoginRelay(String listener, int port, KafkaPrincipalBuilder principals) throws IOException {
        this.listener = listener;
        this.principals = principals;
        server = new ServerSocket(port, 50, LOOPBACK);
        brokerPort = freePort();
        Results.background(this::accept);
    }

    /** If the settings name such a plug-in, changes them and returns a started relay for each listener of the broker. */
    static List<LoginRelay> replacePrincipalBuilder(Node node, Properties settings) throws Exception {
        String plugin = settings.getProperty("principal.builder.class");
        if (plugin == null || settings.getProperty(PROTOCOL_MAP, "").matches(".*:(SASL|SSL).*")) {
            return List.of();
        }
        Results.note("relay");
        settings.remove("principal.builder.class");
        settings.merge("super.users", "User:ANONYMOUS", (users, added) -> users + ";" + added);
        // The SCRAM tests have an authorizer of their own, which only tells ANONYMOUS from another user.
        if (settings.getProperty("authorizer.class.name", "").contains("CredentialsTest$")) {
            settings.put("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
        }
        if (!settings.getProperty("process.roles").contains("broker")) {
            return List.of();
        }
        return relayListeners(node, settings, (KafkaPrincipalBuilder) Class.forName(plugin).getConstructor().newInstance());
    }

    private static List<LoginRelay> relayListeners(Node node, Properties settings, KafkaPrincipalBuilder principals) throws IOException {
        List<LoginRelay> relays = new ArrayList<>();
        List<String> bound = new ArrayList<>(List.of(address("NODES", freePort())));
        List<String> advertised = new ArrayList<>(bound);
        String protocols = settings.getProperty(PROTOCOL_MAP, "");
        for (String name : node.ports.keySet()) {
            if (node.isControllerListener(name)) {
                bound.add(address(name, node.port(name)));
                continue;
            }
            var relay = new LoginRelay(name, node.port(name), principals);
            relays.add(relay);
            bound.add(address(name, relay.brokerPort));
            advertised.add(address(name, node.port(name)));
            protocols = protocols.replace(name + ":PLAINTEXT", name + ":SASL_PLAINTEXT");
            String prefix = "listener.name." + name.toLowerCase(Locale.ROOT);
            settings.put(prefix + ".sasl.enabled.mechanisms", "OAUTHBEARER");
            settings.put(prefix + ".oauthbearer.sasl.jaas.config", LOGIN_MODULE + " required;");
        }
        settings.put("listeners", String.join(",", bound));
        settings.put("advertised.listeners", String.join(",", advertised));
        settings.put(PROTOCOL_MAP, "NODES:PLAINTEXT," + protocols);
        settings.put("inter.broker.listener.name", "NODES");
        settings.remove("security.inter.broker.protocol");
        return relays;
    }

    @Override
    public void close() throws IOException {
        server.close();
    }

    private void accept() throws IOException {
        while (!server.isClosed()) {
            Socket client = server.accept();
            Results.background(() -> relay(client));
        }
    }

    private void relay(Socket client) throws IOException {
        try (client; Socket broker = new Socket(LOOPBACK, brokerPort)) {
            client.setTcpNoDelay(true);
            broker.setTcpNoDelay(true);
            logIn(broker, principals.build(new PlaintextAuthenticationContext(LOOPBACK, listener)));
            Results.background(() -> copy(client, broker));
            copy(broker, client);
        }
    }

    private static void copy(Socket from, Socket to) throws IOException {
        try (to) {
            from.getInputStream().transferTo(to.getOutputStream());
        }
    }

    private static void logIn(Socket broker, KafkaPrincipal user) throws IOException {
        if (!user.getPrincipalType().equals(KafkaPrincipal.USER_TYPE)) {
            throw StandIn.missing("a principal of another type than User");
        }
        long now = System.currentTimeMillis() / 1000;
        String claims = "{\"sub\":\"%s\",\"iat\":%d,\"exp\":%d}".formatted(user.getName(), now - 1, now + 3600);
        String token = base64("{\"alg\":\"none\"}") + "." + base64(claims) + ".";
        byte[] message = ("n,,\1auth=Bearer " + token + "\1\1").getBytes(StandardCharsets.UTF_8);
        Wire.ask(broker, new SaslHandshakeRequest(new SaslHandshakeRequestData().setMechanism("OAUTHBEARER"), (short) 1));
        Wire.ask(broker, new SaslAuthenticateRequest(new SaslAuthenticateRequestData().setAuthBytes(message), (short) 1));
    }

    private static String base64(String text) {
        return Base64.getUrlEncoder().withoutPadding().encodeToString(text.getBytes(StandardCharsets.UTF_8));
    }

    private static String address(String listener, int port) {
        return listener + "://localhost:" + port;
    }

    private static int freePort() throws IOException {
        try (var socket = new ServerSocket(0, 1, LOOPBACK)) {
            return Ports.reserve(socket.getLocalPort());
        }
    }
}
