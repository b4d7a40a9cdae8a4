package coordinator

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// In each seed, one producer commits and aborts transactions on several partitions. Some aborted ones leave no marker, as after an
// unclean election. A consumer of committed records must get those of the committed transactions, and no others. keeps I10
func TestLostMarkerHistories(t *testing.T) {
	plan := seeds.Plan{Default: 20, CI: 200, Long: 500}
	const situation = "a write that had to wait for an abort"
	tally := seeds.NewTally(t, seeds.Bounds{situation: seeds.AtLeast(0.5)})
	for _, seed := range plan.List() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				guardtest.Expect(t, guard.HangingTransaction)
				h := newProducerHistory(t, seed)
				for range 12 {
					h.transact()
					h.checkRecords()
				}
				tally.Add(map[string]bool{situation: h.refusals > 0})
			})
		})
	}
}

var historyTopics = []string{"a", "b", "c"}

type producerHistory struct {
	*broker
	random      *rand.Rand
	coordinator *Transactions
	producer    txn.Producer
	records     []writtenRecord
	refusals    int
}

type writtenRecord struct {
	partition *replica.Partition
	offset    storage.Offset
	committed bool
}

func newProducerHistory(t *testing.T, seed uint64) *producerHistory {
	h := &producerHistory{broker: newBroker(t, vfs.NewMem(), "data", storage.DefaultConfig()), random: rand.New(rand.NewPCG(seed, 62))}
	for _, topic := range historyTopics {
		h.createTopic(topic, 1)
	}
	h.createTopic(TransactionsTopic, 1)
	h.coordinator = h.startTransactions(t)
	h.restartProducer()
	return h
}

func (h *producerHistory) restartProducer() {
	request := txn.Init{TransactionalID: "app", TimeoutMs: 60_000, ProducerID: -1, ProducerEpoch: -1}
	got := h.coordinator.InitProducerID(h.t.Context(), request)
	must.Succeed(h.t, kerr.ErrorForCode(got.Code))
	h.producer = txn.Producer{TransactionalID: "app", ID: got.ProducerID, Epoch: got.ProducerEpoch}
}

// transact runs one transaction. It loses the markers by keeping the transaction from the coordinator.
func (h *producerHistory) transact() {
	markersAreLost := h.random.IntN(3) == 0
	commit := !markersAreLost && h.random.IntN(3) > 0
	for range 1 + h.random.IntN(3) {
		topic := historyTopics[h.random.IntN(len(historyTopics))]
		if !markersAreLost {
			h.verify(topic)
		}
		partition := h.replicas.Partition(topic, 0)
		writeInTransaction(partition, h.producer)
		h.records = append(h.records, writtenRecord{partition, partition.Log().EndOffset() - 1, commit})
	}
	if markersAreLost {
		h.restartProducer()
		return
	}
	ended := h.coordinator.EndTxn(h.t.Context(), txn.End{Producer: h.producer, Commit: commit, Version: txn.V2})
	must.Succeed(h.t, kerr.ErrorForCode(ended.Code))
	h.producer.Epoch = ended.ProducerEpoch
	synctest.Wait() // for the markers
}

// verify asks as a leader does before a write, and once more if the producer is told to retry.
func (h *producerHistory) verify(topic string) {
	partitions := []kmeta.TxnPartitions{{Topic: topic, PartitionIDs: []int32{0}}}
	ask := func() int16 { return h.coordinator.VerifyWrite(h.t.Context(), h.producer, partitions, true, nil)[0] }
	code := ask()
	if code == kerr.ConcurrentTransactions.Code {
		h.refusals++
		code = ask()
	}
	if code != 0 {
		h.t.Fatalf("LIVENESS: %+v may not write to %s: %v", h.producer, topic, kerr.ErrorForCode(code))
	}
}

func (h *producerHistory) checkRecords() {
	for _, r := range h.records {
		log := r.partition.Log()
		state, _ := log.Producers().Get(h.producer.ID)
		open := state.CurrentTxnStart >= 0 && state.CurrentTxnStart <= r.offset
		aborted := len(must.Get(log.AbortedTransactions(r.offset, r.offset+1))) > 0
		if visible := !open && !aborted; visible != r.committed {
			h.t.Fatalf("SAFETY: offset %d of %s: committed %t, open %t, aborted %t", r.offset, log.Partition(), r.committed, open, aborted)
		}
	}
}
