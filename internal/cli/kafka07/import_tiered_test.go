package kafka07

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/quiretest"
)

func TestResumeDoesNotTakeASlowStoreForTheEnd(t *testing.T) {
	n := quiretest.Start(t,
		quiretest.With("remote.log.storage.system.enable", "true"), quiretest.With("remote.log.storage.url", "file://"+t.TempDir()),
		quiretest.With("remote.log.manager.task.interval.ms", "10"), quiretest.With("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
		quiretest.With("log.retention.check.interval.ms", "10"), quiretest.With("log.initial.task.delay.ms", "0"),
		quiretest.With("log.segment.bytes", "1048576"), quiretest.With("remote.log.manager.fetch.max.bytes.per.second", "1"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	i := &importer{topic: "t", conn: []kgo.Opt{kgo.SeedBrokers(n.Addr()), kgo.MetadataMinAge(10 * time.Millisecond)}}
	cl, err := kgo.NewClient(append(i.conn, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1))...)
	storagetest.Must(t, err)
	defer cl.Close()
	admin := kadm.NewClient(cl)
	storagetest.Must(t, storagetest.ErrOf(admin.CreateTopic(ctx, 1, 1, map[string]*string{"remote.storage.enable": new("true"), "local.retention.bytes": new("1")}, "t")))
	for range 2 {
		storagetest.Must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: make([]byte, 600_000)}).FirstErr())
	}
	for i.checkLocal(ctx, admin, 0, 0) == nil {
		time.Sleep(10 * time.Millisecond)
	}
	if _, _, err := i.lastWithin(ctx, admin, importJob{}, 0, 2, 10*time.Millisecond); err == nil || !strings.Contains(err.Error(), "remote storage") {
		t.Error(err)
	}
}
