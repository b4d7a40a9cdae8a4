package rig

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/golden"
)

// A Stream is a topic in which each partition gets a record of 1 KiB at a fixed interval.
type Stream struct {
	Brokers    []string
	Topic      string
	Partitions int
	Interval   time.Duration
}

// NewRecord returns a record as the steady writers write it.
func (s Stream) NewRecord(r Record) *kgo.Record {
	return &kgo.Record{Topic: s.Topic, Partition: r.Partition, Key: fmt.Append(nil, r.Number), Value: make([]byte, 1024)}
}

// ParseRecord is the reverse of [Stream.NewRecord].
func ParseRecord(r *kgo.Record) (Record, error) {
	number, err := strconv.Atoi(string(r.Key))
	return Record{Partition: r.Partition, Number: number}, err
}

func program(tb testing.TB, name string) string {
	return golden.Root(tb, "internal", "testing", "rig", "testdata", name)
}

// CompileJava compiles the Java clients against a class path. It returns the environment variable that a sandbox needs to run them.
func CompileJava(tb testing.TB, jars string) (variable string, _ error) {
	sources, err := filepath.Glob(program(tb, "*.java"))
	if err != nil {
		return "", err
	}
	classes := tb.TempDir()
	javac := exec.Command("javac", append([]string{"-proc:none", "-cp", jars, "-d", classes}, sources...)...)
	if output, err := javac.CombinedOutput(); err != nil {
		firstError, _, _ := strings.Cut(string(output), "\n")
		return "", fmt.Errorf("javac with the jars %s: %w: %s", jars, err, firstError)
	}
	return "CLASSPATH=" + classes + ":" + jars, nil
}

// A Program is a client in testdata. Its arguments are BROKERS TOPIC PARTITIONS INTERVAL_MS [SETTING=VALUE...].
// It prints "succeeded PARTITION NUMBER" for each record, and "failed ERROR" for each error.
type Program string

// Readers are in a group with the name of their topic.
const (
	JavaWriter        Program = "SteadyWriter"
	JavaReader        Program = "SteadyReader"
	JavaPausedReaders Program = "PausedReaders"
	LibrdkafkaWriter  Program = "steady_writer.py"
	LibrdkafkaReader  Program = "steady_reader.py"
)

// StartClient runs a client until the test ends, with its defaults but for the settings.
func (r *Rig) StartClient(client Program, s Stream, settings ...string) *History {
	name := string(client)
	process := exec.Command("java", "-Xmx4G", "-XX:+UseSerialGC", name)
	if filepath.Ext(name) == ".py" {
		process = exec.Command("python3", program(r.tb, name))
	}
	process.Args = append(process.Args,
		strings.Join(s.Brokers, ","), s.Topic, fmt.Sprint(s.Partitions), fmt.Sprint(s.Interval.Milliseconds()))
	process.Args = append(process.Args, settings...)
	output, printer, err := os.Pipe()
	r.Must(err)
	defer printer.Close()
	process.Stdout, process.Stderr = printer, r.CreateLog(s.Topic+"-"+name)

	var reader sync.WaitGroup
	r.tb.Cleanup(reader.Wait)
	r.Start(process)
	history := NewHistory(s.Partitions)
	reader.Go(func() {
		defer output.Close()
		lines := bufio.NewScanner(output)
		for lines.Scan() {
			var record Record
			if _, err := fmt.Sscanf(lines.Text(), "succeeded %d %d", &record.Partition, &record.Number); err == nil {
				history.Succeed(record)
			} else if reason, ok := strings.CutPrefix(lines.Text(), "failed "); ok {
				history.Fail(reason)
			}
		}
		if r.ctx.Err() == nil {
			r.tb.Errorf("the output of %s ended early (error: %v); see %s-%[1]s.log", name, lines.Err(), s.Topic)
		}
	})
	return history
}

// NewFranzClient returns a client that logs under a name, and whose records name their partitions. The end of the test closes it.
func (r *Rig) NewFranzClient(name string, brokers []string, options ...kgo.Opt) *kgo.Client {
	logger := kgo.BasicLogger(r.CreateLog(name), kgo.LogLevelInfo, func() string { return time.Now().Format(time.StampMilli) })
	common := []kgo.Opt{
		kgo.SeedBrokers(brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.WithLogger(logger), kgo.WithContext(r.ctx),
	}
	client, err := kgo.NewClient(append(common, options...)...)
	r.Must(err)
	r.tb.Cleanup(client.Close)
	return client
}

// StartFranzWriter writes a stream with franz-go until the test ends.
func (r *Rig) StartFranzWriter(s Stream, options ...kgo.Opt) *History {
	client, history := r.NewFranzClient(s.Topic+"-writer", s.Brokers, options...), NewHistory(s.Partitions)
	var writer sync.WaitGroup
	r.tb.Cleanup(writer.Wait)
	writer.Go(func() {
		for number := 0; Sleep(r.ctx, s.Interval); number++ {
			for partition := range int32(s.Partitions) {
				record := Record{Partition: partition, Number: number}
				client.Produce(r.ctx, s.NewRecord(record), func(_ *kgo.Record, err error) {
					if err != nil {
						history.Fail(err.Error())
						return
					}
					history.Succeed(record)
				})
			}
		}
	})
	return history
}

// StartFranzReader reads a stream with franz-go until the test ends, in a group with the name of the topic.
func (r *Rig) StartFranzReader(s Stream, options ...kgo.Opt) *History {
	options = append(options, kgo.ConsumerGroup(s.Topic), kgo.ConsumeTopics(s.Topic))
	client, history := r.NewFranzClient(s.Topic+"-reader", s.Brokers, options...), NewHistory(s.Partitions)
	var reader sync.WaitGroup
	r.tb.Cleanup(reader.Wait)
	reader.Go(func() {
		for r.ctx.Err() == nil {
			fetches := client.PollFetches(r.ctx)
			fetches.EachError(func(_ string, _ int32, err error) { history.Fail(err.Error()) })
			for fetched := range fetches.RecordsAll() {
				if record, err := ParseRecord(fetched); err != nil {
					history.Fail(err.Error())
				} else {
					history.Succeed(record)
				}
			}
		}
	})
	return history
}
