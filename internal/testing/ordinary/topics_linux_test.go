package ordinary

import (
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// backlog is the topic with old records.
	backlog      = "backlog"
	backlogBytes = 48 << 20

	bulkRecordBytes = 32 << 10 // on average
	smallSegments   = "segment.bytes=1048576"
)

// withClient runs a function with a new client that has the defaults. Any goroutine may call it.
func (r *run) withClient(ctx context.Context, use func(*kgo.Client) error, options ...kgo.Opt) error {
	common := []kgo.Opt{kgo.SeedBrokers(r.brokers()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.WithContext(ctx)}
	client, err := kgo.NewClient(append(common, options...)...)
	if err != nil {
		return err
	}
	// Only its end makes an idempotent producer give up a record that it has sent.
	closeClient := sync.OnceFunc(client.Close)
	defer context.AfterFunc(ctx, closeClient)()
	defer closeClient()
	return use(client)
}

// impatient is for the suite's own clients, which are not judged.
var impatient = kgo.MetadataMinAge(100 * time.Millisecond)

// administer repeats an operator's step until it succeeds.
func (r *run) administer(what string, step func(context.Context, *kadm.Client) error) {
	r.await(what, func(ctx context.Context) error {
		return r.withClient(ctx, func(client *kgo.Client) error { return step(ctx, kadm.NewClient(client)) }, impatient)
	})
}

// createTopic takes settings as KEY=VALUE.
func (r *run) createTopic(name string, partitions int, settings ...string) {
	configs := map[string]*string{}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		configs[key] = &value
	}
	r.administer("a topic is created", func(ctx context.Context, admin *kadm.Client) error {
		_, err := admin.CreateTopic(ctx, int32(partitions), int16(r.replicas), configs, name)
		return ignore(err, kerr.TopicAlreadyExists)
	})
	r.awaitPartitions(name, partitions)
}

func (r *run) growTopic(name string, partitions int) {
	r.administer("partitions are added", func(ctx context.Context, admin *kadm.Client) error {
		grown, err := admin.UpdatePartitions(ctx, partitions, name)
		return ignore(cmp.Or(err, grown.Error()), kerr.InvalidPartitions)
	})
	r.awaitPartitions(name, partitions)
}

// awaitPartitions returns when every node knows that a topic has at least so many partitions.
func (r *run) awaitPartitions(name string, partitions int) {
	for _, n := range r.cluster {
		r.await("new partitions are known", func(ctx context.Context) error {
			resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}).RequestWith(ctx, n)
			if err != nil {
				return err
			}
			known := len(resp.Topics[0].Partitions)
			return cmp.Or(kerr.ErrorForCode(resp.Topics[0].ErrorCode), unless(known >= partitions, "%s knows %d", n.name(), known))
		})
	}
}

// alterations turns KEY=VALUE into a change of that setting, and KEY into its removal.
func alterations(settings ...string) (all []kadm.AlterConfig) {
	for _, setting := range settings {
		if key, value, sets := strings.Cut(setting, "="); sets {
			all = append(all, kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: &value})
		} else {
			all = append(all, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key})
		}
	}
	return all
}

func alterationError(responses kadm.AlterConfigsResponses, err error) error {
	for _, response := range responses {
		if response.Err != nil {
			return fmt.Errorf("%s: %w: %s", response.Name, response.Err, response.ErrMessage)
		}
	}
	return err
}

func (r *run) alterTopic(topic string, settings ...string) {
	r.logf("%s: %s", topic, strings.Join(settings, " "))
	r.administer("a setting changes", func(ctx context.Context, admin *kadm.Client) error {
		return alterationError(admin.AlterTopicConfigs(ctx, alterations(settings...), topic))
	})
}

// incompressible returns random bytes.
func incompressible(size int) ([]byte, error) {
	value := make([]byte, size)
	_, err := cryptorand.Read(value)
	return value, err
}

// produceBulk spreads bytes evenly over partitions, in records of uneven sizes and about one MiB at a time.
// Each call uses the same keys. Any goroutine may call it.
func (r *run) produceBulk(ctx context.Context, topic string, partitions, bytes int) error {
	noise, err := incompressible(1 << 20)
	if err != nil {
		return err
	}
	random, records := rand.New(rand.NewPCG(r.seed, 4)), make([]*kgo.Record, bytes/bulkRecordBytes)
	for partition := range partitions {
		count := (len(records) - partition + partitions - 1) / partitions
		for turn, size := range unevenSizes(random, count, bulkRecordBytes) {
			i := turn*partitions + partition
			records[i] = &kgo.Record{Topic: topic, Partition: int32(partition), Key: fmt.Append(nil, i), Value: noise[:size]}
		}
	}
	return r.produce(ctx, records, 1<<20/bulkRecordBytes)
}

// produce writes records without compression, some at a time. Any goroutine may call it.
func (r *run) produce(ctx context.Context, records []*kgo.Record, atOnce int, options ...kgo.Opt) error {
	return r.withClient(ctx, func(client *kgo.Client) error {
		for some := range slices.Chunk(records, atOnce) {
			if err := client.ProduceSync(ctx, some...).FirstErr(); err != nil {
				return err
			}
		}
		return nil
	}, append(options, impatient, kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

func (r *run) write(topic string, partitions, bytes int) {
	r.await("records are written", func(ctx context.Context) error { return r.produceBulk(ctx, topic, partitions, bytes) })
}

func (r *run) backlogPartitions() int { return max(6, 2*r.nodes) }

func (r *run) prepareBacklog() {
	if !r.hasBacklog {
		r.hasBacklog = true
		r.createTopic(backlog, r.backlogPartitions())
		r.write(backlog, r.backlogPartitions(), backlogBytes)
	}
}

// readAll reads a topic from its start to its present end.
func (r *run) readAll(ctx context.Context, topic string, visit func(*kgo.Record), options ...kgo.Opt) error {
	options = append(options, kgo.KeepControlRecords(), kgo.ConsumeTopics(topic))
	return r.withClient(ctx, func(client *kgo.Client) error {
		ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
		unread := ends[topic]
		maps.DeleteFunc(unread, func(_ int32, end kadm.ListedOffset) bool { return end.Err == nil && end.Offset == 0 })
		if err := cmp.Or(err, ends.Error()); err != nil {
			return err
		}
		for len(unread) > 0 {
			fetches := client.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return err
			}
			for record := range fetches.RecordsAll() {
				if record.Offset+1 >= unread[record.Partition].Offset {
					delete(unread, record.Partition)
				}
				if !record.Attrs.IsControl() {
					visit(record)
				}
			}
		}
		return nil
	}, options...)
}

// storedBytes returns the size of a topic's segments on some nodes, with those that wait for their removal.
func (r *run) storedBytes(topic string, nodes ...*node) (sum int) {
	for _, n := range nodes {
		names, err := filepath.Glob(filepath.Join(n.disk.Dir, topic+"-[0-9]*", "*.log*"))
		r.Must(err)
		for _, name := range names {
			if info, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) {
				r.Must(err)
				sum += int(info.Size())
			}
		}
	}
	return sum
}

// awaitStoredAtMost returns when no node stores more of a topic.
func (r *run) awaitStoredAtMost(what, topic string, bytes int) {
	for _, n := range r.cluster {
		r.await(what, func(context.Context) error {
			stored := r.storedBytes(topic, n)
			return unless(stored <= bytes, "%s still has %d bytes of %s", n.name(), stored, topic)
		})
	}
}

func deleteAllRecords(ctx context.Context, admin *kadm.Client, topic string) error {
	ends, err := admin.ListEndOffsets(ctx, topic)
	if err := cmp.Or(err, ends.Error()); err != nil {
		return err
	}
	deleted, err := admin.DeleteRecords(ctx, ends.Offsets())
	return cmp.Or(err, deleted.Error())
}

// command runs a command of quire against the cluster. Any goroutine may call it.
func (r *run) command(ctx context.Context, args ...string) error {
	process := exec.CommandContext(ctx, r.order.Tools, args...)
	process.Env = append(os.Environ(), "QUIRE_BOOTSTRAP_SERVER="+strings.Join(r.brokers(), ","), "QUIRE_PROFILE_DIR="+os.TempDir())
	return finish(process)
}

// finish runs a process. Its error has the end of the output.
func finish(process *exec.Cmd) error {
	output, err := process.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, strings.Join(strings.Fields(string(output[max(len(output)-300, 0):])), " "))
	}
	return nil
}
