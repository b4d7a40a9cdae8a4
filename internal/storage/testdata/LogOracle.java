import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintWriter;
import java.nio.ByteBuffer;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.server.common.RequestLocal;
import org.apache.kafka.server.storage.log.FetchIsolation;
import org.apache.kafka.server.util.Scheduler;
import org.apache.kafka.storage.internals.log.*;
import org.apache.kafka.storage.log.metrics.BrokerTopicStats;

/**
 * Runs commands on Kafka's UnifiedLog, for oracle_test.go. A line is HIGH_WATERMARK PROBE_OFFSET PROBE_TIME EPOCHS COMMAND ARGUMENT...
 * and its answer is the command's result and the log's state.
 */
public final class LogOracle implements Scheduler, Time {
    private static final long NOW_MS = 1_000_000_000L; // after every record, and before any producer expires

    private final ScheduledThreadPoolExecutor idle = new ScheduledThreadPoolExecutor(1);
    private final BrokerTopicStats stats = new BrokerTopicStats();
    private final Map<String, Object> config = new HashMap<>();
    private final File dir;
    private UnifiedLog log;

    private LogOracle(File dir) {
        this.dir = dir;
        idle.setThreadFactory(task -> org.apache.kafka.common.utils.KafkaThread.daemon("idle", task));
        idle.setRemoveOnCancelPolicy(true);
    }

    public static void main(String[] args) throws IOException {
        LogOracle oracle = new LogOracle(new File(args[0], "orders-3"));
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        PrintWriter out = new PrintWriter(System.out);
        for (String line; (line = in.readLine()) != null; ) {
            String[] words = line.split(" ");
            String result;
            try {
                result = oracle.run(words[4], java.util.Arrays.copyOfRange(words, 5, words.length));
            } catch (RuntimeException e) {
                result = e.getClass().getSimpleName();
            }
            try {
                oracle.log.updateHighWatermark(Long.parseLong(words[0]));
                out.println(result + oracle.state(Long.parseLong(words[1]), Long.parseLong(words[2]), Integer.parseInt(words[3])));
            } catch (RuntimeException e) {
                out.println(result + " | " + e.toString().replace('\n', ' '));
            }
            if (!in.ready()) out.flush();
        }
    }

    private void open(long start, long recoveryPoint, boolean clean) throws IOException {
        log = UnifiedLog.create(dir, new LogConfig(config), start, recoveryPoint, this, stats, this, Integer.MAX_VALUE,
            new ProducerStateManagerConfig(Integer.MAX_VALUE, false), Integer.MAX_VALUE, new LogDirFailureChannel(1), clean, Optional.empty());
        // Until this is loaded, a truncation makes Kafka's retention fall back on the file's time.
        for (LogSegment segment : log.logSegments()) segment.largestTimestamp();
    }

    private void close(boolean clean) {
        if (clean) log.close();
        log.producerExpireCheck().cancel(false);
        log.closeHandlers();
    }

    private static MemoryRecords records(String hex) {
        return MemoryRecords.readableRecords(ByteBuffer.wrap(HexFormat.of().parseHex(hex)));
    }

    private String run(String command, String[] a) throws IOException {
        switch (command) {
            case "new" -> {
                if (log != null) close(false);
                Utils.delete(dir);
                config.putAll(Map.of("internal.segment.bytes", a[0], "segment.ms", a[1], "segment.index.bytes", a[2], "index.interval.bytes", a[3]));
                open(0, 0, true);
            }
            case "append" -> {
                if (log.latestEpoch().orElse(-1) != Integer.parseInt(a[0])) run("lead", a);
                LogAppendInfo info = log.appendAsLeader(records(a[3]), Integer.parseInt(a[0]), AppendOrigin.valueOf(a[1]),
                    RequestLocal.noCaching(), VerificationGuard.SENTINEL, Short.parseShort(a[2]));
                return info.firstOffset() + "-" + info.lastOffset();
            }
            case "replicate" -> {
                // Kafka's fetcher has dropped an epoch without records by now, because the leader reports it as diverging.
                MemoryRecords records = records(a[0]);
                if (records.firstBatch().partitionLeaderEpoch() < log.latestEpoch().orElse(-1)) log.truncateTo(log.logEndOffset());
                log.appendAsFollower(records, Integer.MAX_VALUE);
            }
            case "lead" -> log.assignEpochStartOffset(Integer.parseInt(a[0]), log.logEndOffset());
            case "truncate" -> log.truncateTo(Long.parseLong(a[0]));
            case "restart-at" -> log.truncateFullyAndStartAt(Long.parseLong(a[0]), Optional.empty());
            case "delete-records" -> log.maybeIncrementLogStartOffset(Long.parseLong(a[0]), LogStartOffsetIncrementReason.ClientRecordDeletion);
            case "roll" -> {
                if (log.activeSegment().size() > 0) log.roll();
            }
            case "retain" -> {
                config.putAll(Map.of("retention.bytes", a[0], "retention.ms", NOW_MS - Long.parseLong(a[1])));
                log.updateConfig(new LogConfig(config));
                return Integer.toString(log.deleteOldSegments());
            }
            case "reopen" -> {
                boolean clean = a[0].equals("clean");
                log.flush(true);
                close(clean);
                open(log.logStartOffset(), a[0].equals("rescan") ? 0 : log.recoveryPoint(), clean);
            }
            case "commit" -> { }
            default -> throw new AssertionError(command);
        }
        return "ok";
    }

    private String state(long probe, long time, int epochs) throws IOException {
        long start = log.logStartOffset(), end = log.logEndOffset();
        // A documented difference: for a transaction that began below the log start offset, Kafka gives the first batch's base offset.
        long stable = log.producerStateManager().firstUnstableOffset().filter(o -> o.messageOffset < start).isPresent() ? start : log.lastStableOffset();
        StringBuilder s = new StringBuilder(" | offsets " + start + " " + end + " | stable " + stable + " | segments");
        for (LogSegment segment : log.logSegments()) s.append(" " + segment.baseOffset() + ":" + segment.size());
        s.append(" | epoch ends " + log.latestEpoch().orElse(-1));
        for (int epoch = 0; epoch < epochs; epoch++) {
            s.append(log.endOffsetForEpoch(epoch).map(e -> " " + e.epoch() + ":" + e.offset()).orElse(" -1:-1"));
        }
        s.append(" | epochs");
        for (long offset = start; offset < end; offset++) s.append(" " + log.leaderEpochCache().epochForOffset(offset).orElse(-1));
        s.append(" | producers");
        log.activeProducers().stream().sorted(Comparator.comparingLong(p -> p.producerId())).forEach(p -> s.append(" {" + p.producerId() + " "
            + p.producerEpoch() + " " + p.lastSequence() + " " + p.lastTimestamp() + " " + p.coordinatorEpoch() + " " + p.currentTxnStartOffset() + "}"));
        for (long[] range : new long[][] {{start, probe}, {probe, end}}) {
            s.append(" | aborted");
            if (start > range[0] || range[0] >= range[1] || range[1] > end) continue;
            for (AbortedTxn t : log.collectAbortedTransactions(range[0], range[1])) {
                if (t.lastOffset() >= range[0]) s.append(" {" + t.producerId() + " " + t.firstOffset() + "}"); // as a fetch filters them
            }
        }
        var found = log.fetchOffsetByTimestamp(time, Optional.empty()).timestampAndOffsetOpt();
        for (LogSegment segment : log.logSegments()) {
            // A documented difference: Kafka gives up if the matches in the first such segment are below the log start offset.
            if (found.isEmpty()) found = segment.findOffsetByTimestamp(time, start);
        }
        s.append(" | time " + found.map(t -> "{" + t.offset + " " + t.timestamp + " " + t.leaderEpoch.orElse(-1) + "}").orElse("{-1 -1 -1}"));
        s.append(" | read");
        try {
            for (var b : log.read(probe, 1, FetchIsolation.LOG_END, true).records.batches()) {
                s.append(" " + b.baseOffset() + "-" + b.lastOffset() + " " + b.partitionLeaderEpoch() + " " + b.checksum());
            }
        } catch (org.apache.kafka.common.errors.OffsetOutOfRangeException e) {
            s.append(" " + e.getClass().getSimpleName());
        }
        return s.toString();
    }

    // One-time tasks run at once and periodic ones never, so a sequence always gives the same answers.
    @Override public ScheduledFuture<?> schedule(String name, Runnable task, long delayMs, long periodMs) {
        if (periodMs >= 0) return idle.schedule(() -> { }, 1, TimeUnit.DAYS);
        task.run();
        return null;
    }
    @Override public void startup() { }
    @Override public void shutdown() { }
    @Override public void resizeThreadPool(int size) { }

    @Override public long milliseconds() { return NOW_MS; }
    @Override public long nanoseconds() { return System.nanoTime(); }
    @Override public void sleep(long ms) { throw new UnsupportedOperationException(); }
    @Override public void waitObject(Object o, Supplier<Boolean> condition, long deadlineMs) { throw new UnsupportedOperationException(); }
}
