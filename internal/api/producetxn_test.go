package api

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/wire"
)

// agreeingCoordinator admits one partition to any transaction.
type agreeingCoordinator struct{}

func (agreeingCoordinator) VerificationEnabled() bool                                  { return true }
func (agreeingCoordinator) Recovering(context.Context, *replica.Partition, int64) bool { return false }
func (agreeingCoordinator) VerifyWrite(context.Context, txn.Producer, []kmeta.TxnPartitions, bool, func()) []int16 {
	return []int16{codeNone}
}

type ignoreProduced struct{ Observer }

func (ignoreProduced) Produced(*metadata.Topic, int64) {}

// A partition can get its leader while the coordinator is asked about the request's other partitions.
func TestUnverifiedBatchIsNotAppended(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	fs := vfs.NewMem()
	must(logdir.Format(fs, "data", logdir.Meta{ClusterID: "4L6g3nShT-eMCtK--X86sw", NodeID: 1, DirectoryID: kmeta.RandomUUID()}, nil))
	logs, err := logdir.OpenManager(logdir.ManagerOptions{
		FS: fs, Dirs: []string{"data"}, NodeID: 1, RecoveryThreads: 1,
	})
	must(err)
	defer func() { must(logs.Close(-1)) }()
	replicas := replica.NewManager(replica.Options{
		NodeID: 1, Logs: logs,
		ConfigFor: func(*metadata.Image, string) storage.Config { return storage.DefaultConfig() },
		MinISR:    func(*metadata.Image, string) int { return 1 },
	})
	defer replicas.Close()

	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Attributes = 7, 0, 0, record.AttrTransactional
	b.Add(record.Record{Timestamp: time.Now().UnixMilli()})
	batch, err := b.Batch(nil)
	must(err)
	id := kmeta.RandomUUID()
	created, elected := []kmeta.Record{&kmeta.TopicRecord{Name: "t", TopicID: id}}, []kmeta.Record(nil)
	topic := kmsg.ProduceRequestTopic{Topic: "t"}
	for i, before := range []struct{ replica, leader int32 }{{1, 1}, {1, -1}, {2, 2}} {
		on, dirs := []int32{before.replica}, make([]kmeta.UUID, 1)
		created = append(created, &kmeta.PartitionRecord{PartitionID: int32(i), TopicID: id, Replicas: on, ISR: on, Leader: before.leader, Directories: dirs})
		change := kmeta.NewPartitionChangeRecord()
		change.TopicID, change.PartitionID, change.Leader, change.Replicas, change.ISR, change.Directories = id, int32(i), 1, []int32{1}, []int32{1}, dirs
		elected = append(elected, change)
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(i), Records: batch})
	}
	replayer := metadata.NewReplayer(metadata.Empty())
	apply := func(records []kmeta.Record, offset storage.Offset) *metadata.Image {
		img, delta, err := replayer.Replay(records, offset, 1)
		must(err)
		must(replicas.Apply(img, delta))
		return img
	}
	m := kmsg.ProduceRequest{Version: produceAddsMin, TransactionID: kmsg.StringPtr("x"), Acks: -1, Topics: []kmsg.ProduceRequestTopic{topic}}
	req := wire.NewRequest(m.Key(), m.Version, nil, m.AppendTo(nil))
	h := &Data{Replicas: replicas, Transactions: agreeingCoordinator{}, Observer: ignoreProduced{}}

	img := apply(created, 4)
	checks := h.checkTransaction(t.Context(), req, img, nil)
	apply(elected, 7)
	w := walkProduce(req)
	w.nextTopic()
	for i, want := range []int16{codeNone, codeNotLeaderOrFollower, codeNotLeaderOrFollower} {
		w.nextPartition()
		if got := h.produce(t.Context(), req, &w, w.find(img), checks[i], nil); got.code != want {
			t.Errorf("partition %d: code %d, want %d", i, got.code, want)
		}
	}
}

// The coordinator is asked about one epoch, so a batch of another would go in unverified. Kafka refuses such a request too.
func TestTransactionalBatchesHaveOneProducerAndEpoch(t *testing.T) {
	for second, want := range map[txn.Producer]int16{
		{ID: 7, Epoch: 1}: codeNone, {ID: 7, Epoch: 0}: codeInvalidProducerIDMapping, {ID: 8, Epoch: 1}: codeInvalidProducerIDMapping,
	} {
		topic := kmsg.ProduceRequestTopic{Topic: "t"}
		for i, p := range []txn.Producer{{ID: 7, Epoch: 1}, second} {
			b := record.NewBuilder()
			b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Attributes = p.ID, p.Epoch, 0, record.AttrTransactional
			b.Add(record.Record{})
			batch, err := b.Batch(nil)
			if err != nil {
				t.Fatal(err)
			}
			topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(i), Records: batch})
		}
		m := kmsg.ProduceRequest{Version: produceAddsMin, TransactionID: new("x"), Acks: -1, Topics: []kmsg.ProduceRequestTopic{topic}}
		if code, _, err := surveyProduce(wire.NewRequest(m.Key(), m.Version, nil, m.AppendTo(nil))); code != want || err != nil {
			t.Errorf("with %+v: code %d and %v, want %d", second, code, err, want)
		}
	}
}
