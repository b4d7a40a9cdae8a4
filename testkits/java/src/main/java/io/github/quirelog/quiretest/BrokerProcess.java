package io.github.quirelog.quiretest;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.Reader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Collectors;

/** A {@code quire dev --json} that serves, and the end of its log. */
final class BrokerProcess {
    private static final int LOG_CHARACTERS = 32_000;
    private static final Duration STOP_TIMEOUT = Duration.ofSeconds(15);
    /** With these exit codes, quire dev has printed the cause. */
    private static final List<Integer> EXPLAINED_EXITS = List.of(1, 2);

    private final Process child;
    private final boolean inMemory;
    private final Json addresses;
    private final StringBuilder log = new StringBuilder();
    /** Gets the exit code once all of the log has been read. */
    private final CompletableFuture<Integer> ended = new CompletableFuture<>();
    private volatile boolean closed;
    private volatile boolean deathReported;

    BrokerProcess(Process child, boolean inMemory, Duration timeout) {
        this.child = child;
        this.inMemory = inMemory;
        inBackground("quire log", this::watch);
        try {
            addresses = Json.parse(readAddresses(timeout));
        } catch (QuireException e) {
            end();
            throw e;
        }
    }

    private static void inBackground(String name, Runnable work) {
        Thread thread = new Thread(work, name);
        thread.setDaemon(true);
        thread.start();
    }

    private void watch() {
        char[] buffer = new char[4096];
        try (Reader reader = new InputStreamReader(child.getErrorStream(), StandardCharsets.UTF_8)) {
            for (int n = reader.read(buffer); n >= 0; n = reader.read(buffer)) {
                append(new String(buffer, 0, n));
            }
        } catch (IOException e) {
            append("quiretest cannot read the rest: " + e);
        }
        ended.complete(child.onExit().join().exitValue());
    }

    private synchronized void append(String text) {
        log.append(text);
        int excess = log.length() - LOG_CHARACTERS;
        if (excess > 0) {
            log.delete(0, Math.max(excess, log.indexOf("\n", excess) + 1));
        }
    }

    private String readAddresses(Duration timeout) {
        CompletableFuture<String> firstLine = new CompletableFuture<>();
        inBackground("quire addresses", () -> {
            try (BufferedReader reader = new BufferedReader(new InputStreamReader(child.getInputStream(), StandardCharsets.UTF_8))) {
                firstLine.complete(reader.readLine());
            } catch (IOException e) {
                firstLine.completeExceptionally(e);
            }
        });
        if (!await(firstLine, timeout)) {
            throw error("quire dev did not serve within " + timeout.toMillis() + " ms");
        }
        String line = firstLine.join();
        if (line == null && await(ended, STOP_TIMEOUT)) {
            List<String> lines = log().lines().collect(Collectors.toList());
            String cause = lines.stream().skip(Math.max(0, lines.size() - 5))
                .filter(text -> !text.startsWith("time=") && !text.startsWith("See quire dev")).collect(Collectors.joining("\n"));
            if (!cause.isEmpty() && EXPLAINED_EXITS.contains(ended.join())) {
                throw new QuireException("the broker did not start: " + cause.replaceFirst("^quire dev: ", ""));
            }
            throw error("the broker did not start (exit code " + ended.join() + "): " + cause);
        }
        if (line == null || !line.contains("\"control\":")) {
            throw error("the binary printed \"" + line + "\" instead of the addresses of quire dev");
        }
        return line;
    }

    /** Reports whether the future completed in time. An interrupt is kept for the caller, and does not end this bounded wait. */
    private boolean await(CompletableFuture<?> future, Duration timeout) {
        long deadline = System.nanoTime() + timeout.toNanos();
        boolean interrupted = false;
        try {
            while (true) {
                try {
                    future.get(deadline - System.nanoTime(), TimeUnit.NANOSECONDS);
                    return true;
                } catch (InterruptedException e) {
                    interrupted = true;
                }
            }
        } catch (TimeoutException e) {
            return false;
        } catch (ExecutionException e) {
            throw error("cannot read from quire dev: " + e.getCause());
        } finally {
            if (interrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /** Returns the line of JSON that the process printed. */
    Json addresses() {
        return addresses;
    }

    synchronized String log() {
        return log.toString();
    }

    QuireException error(String cause) {
        String text = log();
        return new QuireException(cause + "\n\nThe end of the broker's log:\n" + (text.isEmpty() ? "(empty)" : text));
    }

    void onDeath(Runnable action) {
        ended.thenRun(() -> {
            if (!closed) {
                action.run();
            }
        });
    }

    boolean isRunning() {
        return !closed && !ended.isDone();
    }

    /** Throws if the broker has died, or does so within the wait. */
    void checkAlive(Duration wait) {
        if (!closed && await(ended, wait)) {
            deathReported = true;
            throw died();
        }
    }

    void checkOpen() {
        if (closed) {
            throw new QuireException("the broker has been closed");
        }
        checkAlive(Duration.ZERO);
    }

    private QuireException died() {
        return error("the broker died (exit code " + ended.join() + ")");
    }

    void close() {
        boolean unreportedDeath = !closed && ended.isDone() && !deathReported;
        if (!end()) {
            throw error("the broker did not stop within " + STOP_TIMEOUT.toSeconds() + " s");
        }
        if (unreportedDeath) {
            throw died();
        }
    }

    /** Reports whether the process ended in time. */
    private boolean end() {
        closed = true;
        if (inMemory) { // it has nothing to delete
            child.toHandle().destroyForcibly();
        } else {
            child.toHandle().destroy(); // unlike Process.destroy, this leaves the log's pipe open
        }
        boolean inTime = await(ended, STOP_TIMEOUT);
        child.destroyForcibly();
        return inTime;
    }
}
