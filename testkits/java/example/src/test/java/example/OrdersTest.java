package example;

import static io.github.quirelog.quiretest.Selection.requests;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.quirelog.quiretest.Fault;
import io.github.quirelog.quiretest.Quire;
import io.github.quirelog.quiretest.QuireExtension;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;

@SpringBootTest(properties = "spring.kafka.consumer.auto-offset-reset=earliest")
class OrdersTest {
    @RegisterExtension
    static final QuireExtension QUIRE = QuireExtension.shared(Quire.options().topic("orders", 1));

    @DynamicPropertySource
    static void kafka(DynamicPropertyRegistry registry) {
        registry.add("spring.kafka.bootstrap-servers", QUIRE::bootstrapServers);
    }

    @Autowired
    KafkaTemplate<String, String> template;

    @Autowired
    Billing billing;

    @Test
    void aGroupReadsAnOrder() throws Exception {
        template.send("orders", "tea").get(30, SECONDS);
        assertEquals("tea", billing.received.poll(30, SECONDS));
    }

    @ParameterizedTest
    @CsvSource({"false, 2", "true, 1"})
    void aLostResponse(boolean idempotent, int copies, Quire quire) throws Exception {
        var producer = new KafkaTemplate<>(template.getProducerFactory(), Map.of("enable.idempotence", idempotent));
        Fault lost = quire.loseResponse(requests().topic("orders"));
        producer.send("orders", "tea").get(30, SECONDS);
        producer.send("orders", "end").get(30, SECONDS);
        producer.destroy();
        assertEquals(1, lost.hits());
        for (int i = 0; i < copies; i++) {
            assertEquals("tea", billing.received.poll(30, SECONDS));
        }
        assertEquals("end", billing.received.poll(30, SECONDS));
    }

    @SpringBootConfiguration
    @EnableAutoConfiguration
    static class Billing {
        final BlockingQueue<String> received = new LinkedBlockingQueue<>();

        @KafkaListener(topics = "orders", groupId = "billing")
        void onOrder(String order) {
            received.add(order);
        }
    }
}
