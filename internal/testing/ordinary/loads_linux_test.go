package ordinary

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
)

// loads are the clients that are demanding, within the configured limits.
func loads() []part {
	return []part{
		{name: "admin-tools", needs: []feature{kcat}, begin: (*run).listEverything},
		{name: "large-records", needs: []feature{kcat}, prepare: (*run).prepareLargeRecords, begin: (*run).sendLargeRecords},
		{name: "replays", fits: without("full-cards"), prepare: (*run).prepareBacklog, begin: (*run).replay},
		{name: "stopped-consumers", needs: []feature{kcat}, fits: hasFastLinks, prepare: (*run).prepareBacklog, begin: (*run).stopReaders},
		{name: "compressed-records", needs: []feature{kcat}, prepare: (*run).prepareCompressed, begin: (*run).sendCompressed},
		{name: "paused-consumers", needs: []feature{java}, fits: hasFastLinks, prepare: (*run).preparePaused, begin: (*run).pauseReaders},
	}
}

func hasFastLinks(s situation) bool { return !s.has("full-cards", "slow-link") }

// startLoad has several clients repeat some work with a pause, until the run ends. Its proof is that the work has succeeded.
func (r *run) startLoad(name string, clients int, pause time.Duration, work func(context.Context) error) {
	history := rig.NewHistory(1)
	r.clients[name] = history
	stop := r.background(func(ctx context.Context) {
		var all sync.WaitGroup
		for range clients {
			all.Go(func() {
				for again := true; again; again = rig.Sleep(ctx, pause+100*time.Millisecond) {
					if err := work(ctx); err == nil {
						history.Succeed(rig.Record{})
					} else if ctx.Err() == nil {
						history.Fail(err.Error())
					}
				}
			})
		}
		all.Wait()
	})
	r.atEnd(func() {
		r.await(name, func(context.Context) error {
			failures := history.Failures()
			return unless(len(history.Records()) > 0, "no attempt has succeeded: %q", failures[:min(len(failures), 1)])
		})
		stop()
	})
}

// startNewProducers connects a new producer each second, since a node may serve its old clients and refuse new ones.
func (r *run) startNewProducers() {
	const name = "new-producers"
	r.createTopic(name, 1)
	r.startLoad(name, 1, time.Second, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		return r.withClient(ctx, func(client *kgo.Client) error { return client.ProduceSync(ctx, &kgo.Record{Topic: name}).FirstErr() })
	})
	r.atEnd(func() {
		now := time.Now()
		r.await(clientsAreServed, func(context.Context) error {
			return unless(r.clients[name].SucceededSince(now), "a new producer waits")
		})
	})
}

func (r *run) replay() { r.startReplays("replays", r.backlogPartitions()/6, 10*time.Second) }

// startReplays has twenty consumers read the first partitions of the backlog again and again.
func (r *run) startReplays(name string, partitions int, pause time.Duration) {
	r.startLoad(name, 20, pause, func(ctx context.Context) error {
		starts := map[int32]kgo.Offset{}
		for partition := range int32(partitions) {
			starts[partition] = kgo.NewOffset().AtStart()
		}
		return r.withClient(ctx, func(client *kgo.Client) error {
			for left := backlogBytes / bulkRecordBytes / r.backlogPartitions() * partitions; left > 0; {
				fetches := client.PollFetches(ctx)
				if err := fetches.Err(); err != nil {
					return err
				}
				left -= fetches.NumRecords()
			}
			return nil
		}, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{backlog: starts}))
	})
}

// pausedTopic is the backlog, or a topic so large that the sockets of its consumers could pin more pages than the node may have.
// Several nodes would need gigabytes for that.
func (r *run) pausedTopic() string {
	if r.nodes == 1 && r.has("memory-256m") && r.diskBytes > 1<<30 {
		return "history"
	}
	return backlog
}

func (r *run) preparePaused() {
	r.prepareBacklog()
	if topic := r.pausedTopic(); topic != backlog {
		r.createTopic(topic, r.backlogPartitions())
		for range 12 {
			r.write(topic, r.backlogPartitions(), backlogBytes)
		}
	}
}

func (r *run) pauseReaders() {
	const name, consumers = "paused-consumers", 60 // as in the program
	topic := r.pausedTopic()
	history := r.StartClient(rig.JavaPausedReaders, rig.Stream{Brokers: r.brokers(), Topic: topic, Partitions: r.backlogPartitions()})
	r.clients[name] = history
	r.atEnd(func() {
		r.await(name, func(context.Context) error {
			paused := len(history.Records())
			return unless(paused > 0 && paused+len(history.Failures()) == consumers, "%d consumers have polled records", paused)
		})
	})
}

// kcat returns a client of librdkafka on the remote host. Like an application, it outlasts a time without brokers.
func (r *run) kcat(ctx context.Context, args ...string) *exec.Cmd {
	return r.remote.Command(ctx, append([]string{"kcat", "-E", "-b", strings.Join(r.brokers(), ",")}, args...)...)
}

// stopReaders suspends consumers at their first record, as a debugger or a closed laptop does. At the end they must read the rest.
func (r *run) stopReaders() {
	const name, records = "stopped-consumers", backlogBytes / bulkRecordBytes
	for range 10 {
		process := r.kcat(r.Context(), "-C", "-t", backlog, "-o", "beginning", "-u", "-f", ".")
		output := &suspender{process: process}
		process.Stdout = output
		kill := r.Start(process)
		r.await(name, func(context.Context) error { return unless(output.bytes.Load() > 0, "a consumer has no record") })
		r.atEnd(func() {
			r.Confirm(strings.Contains(r.ReadFile(fmt.Sprintf("/proc/%d/status", process.Process.Pid)), "(stopped)"), "a consumer runs")
			r.Must(process.Process.Signal(syscall.SIGCONT))
			r.await(name, func(context.Context) error {
				return unless(output.bytes.Load() >= records, "a consumer has %d of %d records", output.bytes.Load(), records)
			})
			kill()
		})
	}
}

// A suspender counts the output of a process, and stops the process at the first byte.
type suspender struct {
	process *exec.Cmd
	bytes   atomic.Int64
}

func (s *suspender) Write(output []byte) (_ int, err error) {
	if s.bytes.Load() == 0 {
		err = s.process.Process.Signal(syscall.SIGSTOP)
	}
	s.bytes.Add(int64(len(output)))
	return len(output), err
}

// recordFile returns a file that kcat sends as one record.
func (r *run) recordFile(value []byte) string {
	name := filepath.Join(r.t.TempDir(), "record")
	r.Must(os.WriteFile(name, value, 0o600))
	return name
}

// largeBytesMax is the limit of the topic with large records and of its clients. The broker's default limit of a request is above it.
const largeBytesMax = "67108864"

func (r *run) prepareLargeRecords() {
	r.createTopic("large", 3, "max.message.bytes="+largeBytesMax, "segment.bytes=70000000", "retention.bytes=140000000")
}

// sendLargeRecords has one producer near the limit, or three of smaller records. Each then reads a record.
func (r *run) sendLargeRecords() {
	producers, size := 3, 20<<20
	switch {
	case !hasFastLinks(r.situation) || r.has("distant-zone"):
		size = 3 << 20 // three of them pass the slow link within the client's timeout
	case pick(r.random, true, false):
		producers, size = 1, 60<<20
	}
	r.logf("%d producers send records of %d bytes", producers, size)
	record := r.recordFile(must.Get(incompressible(size)))
	var count atomic.Int32
	r.startLoad("large-records", producers, 8*time.Second, func(ctx context.Context) error {
		partition := fmt.Sprint(count.Add(1) % 3)
		if err := finish(r.kcat(ctx, "-P", "-t", "large", "-p", partition, "-X", "message.max.bytes="+largeBytesMax, record)); err != nil {
			return err
		}
		return finish(r.kcat(ctx, "-C", "-t", "large", "-p", partition, "-o", "-1", "-c", "1", "-f", ""))
	})
}

func (r *run) prepareCompressed() {
	r.createTopic("compressed", 1, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01", "segment.ms=1000")
}

// sendCompressed writes records that fit the topic's default limit only because they compress well. The cleaner must read them too.
func (r *run) sendCompressed() {
	const topic, line = "compressed", `{"sensor": 1, "state": "closed"}`
	codec := pick(r.random, "gzip", "zstd", "lz4")
	record := r.recordFile(bytes.Repeat([]byte(line), 32<<20/len(line)))
	r.startLoad("compressed-records", 1, 3*time.Second, func(ctx context.Context) error {
		return finish(r.kcat(ctx, "-P", "-t", topic, "-k", "key", "-z", codec, "-X", "message.max.bytes="+largeBytesMax, record))
	})
	r.atEnd(func() {
		r.await("compressed records are compacted", func(ctx context.Context) error {
			first, err := r.kcat(ctx, "-C", "-t", topic, "-o", "beginning", "-c", "1", "-f", "%o").Output()
			return cmp.Or(err, unless(string(first) != "0", "the first %s batch is still there", codec))
		})
	})
}

// listEverything asks what a dashboard asks.
func (r *run) listEverything() {
	r.startLoad("admin-tools", 1, 2*time.Second, func(ctx context.Context) error {
		err := r.withClient(ctx, func(client *kgo.Client) error { return describeCluster(ctx, kadm.NewClient(client)) })
		return cmp.Or(err, r.command(ctx, "topic", "list"), r.command(ctx, "group", "list"), finish(r.kcat(ctx, "-L")))
	})
}

func describeCluster(ctx context.Context, admin *kadm.Client) error {
	topics, err := admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return fmt.Errorf("listing topics: %w", err)
	}
	if _, err := admin.DescribeTopicConfigs(ctx, topics.Names()...); err != nil {
		return fmt.Errorf("describing configs: %w", err)
	}
	if _, err := admin.DescribeAllLogDirs(ctx, nil); err != nil {
		return fmt.Errorf("describing log directories: %w", err)
	}
	if _, err := admin.ListOffsetsAfterMilli(ctx, 1); err != nil {
		return fmt.Errorf("listing offsets: %w", err)
	}
	if _, err := admin.Lag(ctx); err != nil {
		return fmt.Errorf("measuring lag: %w", err)
	}
	return nil
}
