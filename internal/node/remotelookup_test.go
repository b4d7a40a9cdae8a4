package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/kafkatest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

const storeDelay = 100 * time.Millisecond

type distantStore struct{ objectstore.Store }

func (s distantStore) Read(ctx context.Context, key string, pos int64, parts ...[]byte) error {
	time.Sleep(storeDelay)
	return s.Store.Read(ctx, key, pos, parts...)
}

func TestALookupByTimeReadsTieredPartitionsSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, threads = 12, 4
		o := Options{FS: vfs.NewMem(), Properties: local(
			"remote.log.storage.system.enable", "true", "remote.log.storage.url", "file:///store", "remote.log.reader.threads", "4",
			"rlmm.config.remote.log.metadata.topic.num.partitions", "1", "log.retention.check.interval.ms", "10000",
		)}
		must.Succeed(t, o.FS.MkdirAll("/store", 0o755))
		o.Hooks.OpenRemoteStore = func(address string) (objectstore.Store, error) {
			store, err := objectstore.Open(address, o.FS)
			return distantStore{store}, err
		}
		n, c := simulatedNode(t, o)
		c.topic("t", partitions, "remote.storage.enable", "true", "local.retention.ms", "1000")
		topic := kmsg.ListOffsetsRequestTopic{Topic: "t"}
		var batches [][]byte
		for p := range int32(partitions) {
			topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p})
			batches = append(batches, pack(t, nil, "v"))
		}
		c.ask(kafkatest.Produce(9, "t", [16]byte{}, -1, batches...))
		for p := range int32(partitions) {
			must.Succeed(t, n.broker.replicas.Partition("t", p).Log().Roll())
		}
		time.Sleep(5 * time.Minute)

		began := time.Now()
		resp := c.ask(&kmsg.ListOffsetsRequest{Version: 3, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{topic}})
		for i, p := range resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions {
			if int(p.Partition) != i || p.ErrorCode != 0 || p.Offset != 0 {
				t.Errorf("partition %d: %+v", i, p)
			}
		}
		const inTurn = partitions * 2 * storeDelay // a manifest and a block each
		if took := time.Since(began); took < inTurn/threads || took > inTurn/2 {
			t.Errorf("%d threads took %v for lookups of %v in all", threads, took, inTurn)
		}
	})
}

func TestLookupsInHugeBatchesTakeTurns(t *testing.T) {
	n := dataNode(t, "")
	for batchBytes, want := range map[int64]int{1 << 20: 10, memory.Limit() / 40: 2, memory.Limit(): 1} {
		if got := n.broker.lookupsAtOnce(batchBytes); got != want {
			t.Errorf("with batches of %d bytes, %d lookups run at once, want %d", batchBytes, got, want)
		}
	}
}
