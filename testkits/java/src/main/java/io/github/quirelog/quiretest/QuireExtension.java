package io.github.quirelog.quiretest;

import java.lang.reflect.Method;
import java.time.Duration;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;

/**
 * Runs a cluster for JUnit tests, and passes it to parameters of the type {@link Quire}.
 * After each test it removes the faults and restarts the nodes of that test; what a {@code @BeforeAll} method did stays for the class.
 * It prints the log after a failed test, and interrupts a test whose broker dies.
 */
public final class QuireExtension
    implements BeforeAllCallback, BeforeEachCallback, AfterEachCallback, AfterAllCallback, InvocationInterceptor, ParameterResolver {

    private final Options options;
    private final boolean shared;
    /** The ids of the classes and tests that have begun and not ended. */
    private final Set<String> users = new HashSet<>();
    private final Set<Thread> testThreads = new HashSet<>();
    private Quire quire;
    /** The ids of the tests among the users. Tests that overlap are undone together, when the last one ends. */
    private final Set<String> tests = new HashSet<>();
    private Map<String, ?> beforeTests = Map.of();

    /** For {@code @ExtendWith}: one broker with the default options. */
    public QuireExtension() {
        this(Quire.options(), false);
    }

    private QuireExtension(Options options, boolean shared) {
        this.options = options;
        this.shared = shared;
    }

    /** For {@code @RegisterExtension}. In a static field the cluster serves the class, and in an instance field one test. */
    public static QuireExtension of(Options options) {
        return new QuireExtension(options, false);
    }

    /** For a static field. The cluster runs until the JVM ends, as does a context that Spring has cached with its address. */
    public static QuireExtension shared(Options options) {
        return new QuireExtension(options, true);
    }

    /** Returns the cluster, and starts it if need be: Spring may ask for the address before JUnit calls any extension. */
    public synchronized Quire get() {
        if (quire == null) {
            quire = options.start();
            quire.process().onDeath(this::interruptTests);
        }
        return quire;
    }

    /** Returns the brokers' addresses, joined by commas. */
    public String bootstrapServers() {
        return get().bootstrapServers();
    }

    /** Returns the value of schema.registry.url, as for Spring's spring.kafka.properties.schema.registry.url. */
    public String schemaRegistryUrl() {
        return get().schemaRegistryUrl();
    }

    @Override
    public void beforeAll(ExtensionContext context) {
        enter(context);
    }

    @Override
    public synchronized void beforeEach(ExtensionContext context) {
        enter(context);
        if (tests.isEmpty()) {
            beforeTests = quire.mark();
        }
        tests.add(context.getUniqueId());
    }

    @Override
    public synchronized void afterEach(ExtensionContext context) {
        try {
            if (quire != null && context.getExecutionException().isPresent()) {
                System.err.println("Quire's log after " + context.getDisplayName() + ":\n" + quire.log());
            }
            boolean last = tests.remove(context.getUniqueId()) && tests.isEmpty();
            boolean closesNow = !shared && users.size() == 1;
            if (last && !closesNow && quire.process().isRunning()) {
                quire.resetTo(beforeTests);
            }
        } finally {
            leave(context);
        }
    }

    @Override
    public synchronized void afterAll(ExtensionContext context) {
        leave(context);
        if (users.isEmpty() && quire != null && quire.process().isRunning()) { // the next class shares it
            quire.reset();
        }
    }

    private synchronized void enter(ExtensionContext context) {
        users.add(context.getUniqueId());
        get().process().checkOpen();
    }

    private synchronized void leave(ExtensionContext context) {
        users.remove(context.getUniqueId());
        if (users.isEmpty() && !shared && quire != null) {
            Quire ending = quire;
            quire = null;
            ending.close();
        }
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == Quire.class;
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        return get();
    }

    @Override
    public void interceptTestMethod(Invocation<Void> test, ReflectiveInvocationContext<Method> method, ExtensionContext context)
        throws Throwable {
        runWatched(test);
    }

    @Override
    public void interceptTestTemplateMethod(Invocation<Void> test, ReflectiveInvocationContext<Method> method, ExtensionContext context)
        throws Throwable {
        runWatched(test);
    }

    /** The broker's death takes the place of what the test throws, which is then only a consequence. */
    private void runWatched(Invocation<Void> test) throws Throwable {
        BrokerProcess process = get().process();
        synchronized (testThreads) {
            testThreads.add(Thread.currentThread());
        }
        try {
            process.checkOpen();
            test.proceed();
        } finally {
            synchronized (testThreads) {
                testThreads.remove(Thread.currentThread());
            }
            if (!process.isRunning()) {
                Thread.interrupted(); // the next test runs on this thread
                process.checkAlive(Duration.ZERO);
            }
        }
    }

    private void interruptTests() {
        synchronized (testThreads) {
            testThreads.forEach(Thread::interrupt);
        }
    }
}
