package quire;

import java.io.FileWriter;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.common.utils.Utils;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.support.descriptor.ClassSource;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.TestPlan;

/** Writes a line for each test as soon as it ends, and stops the nodes that a class has left running. */
public final class Results implements TestExecutionListener {
    static final Path DIR = Path.of(System.getProperty("quire.results", "."));
    private static final int MESSAGE_LENGTH_MAX = 4000;
    private static final Set<String> NOTES = new ConcurrentSkipListSet<>();
    private static final Queue<String> NODES = new ConcurrentLinkedQueue<>();

    private long began;

    interface Work {
        void run() throws IOException, InterruptedException;
    }

    /** With --keep-going, records a failed assertEquals and returns true, so that a small difference does not hide the rest of a test. */
    public static boolean goesOnAfter(Object expected, Object actual) {
        if (!Boolean.getBoolean("quire.keepGoing")) {
            return false;
        }
        note("mismatch");
        append("mismatches.txt", "=== %s\nexpected %s\nactual   %s\n".formatted(place(new Throwable()), expected, actual));
        return true;
    }

    /** Adds a remark to the result of the current test. */
    static void note(String note) {
        NOTES.add(note);
    }

    static void started(String node) {
        NODES.add(node);
    }

    static void background(Work work) {
        Thread thread = new Thread(() -> attempt(work), "junit-quire"); // Kafka's check for leaked threads ignores this prefix.
        thread.setDaemon(true);
        thread.start();
    }

    @Override
    public void testPlanExecutionStarted(TestPlan plan) {
        background(Results::followMetadata);
    }

    @Override
    public void testPlanExecutionFinished(TestPlan plan) {
        append("finished", "");
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        began = System.nanoTime();
        NOTES.clear();
        NODES.clear();
        if (!Node.RUNNING.isEmpty()) {
            NODES.add("shared");
        }
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        executionStarted(test);
        write(test, "skipped", reason);
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        Throwable thrown = result.getThrowable().orElse(null);
        if (thrown != null) {
            String trace = Utils.stackTrace(thrown).replaceAll("\t+at (java.base|org.junit|scala).*\n", "");
            append("failures.txt", "=== %s %s %s\n%s".formatted(name(test), test.getDisplayName(), NODES, trace));
            boolean failed = result.getStatus() == TestExecutionResult.Status.FAILED;
            write(test, failed ? "failed" : "skipped", place(thrown) + " " + rootCause(thrown));
        } else if (test.isTest()) {
            write(test, NOTES.contains("mismatch") ? "failed" : "passed", "");
        }
        if (test.getUniqueIdObject().getLastSegment().getType().equals("class")) {
            Node.RUNNING.forEach(node -> attempt(node::stop));
        }
    }

    private static void attempt(Work work) {
        try {
            work.run();
        } catch (IOException | InterruptedException e) {
            System.err.println("shim: " + e);
        }
    }

    /** Some tests keep a node's cache or config, and poll it without asking the node again. */
    private static void followMetadata() throws InterruptedException {
        while (true) {
            try {
                Node.RUNNING.forEach(node -> node.metadata.image());
            } catch (RuntimeException e) {
                note("unreadable-metadata:" + e);
            }
            Thread.sleep(200);
        }
    }

    /** Returns the innermost line of a test class in a stack trace. */
    private static String place(Throwable thrown) {
        return Arrays.stream(thrown.getStackTrace())
            .filter(frame -> frame.getClassName().endsWith("Test"))
            .map(frame -> frame.getFileName() + ":" + frame.getLineNumber())
            .findFirst()
            .orElse("-");
    }

    private static Throwable rootCause(Throwable thrown) {
        return thrown.getCause() == null ? thrown : rootCause(thrown.getCause());
    }

    /** Writes the fields of Result in results.py. */
    private void write(TestIdentifier test, String outcome, String message) {
        Stream<String> fields = Stream.of(
            outcome,
            name(test),
            String.valueOf(TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - began)),
            String.join(",", NODES),
            String.join(",", NOTES),
            test.getUniqueId(),
            message.substring(0, Math.min(MESSAGE_LENGTH_MAX, message.length())));
        append("results.tsv", fields.map(field -> field.replaceAll("\\s", " ")).collect(Collectors.joining("\t", "", "\n")));
    }

    private static String name(TestIdentifier test) {
        Object source = test.getSource().orElse(null);
        if (source instanceof MethodSource method) {
            return method.getClassName() + "#" + method.getMethodName();
        }
        return source instanceof ClassSource type ? type.getClassName() : test.getDisplayName();
    }

    private static void append(String file, String text) {
        try (var out = new FileWriter(DIR.resolve(file).toFile(), StandardCharsets.UTF_8, true)) {
            out.write(text);
        } catch (IOException e) {
            // JUnit only logs what a listener throws, and a failure that is not written would count as none.
            e.printStackTrace();
            Runtime.getRuntime().halt(2);
        }
    }
}
