package storage_test

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// TestKafkaOracle gives the same operations to a Log and to Kafka's UnifiedLog, and compares them after each.
func TestKafkaOracle(t *testing.T) {
	kafka, failures := startKafkaLog(t), 0
	plan := seeds.Plan{Default: 300, CI: 300, Long: 300}
	tally := seeds.NewTally(t, oracleBounds)
	for _, seed := range plan.List() {
		if failures == 5 {
			break
		}
		ops := oracleSequence(seed)
		first := kafka.difference(t, ops)
		if first == "" {
			tally.Add(runOracleOps(t, ops).happened)
			continue
		}
		failures++
		if again := kafka.difference(t, ops); again != first {
			t.Errorf("seed %d depends on timing. Its first run:\n%s\nIts second run:\n%s", seed, first, cmp.Or(again, "no difference"))
			continue
		}
		shrunk := first
		for before := 0; before != len(ops); {
			before = len(ops)
			for i := len(ops) - 1; i > 0; i-- {
				fewer := slices.Delete(slices.Clone(ops), i, i+1)
				if report := kafka.difference(t, fewer); report != "" {
					ops, shrunk = fewer, report
				}
			}
		}
		t.Errorf("replay with -first %d -seeds 1. The shrunk sequence:\n%s", seed, shrunk)
	}
}

func oracleSequence(seed uint64) []oracleOp {
	r := rand.New(rand.NewPCG(seed, 0))
	var kinds []string // each seed has its own mix, so that rare combinations come up
	for _, kind := range oracleKinds {
		kinds = append(kinds, slices.Repeat([]string{kind}, r.IntN(4))...)
	}
	ops := []oracleOp{{"new", r.Uint64()}}
	for range 10 + r.IntN(70) {
		ops = append(ops, oracleOp{append(kinds, "produce")[r.IntN(len(kinds)+1)], r.Uint64()})
	}
	return ops
}

// A kafkaLog is a JVM that runs testdata/LogOracle.java.
type kafkaLog struct {
	in  io.Writer
	out *bufio.Scanner
}

func startKafkaLog(t *testing.T) kafkaLog {
	libs := os.Getenv("QUIRE_KAFKA_LIBS")
	if libs == "" {
		t.Skip("needs a JDK and Kafka's jars: run make test SUITE=oracle")
	}
	dir, err := os.MkdirTemp("/dev/shm", "quire-oracle") // Kafka fsyncs a lot
	if err != nil {
		dir = t.TempDir()
	}
	java := exec.CommandContext(t.Context(), "java", "-Xmx256M", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dlog4j2.level=OFF", "-cp", libs+"/*", "testdata/LogOracle.java", dir)
	java.Stderr = t.Output()
	in, inErr := java.StdinPipe()
	out, outErr := java.StdoutPipe()
	storagetest.Must(t, inErr, outErr, java.Start())
	t.Cleanup(func() {
		_ = java.Wait() // the end of the test has killed it
		storagetest.Must(t, os.RemoveAll(dir))
	})
	return kafkaLog{in, bufio.NewScanner(out)}
}

var hexBatches = regexp.MustCompile(` [0-9a-f]{100,}`)

// difference runs ops on both logs. If they disagree, it returns the steps up to there and what differs.
func (k kafkaLog) difference(t *testing.T, ops []oracleOp) string {
	steps := runOracleOps(t, ops).steps
	var commands strings.Builder
	for _, s := range steps {
		fmt.Fprintln(&commands, s.probes, s.command)
	}
	written := make(chan error, 1)
	go func() { written <- storagetest.ErrOf(io.WriteString(k.in, commands.String())) }()
	var answers []string
	for range steps {
		if !k.out.Scan() {
			t.Fatal("the JVM has ended: ", k.out.Err())
		}
		answers = append(answers, k.out.Text())
	}
	storagetest.Must(t, <-written)
	report := ""
	for i, s := range steps {
		ours, theirs := strings.Split(s.answer, " | "), strings.Split(answers[i], " | ")
		report += fmt.Sprintf("%s%s => %s; %s\n", hexBatches.ReplaceAllString(s.command, ""), s.batches, ours[0], ours[1])
		if s.answer == answers[i] {
			continue
		}
		report += "high watermark, probed offset, time and epochs: " + s.probes + "\n"
		for j := range min(len(ours), len(theirs)) {
			if ours[j] != theirs[j] {
				report += fmt.Sprintf("  Quire: %s\n  Kafka: %s\n", ours[j], theirs[j])
			}
		}
		return report
	}
	return ""
}
