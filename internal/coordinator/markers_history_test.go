package coordinator

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// Each seed ends transactions on a leader with a slow disk and a slow follower, and sends a marker again whenever its request has timed
// out. When a marker is confirmed, the follower has it. An abort marker, and any marker of a durable log, is also synced by then.
// Some markers are those of the producer's next transaction, as after the loss of a marker. They must not commit the record. keeps I10
func TestMarkerHistories(t *testing.T) {
	if !invariants.Enabled {
		t.Skip("slow fsyncs on a fake clock need the tag invariants")
	}
	plan := seeds.Plan{Default: 20, CI: 200, Long: 500}
	const situation = "a marker that was sent again"
	tally := seeds.NewTally(t, seeds.Bounds{situation: seeds.AtLeast(0.5)})
	for _, seed := range plan.List() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				guardtest.Expect(t, guard.HangingTransaction)
				h, repeated := newMarkerHistory(t, seed), 0
				for producer := range int64(10) {
					repeated += h.endTransaction(producer)
				}
				tally.Add(map[string]bool{situation: repeated > 0})
			})
		})
	}
}

type markerHistory struct {
	*broker
	random      *rand.Rand
	disk        *vfs.Mem
	coordinator *Transactions
	partition   *replica.Partition
}

func newMarkerHistory(t *testing.T, seed uint64) *markerHistory {
	h, config := &markerHistory{random: rand.New(rand.NewPCG(seed, 61)), disk: vfs.NewMem()}, storage.DefaultConfig()
	if seed%2 == 0 {
		config.FlushMessages = 1
	}
	syncTime := time.Duration(h.random.IntN(8)) * time.Millisecond
	h.broker = newBroker(t, storagetest.SlowSyncFS{FS: h.disk, Delay: func(string) time.Duration { return syncTime }}, "data", config)
	h.createTopic("t", 1, 2)
	h.coordinator, h.partition = h.startTransactions(t), h.replicas.Partition("t", 0)
	return h
}

// endTransaction writes a transaction, and sends its marker until that is confirmed. It returns how often it sent it again.
func (h *markerHistory) endTransaction(producer int64) (repeated int) {
	builder := record.NewBuilder()
	builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence, builder.Attributes = producer, 0, 0, record.AttrTransactional
	builder.Add(record.Record{Timestamp: time.Now().UnixMilli()})
	batch, err := builder.Batch(nil)
	must.Succeed(h.t, err)
	_, err = h.partition.AppendInEpoch(-1, batch, 1, storage.AppendOptions{Origin: storage.FromCoordinator})
	must.Succeed(h.t, err)
	m := marker{producer: coordProducer{id: producer}, commit: h.random.IntN(2) == 0, version: txn.V1}
	if h.random.IntN(2) == 0 {
		m.producer.epoch, m.version = 1, txn.V2
	}
	ownMarkerIsLost := m.version == txn.V2 && h.random.IntN(4) == 0
	if ownMarkerIsLost {
		m.producer.epoch += 1 + int16(h.random.IntN(2))
	}
	offset := record.Batch(batch).LastOffset()
	for ; !h.send(m, offset+1); m.resent = true {
		repeated++
	}
	aborts, err := h.partition.Log().AbortedTransactions(offset, offset+1)
	must.Succeed(h.t, err)
	if aborted := len(aborts) > 0; aborted != (!m.commit || ownMarkerIsLost) {
		h.t.Fatalf("SAFETY: the record at offset %d and epoch 0 has the aborts %v after %+v", offset, aborts, m)
	}
	return repeated
}

// send reports whether the marker was confirmed, and then checks the one at this offset. The follower fetches at a random time.
func (h *markerHistory) send(m marker, offset storage.Offset) (confirmed bool) {
	log, lag := h.partition.Log(), time.Duration(h.random.IntN(30))*time.Millisecond
	follower := time.AfterFunc(lag, func() {
		_, epoch := h.partition.Leader()
		fetch := replica.FollowerFetch{BrokerID: 2, BrokerEpoch: -1, LeaderEpoch: epoch, Offset: log.EndOffset(), Time: time.Now()}
		if err := h.partition.RecordFetch(fetch); err != nil {
			h.t.Error(err)
		}
	})
	defer follower.Stop()
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(1+h.random.IntN(30))*time.Millisecond)
	defer cancel()
	request := m.encode([]storage.TopicPartition{log.Partition()})
	if err := h.coordinator.WriteMarkers(ctx, &request)[0]; err != nil {
		if ctx.Err() == nil {
			h.t.Fatal(err)
		}
		return false
	}
	if hw := h.partition.HighWatermark(); hw <= offset {
		h.t.Fatalf("SAFETY: the marker at offset %d is confirmed, but the high watermark is %d: %+v", offset, hw, m)
	}
	synced, err := storagetest.IsSynced(h.disk, "data", h.batchAt(offset))
	if must.Succeed(h.t, err); !synced && (log.Durable() || !m.commit) {
		h.t.Fatalf("SAFETY: the marker at offset %d is confirmed, but not synced: %+v", offset, m)
	}
	return true
}

func (h *markerHistory) batchAt(offset storage.Offset) []byte {
	data, err := h.partition.Log().Read(offset, storage.ReadOptions{MaxBytes: 1 << 20, Limit: offset + 1, MinOneBatch: true})
	must.Succeed(h.t, err)
	defer data.Release()
	region := data.Regions[0]
	batch := make([]byte, region.Len)
	_, err = region.File.ReadAt(batch, region.Pos)
	must.Succeed(h.t, err)
	return batch
}
