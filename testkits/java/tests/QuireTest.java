package io.github.quirelog.quiretest;

import static io.github.quirelog.quiretest.Selection.requests;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;

/** Tests of the installed jar. ../../test runs them in the example project. */
class QuireTest {
    @RegisterExtension
    final QuireExtension extension = QuireExtension.of(Quire.options());

    private final Properties properties = (Properties) System.getProperties().clone();

    @AfterEach
    void restoreProperties() {
        System.setProperties(properties);
    }

    @Test
    void apply(@TempDir Path directory) throws Exception {
        Path file = Files.writeString(directory.resolve("kafka.yaml"), "topics: {orders: {replicas: 3}}\nusers: {shop: {writes: orders}}");
        try (Quire quire = Quire.options().apply(file).apply(directory).start()) {
            assertThat(quire.leader("orders", 0)).isEqualTo(1);
            assertThat(quire.clientProperties("shop").get("sasl.jaas.config")).asString().contains("username=\"shop\"");
        }
        Files.writeString(file, "topics:\n  orders: {partitons: 3}");
        assertThatThrownBy(() -> Quire.options().apply(file).start()).hasMessageContaining("kafka.yaml:2: ");
    }

    @Test
    void operations() {
        Quire quire = Quire.options().brokers(3).topic("orders", 1, Map.of("retention.ms", 60000)).setting("num.partitions", 2).start();
        try (quire) {
            Fault slow = quire.delay(Duration.ofSeconds(1), requests().api("Fetch").clientId("shop").times(2).afterHandling());
            slow.close();
            assertThat(slow.hits()).isZero();
            Fault cleared = quire.disconnect(requests().node(2));
            quire.clearFaults();
            cleared.remove();
            assertThat(cleared.hits()).isZero();
            quire.fail("NOT_COORDINATOR", requests().api("OffsetCommit").group("billing").partition(1));
            assertThat(quire.reset()).hasSize(3).last().asString().endsWith("OffsetCommit requests, group billing, partition 1");
            quire.createTopic("audit", 2, Map.of("retention.ms", Duration.ofDays(7)));
            assertThat(quire.leader("audit", 1)).isBetween(1, 3);
            assertThatThrownBy(() -> quire.records("audit", 1, Duration.ofMillis(10))).hasMessageContaining("has 0 records, not 1");
            quire.resetWithData();
            assertThatThrownBy(() -> quire.records("audit")).hasMessage("there is no topic \"audit\"");
            assertThatThrownBy(() -> quire.expireMember("nobody")).hasMessageContaining("nobody");
            int next = quire.moveLeader("orders", 0) % 3 + 1;
            assertThat(quire.moveLeader("orders", 0, next)).isEqualTo(next);
            assertThat(quire.moveCoordinator("billing", 2)).isEqualTo(2);
            assertThat(quire.moveTransactionCoordinator("shop", 3)).isEqualTo(3);
            assertThatThrownBy(() -> quire.rebalance("nobody")).hasMessageContaining("nobody");
            quire.stop(1);
            quire.kill(2);
            assertThatThrownBy(() -> quire.restart(3)).hasMessageContaining("most of the 3 nodes");
            quire.restart(1, 2);
        }
        assertThat(ProcessHandle.of(quire.pid())).isEmpty();
        assertThatThrownBy(quire::stop).hasMessageContaining("closed");
    }

    @Test
    void schemaRegistry(Quire quire) throws Exception {
        assertThat(URI.create(extension.schemaRegistryUrl() + "/subjects").toURL().openStream()).hasContent("[]");
        assertThat(quire.schemaRegistryProperties()).isEqualTo(Map.of("schema.registry.url", quire.schemaRegistryUrl()));
        assertThat(quire.clientProperties()).doesNotContainKey("schema.registry.url"); // it would replace a test's own
        try (Quire secured = Quire.options().tls(true).user("app", "secret").start()) {
            assertThat(secured.schemaRegistryProperties("app")).containsEntry("basic.auth.user.info", "app:secret")
                .containsEntry("schema.registry.ssl.truststore.certificates", secured.caCertificate());
        }
    }

    @Test
    void unknownNames(Quire quire) {
        assertThatThrownBy(Quire.options().setting("num.partitons", 2)::start).hasMessageFindingMatch("did not start.*num.partitons");
        assertThatThrownBy(() -> quire.fail("<thé>", requests())).hasMessageMatching("unknown error \"<thé>\".*names");
        assertThatThrownBy(() -> quire.clientProperties("app")).hasMessageContaining("no user app");
        assertThatThrownBy(() -> Quire.options().user("app", null)).hasMessageContaining("password of user app is null");
        assertThatThrownBy(() -> Quire.options().topic("a:b", 1)).hasMessageContaining("has a colon");
        quire.createTopic("listed", 1, Map.of("cleanup.policy", List.of("compact", "delete")));
        assertThatThrownBy(quire::containerClientProperties).hasMessageContaining("containerHost");
    }

    @Test
    void portInUse() throws Exception {
        try (ServerSocket taken = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
            assertThatThrownBy(Quire.options().port(taken.getLocalPort())::start).hasMessageFindingMatch("did not start.*in use");
        }
    }

    @Test
    void platformWithoutABinary() {
        System.setProperty("os.arch", "mips");
        assertThatThrownBy(Quire.options()::start).hasMessageFindingMatch("no binary for \\w+/mips");
    }

    @Test
    void extraction(@TempDir Path temporary) throws Exception {
        System.setProperty("java.io.tmpdir", temporary.toString());
        Quire.options().start().close();
        Path directory = onlyFile(temporary, "");
        Path binary = onlyFile(directory, "quire-");
        Files.writeString(directory.resolve("quire-older"), "another version");
        Files.writeString(binary, "cut short");
        Quire.options().start().close();
        assertThat(onlyFile(directory, "quire-")).isEqualTo(binary);

        Files.setPosixFilePermissions(binary, PosixFilePermissions.fromString("rw-------"));
        assertThatThrownBy(Quire.options()::start).hasMessageContaining("noexec");
        Files.setPosixFilePermissions(directory, PosixFilePermissions.fromString("rwxrwxrwx"));
        assertThatThrownBy(Quire.options()::start).hasMessageContaining("not private");
    }

    private static Path onlyFile(Path directory, String prefix) throws Exception {
        try (Stream<Path> files = Files.list(directory)) {
            return assertThat(files.filter(file -> file.getFileName().toString().startsWith(prefix))).singleElement().actual();
        }
    }

    @Test
    void binariesThatDoNotServe() {
        assertThatThrownBy(() -> runScript("echo hello", 60_000)).hasMessageContaining("\"hello\" instead of the addresses");
        assertThatThrownBy(() -> runScript("exec sleep 600", 100)).hasMessageContaining("did not serve within");
        assertThatThrownBy(() -> runScript("seq 100000 >&2; exit 3", 60_000))
            .hasMessageContainingAll("exit code 3", "100000").message().hasSizeLessThan(33_000);
    }

    private static void runScript(String script, int timeoutMillis) throws Exception {
        new BrokerProcess(new ProcessBuilder("sh", "-c", script).start(), true, Duration.ofMillis(timeoutMillis)).close();
    }

    @Test
    void aDeathInterruptsTheTest() {
        QuireExtension dying = QuireExtension.of(Quire.options());
        assertThatThrownBy(() -> dying.interceptTestMethod(() -> {
            ProcessHandle.of(dying.get().pid()).orElseThrow().destroyForcibly();
            Thread.sleep(600_000);
            return null;
        }, null, null)).hasMessageContainingAll("the broker died", "msg=serving");
        assertThat(Thread.interrupted()).isFalse();
        assertThatThrownBy(dying.get()::clearFaults).hasMessageContaining("the broker died");
    }

    @Test
    void randomTextSurvivesJson() {
        Random random = new Random(1);
        String[] pieces = {"\"", "\\", "\\u0041", "\n", "$1", "é", "😀", ",\"id\":7", "{", "n"};
        for (int i = 0; i < 2000; i++) {
            String text = random.ints(random.nextInt(12), 0, pieces.length).mapToObj(n -> pieces[n]).collect(Collectors.joining());
            String json = Json.write(Map.of("error", text, "id", -i, "all", List.of(text, Map.of(), List.of())));
            String asGoWrites = json.replace("\\u0022", "\\\"").replace("\\u000a", "\\n").replace("\\u005c", "\\\\");
            assertThat(Json.parse(json).string("error")).isEqualTo(text);
            assertThat(Json.parse(asGoWrites).list("all", Object.class)).hasSize(3).startsWith(text);
            assertThat(Json.parse(asGoWrites).number("id")).isEqualTo(-i);
            assertThatThrownBy(() -> Json.parse(json.substring(0, random.nextInt(json.length())))).isInstanceOf(QuireException.class);
        }
    }
}
