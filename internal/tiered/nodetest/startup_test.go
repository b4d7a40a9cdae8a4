package nodetest

import (
	"bytes"
	"context"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/inprocess"
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/internal/tiered"
	"github.com/quire-log/quire/quiretest"
)

// pluginRecords are the records of a Kafka plug-in's upload of offset 0 of a topic's first partition. Their other numbers are 0 too.
func pluginRecords(topic string, id kadm.TopicID) (started, finished []byte) {
	const frameVersion, segmentRecord, updateRecord, version = 1, 0, 1, 0
	const noTags, noEpochs, noCustomMetadata, copyStarted, copyFinished = 0, 1, 0, 0, 1
	i32, i64, uuid := make([]byte, 4), make([]byte, 8), make([]byte, 16)
	segment := slices.Concat([]byte{byte(len(topic) + 1)}, []byte(topic), id[:], i32, []byte{noTags}, uuid, []byte{noTags})
	started = slices.Concat([]byte{frameVersion, segmentRecord, version}, segment, i64, i64, i32, i64, i64, []byte{noEpochs}, i32)
	finished = slices.Concat([]byte{frameVersion, updateRecord, version}, segment, i32, i64)
	return append(started, noCustomMetadata, copyStarted, noTags), append(finished, noCustomMetadata, copyFinished, noTags)
}

func TestRecordsThatOnlyAPluginCanReadAreRefused(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	dir, must := t.TempDir(), storagetest.Must
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	run := func(enable string, use func(*node.Node)) error {
		n, err := inprocess.Node(t, io.Discard, map[string]string{
			"log.dirs": dir, "log.segment.bytes": "1048576",
			"remote.log.storage.system.enable": enable, "remote.log.storage.url": "file://" + t.TempDir(),
		})
		if err == nil {
			defer func() { must(t, n.Close(ctx)) }()
			use(n)
		}
		return err
	}
	must(t, run("true", func(n *node.Node) {
		cl, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()), kgo.ClientID("__remote_log_metadata_client_1_producer"),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(20*time.Millisecond), kgo.UnknownTopicRetries(-1))
		must(t, err)
		defer cl.Close()
		adm := kadm.NewClient(cl)
		must(t, storagetest.ErrOf(adm.CreateTopic(ctx, 1, 1, nil, tiered.MetadataTopic)))
		topic, err := adm.CreateTopic(ctx, 1, 1, map[string]*string{"remote.storage.enable": new("true"), "remote.log.copy.disable": new("true")}, "orders")
		must(t, err)
		started, finished := pluginRecords("orders", topic.ID)
		for _, value := range [][]byte{started, finished} {
			must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: make([]byte, 600_000)}, &kgo.Record{Topic: tiered.MetadataTopic, Value: value}).FirstErr())
		}
	}))
	idle := func(*node.Node) {}
	must(t, run("true", idle)) // the plug-in's segment is still local too
	must(t, os.Remove(dir+"/orders-0/00000000000000000000.log"))
	must(t, os.Remove(dir+"/orders-0/"+logfile.SegmentList)) // as Kafka's local retention leaves it
	must(t, os.RemoveAll(dir+"/orders-0/"+logfile.SpareList))
	for _, enable := range []string{"true", "false", "true"} {
		if err := run(enable, idle); err == nil || !strings.Contains(err.Error(), ": orders.") {
			t.Errorf("with remote.log.storage.system.enable=%s: %v", enable, err)
		}
	}
}

// Under Kafka, remote.log.metadata.topic.retention.ms may have deleted the first records.
func TestMetadataTopicThatStartsAboveZero(t *testing.T) { tierWithoutFirstMetadataSegment(t, true) }

func TestTieringGoesOnAfterALossInTheMetadataTopic(t *testing.T) {
	// The lost segment may have the token of the store's owner, and the loss reaches the metadata a moment after the repair.
	guardtest.Expect(t, guard.ForeignStore)
	tierWithoutFirstMetadataSegment(t, false)
}

func tierWithoutFirstMetadataSegment(t *testing.T, byKafka bool) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	guardtest.Expect(t, guard.SkipRecord)
	dir, store, must := t.TempDir(), t.TempDir(), storagetest.Must
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	run := func(use func(*kgo.Client, *kadm.Client)) {
		n, err := inprocess.Node(t, io.Discard, map[string]string{
			"log.dirs": dir, "log.segment.bytes": "1048576",
			"remote.log.storage.system.enable": "true", "remote.log.storage.url": "file://" + store, "remote.log.manager.task.interval.ms": "20",
		})
		must(t, err)
		defer func() { must(t, n.Close(t.Context())) }()
		cl, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()), kgo.ClientID("__remote_log_metadata_client_1_producer"),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(20*time.Millisecond), kgo.UnknownTopicRetries(-1))
		must(t, err)
		defer cl.Close()
		use(cl, kadm.NewClient(cl))
	}
	twoSegments := func(cl *kgo.Client, topic string) {
		for range 2 {
			must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: make([]byte, 600_000)}).FirstErr())
		}
	}
	run(func(cl *kgo.Client, adm *kadm.Client) {
		must(t, storagetest.ErrOf(adm.CreateTopic(ctx, 1, 1, nil, tiered.MetadataTopic)))
		twoSegments(cl, tiered.MetadataTopic)
	})
	must(t, os.Remove(dir+"/"+tiered.MetadataTopic+"-0/00000000000000000000.log"))
	if byKafka {
		must(t, os.Remove(dir+"/"+tiered.MetadataTopic+"-0/"+logfile.SegmentList))
		must(t, os.RemoveAll(dir+"/"+tiered.MetadataTopic+"-0/"+logfile.SpareList))
		storagetest.RegisterKafka(t, vfs.OS(), dir)
	}
	run(func(cl *kgo.Client, adm *kadm.Client) {
		must(t, storagetest.ErrOf(adm.CreateTopic(ctx, 1, 1, map[string]*string{"remote.storage.enable": new("true")}, "t")))
		for twoSegments(cl, "t"); ; time.Sleep(10 * time.Millisecond) {
			listed, err := adm.ListLatestRemoteOffsets(ctx, "t")
			must(t, err)
			if o, ok := listed.Lookup("t", 0); ok && o.Err == nil && o.Offset == 0 {
				return
			}
		}
	})
}

func TestASecondClusterRefusesTheStore(t *testing.T) {
	guardtest.Require(t, guard.ForeignStore)
	store := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for range 2 {
		n := quiretest.Start(t, quiretest.With("remote.log.storage.system.enable", "true"),
			quiretest.With("remote.log.storage.url", "file://"+store), quiretest.With("remote.log.manager.task.interval.ms", "20"),
			quiretest.WithTopic("t", 1, "remote.storage.enable=true", "segment.bytes=1048576"))
		cl, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()), kgo.ProducerBatchCompression(kgo.NoCompression()))
		storagetest.Must(t, err)
		t.Cleanup(cl.Close)
		for range 2 { // the upload of a closed segment claims the store
			storagetest.Must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: make([]byte, 600_000)}).FirstErr())
		}
	}
	for guardtest.Fired(t, guard.ForeignStore) == 0 && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
}

func TestBrokenStoreIsLoggedAtTheStart(t *testing.T) {
	var log bytes.Buffer
	n, err := inprocess.Node(t, &log, map[string]string{
		"log.dirs":                         t.TempDir(),
		"remote.log.storage.system.enable": "true", "remote.log.storage.url": "file://" + t.TempDir() + "/unmounted",
	})
	storagetest.Must(t, err)
	if storagetest.Must(t, n.Close(t.Context())); strings.Count(log.String(), "mount its disk") != 1 {
		t.Error(&log)
	}
}
