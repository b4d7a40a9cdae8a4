package nodetest

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/quiretest"
)

func TestLifeOfATieredTopic(t *testing.T) {
	guardtest.Expect(t, guardtest.Reassignment...)
	const records = 20
	store, must := t.TempDir(), storagetest.Must
	c := quiretest.StartCluster(t, 3,
		quiretest.With("remote.log.storage.system.enable", "true"), quiretest.With("remote.log.storage.url", "file://"+store),
		quiretest.With("remote.log.manager.task.interval.ms", "50"), quiretest.With("rlmm.config.remote.log.metadata.topic.num.partitions", "2"),
		quiretest.With("log.retention.check.interval.ms", "50"), quiretest.With("log.initial.task.delay.ms", "0"))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	await := func(what string, done func() bool) {
		t.Helper()
		for !done() {
			if time.Sleep(20 * time.Millisecond); ctx.Err() != nil {
				t.Fatal("timed out: ", what)
			}
		}
	}
	connect := func(opts ...kgo.Opt) *kgo.Client {
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.Addrs()...), kgo.MetadataMinAge(20*time.Millisecond), kgo.UnknownTopicRetries(-1))...)
		must(t, err)
		t.Cleanup(cl.Close)
		return cl
	}
	cl := connect(kgo.ProducerBatchCompression(kgo.NoCompression()))
	adm := kadm.NewClient(cl)
	offset := func(listed kadm.ListedOffsets, err error) int64 {
		if o, ok := listed.Lookup("t", 0); ok && err == nil && o.Err == nil {
			return o.Offset
		}
		return -1
	}
	objects := func() int {
		names, err := filepath.Glob(store + "/*/*")
		must(t, err)
		return len(names)
	}
	value := func(i int64) string { return fmt.Sprintf("%200000d", i) } // five to a segment
	consume := func(next int64) {
		t.Helper()
		for cl := connect(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())); next < records; must(t, ctx.Err()) {
			for _, r := range cl.PollFetches(ctx).Records() {
				if string(r.Value) != value(next) {
					t.Fatalf("offset %d is not record %d", r.Offset, next)
				}
				next++
			}
		}
	}
	configure := func(key, value string) error {
		results, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: key, Value: &value}}, "t")
		must(t, err)
		return results[0].Err
	}
	must(t, storagetest.ErrOf(adm.CreateTopic(ctx, 1, 1, map[string]*string{
		"remote.storage.enable": new("true"), "local.retention.bytes": new("1"), "retention.ms": new("-1"), "segment.bytes": new("1048576"),
	}, "t")))
	produce := func() {
		for i := range int64(records) {
			must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(value(i)), Timestamp: time.UnixMilli(1000 + i%8)}).FirstErr())
		}
	}
	produce()
	await("only the active segment is local", func() bool { return offset(adm.ListLocalLogStartOffsets(ctx, "t")) == 15 })
	await("the last tiered offset", func() bool { return offset(adm.ListLatestRemoteOffsets(ctx, "t")) == 14 })
	await("a lookup by time", func() bool { return offset(adm.ListOffsetsAfterMilli(ctx, 1006, "t")) == 6 })
	consume(0)
	for key, value := range map[string]string{"cleanup.policy": "compact", "remote.storage.enable": "false", "remote.log.copy.disable": "true"} {
		if configure(key, value) == nil {
			t.Fatalf("%s=%s was accepted", key, value)
		}
	}

	// The new replica would keep all that it copied.
	must(t, configure("local.retention.bytes", "-1"))
	replicas := func() []int32 {
		topics, err := adm.ListTopics(ctx, "t")
		must(t, err)
		return topics["t"].Partitions[0].Replicas
	}
	moved := []int32{replicas()[0]%3 + 1}
	must(t, storagetest.ErrOf(adm.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"t": {0: moved}})))
	await("the reassignment", func() bool { return slices.Equal(replicas(), moved) })
	c.Kill(int(moved[0]))
	c.Restart(int(moved[0]))
	await("the new replica has only the tail", func() bool { return offset(adm.ListLocalLogStartOffsets(ctx, "t")) == 15 })
	consume(0)

	await("DeleteRecords removes a segment", func() bool {
		_, err := adm.DeleteRecords(ctx, kadm.Offsets{"t": {0: {Topic: "t", At: 7}}})
		return err == nil && objects() == 6
	})
	consume(7)
	must(t, configure("remote.log.delete.on.disable", "true"), configure("remote.storage.enable", "false"))
	await("turning tiering off removes all", func() bool { return objects() == 0 && offset(adm.ListStartOffsets(ctx, "t")) == 15 })
	must(t, configure("remote.storage.enable", "true"))
	produce()
	await("uploads resume", func() bool { return offset(adm.ListLatestRemoteOffsets(ctx, "t")) == 34 })
	must(t, storagetest.ErrOf(adm.DeleteTopic(ctx, "t")))
	await("deleting the topic removes all", func() bool { return objects() == 0 })
}
