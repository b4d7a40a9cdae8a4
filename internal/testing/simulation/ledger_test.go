package simulation

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
)

const (
	ledgerTopic = "ledger"
	// ledgerRecords are written in each transaction, slowly enough that it spans segments.
	ledgerRecords = 4
)

// A fate is what the producer has done about a transaction. Any other is open or aborted, and no reader may see it.
type fate int

const (
	commitAsked fate = iota + 1
	commitAcknowledged
)

// A ledger is a topic with an awkward transactional producer and a read_committed consumer. Every record has a key of its own,
// so compaction removes only those that were aborted.
type ledger struct {
	*workload
	mu    sync.Mutex
	fates map[string]fate // by the transaction's name, which is the value of its records
}

// ledgerClients creates the topic, which is compacted or tiered like the seed's shrinking topic.
func (w *workload) ledgerClients(shrinking string, replicas []int32) []func() func() {
	settings := map[string][]string{
		// The small segments make the cleaner work in several groups.
		compactedTopic: {"cleanup.policy=compact", "delete.retention.ms=3000", "min.cleanable.dirty.ratio=0.01",
			"internal.segment.bytes=400"},
		tieredTopic: {"remote.storage.enable=true", "local.retention.ms=1000", "remote.copy.lag.ms=500"},
	}
	w.must(w.create(ledgerTopic, replicas, append(settings[shrinking], "segment.ms=1000")...))
	l := &ledger{workload: w, fates: map[string]fate{}}
	return []func() func(){l.write, l.read}
}

func (l *ledger) decide(name string, f fate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fates[name] = f
}

func (l *ledger) fate(name string) fate {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.fates[name]
}

func (l *ledger) coordinator() int32 { return l.leader(coordinator.TransactionsTopic) }

// write commits every second transaction. It aborts the others in turn by itself, after a late copy of its last commit request,
// and by a successor, whom it then tries to outlive as a zombie.
func (l *ledger) write() func() {
	var p, lastCommit producer
	err := fmt.Errorf("%s has no producer yet", ledgerTopic)
	for n := 0; l.pause(100); n++ {
		if err != nil {
			p, err = l.initProducer(l.coordinator(), new(ledgerTopic))
			lastCommit = producer{}
			continue
		}
		name := fmt.Sprint("txn", n)
		if err = l.writeRecords(p, name); err != nil {
			continue
		}
		switch n % 4 {
		case 0, 2:
			lastCommit = p
			l.decide(name, commitAsked)
			if err = l.endTransactionChecked(&p, true, ledgerTopic); err == nil {
				l.decide(name, commitAcknowledged)
			}
		case 1:
			if late := lastCommit; late.transaction != nil {
				_ = l.endTransaction(l.coordinator(), &late, true) // whatever it answers, readers must not see this transaction
			}
			err = l.endTransactionChecked(&p, false, ledgerTopic)
		case 3:
			zombie := p
			if p, err = l.initProducer(l.coordinator(), new(ledgerTopic)); err == nil {
				zombie.sequence = ledgerRecords
				_, _ = l.produce(l.leader(ledgerTopic), ledgerTopic, zombie, name+"/zombie="+name) // likewise
				_ = l.endTransaction(l.coordinator(), &zombie, true)
			}
		}
	}
	return func() {
		l.await("the last transaction of the ledger is ended", func() bool {
			_, err := l.initProducer(l.coordinator(), new(ledgerTopic))
			return err == nil
		})
	}
}

func (l *ledger) writeRecords(p producer, name string) error {
	for ; p.sequence < ledgerRecords; p.sequence++ {
		if _, err := l.produceChecked(l.leader(ledgerTopic), ledgerTopic, p, fmt.Sprintf("%s/%d=%[1]s", name, p.sequence)); err != nil {
			return err
		}
		l.pause(400)
	}
	return nil
}

// read asks each replica in turn for the newest records, and for a few of the oldest that it has not read again yet.
func (l *ledger) read() func() {
	var newest, again int64
	for turn := 0; l.pause(150) && !l.t.Failed(); turn++ {
		replicas := append(slices.Clone(l.partition(ledgerTopic).Replicas), l.leader(ledgerTopic))
		broker := replicas[turn%len(replicas)]
		_, newest = l.readFrom(broker, newest, 1<<20)
		if _, again = l.readFrom(broker, again, 400); again >= newest {
			again = 0
		}
	}
	return func() {
		l.checkWhole()
		l.checkWholeReplicas()
	}
}

// checkWholeReplicas compares what each replica has derived from its log with a scan that includes the remote segments.
func (l *ledger) checkWholeReplicas() {
	l.await("each replica of the ledger can be read", func() bool {
		for id, own := range l.openLogs(ledgerTopic, 0) {
			if own.log == nil {
				return false
			}
			records, err := readLog(own.log, own.log.StartOffset())
			if err != nil || l.checkAborts(id, own.log, records) != nil {
				return false
			}
			if !own.log.Config().Compact { // decode omits the empty batches that keep a producer's state
				l.checkProducers(id, own.log, records)
			}
		}
		return true
	})
}

// checkWhole reads all of the topic: each transaction is there whole or not at all, and whole if its commit was acknowledged.
func (l *ledger) checkWhole() {
	counts, next := map[string]int{}, int64(0)
	l.await("a consumer has read all of the ledger", func() bool {
		end, err := l.latest(l.leader(ledgerTopic), ledgerTopic)
		var records []stored
		records, next = l.readFrom(l.leader(ledgerTopic), next, 1<<20)
		for _, r := range records {
			counts[r.value]++
		}
		return (err == nil && next >= end) || l.t.Failed()
	})
	for name, f := range l.fates {
		if n := counts[name]; n != ledgerRecords && (n != 0 || f == commitAcknowledged) {
			l.violation("a read_committed consumer sees %d of the %d records of %s; acknowledged: %t", n, ledgerRecords, name, f == commitAcknowledged)
		}
	}
}

// readFrom checks one fetch, and returns what a consumer would deliver and the offset of the next fetch.
func (l *ledger) readFrom(broker int32, offset int64, bytes int32) ([]stored, int64) {
	r, err := l.fetch(broker, ledgerTopic, offset, func(req *kmsg.FetchRequest) {
		req.IsolationLevel, req.Topics[0].Partitions[0].PartitionMaxBytes = 1, bytes
	})
	if err != nil {
		return nil, offset
	}
	records, end, err := decode(r.RecordBatches)
	if err != nil {
		l.t.Errorf("SAFETY: %s: %v", ledgerTopic, err)
	}
	records = withoutAborted(records, r.AbortedTransactions)
	for _, r := range records {
		if l.fate(r.value) == 0 || strings.HasSuffix(r.key, "zombie") {
			l.t.Errorf("SAFETY: broker %d gives a read_committed consumer %+v, which is open or aborted", broker, r)
		}
	}
	return records, max(offset, end)
}

// withoutAborted drops markers, and a producer's records from the first offset of an aborted transaction up to its marker.
func withoutAborted(records []stored, aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction) (delivered []stored) {
	aborting := map[int64]bool{}
	for _, r := range records {
		aborted = slices.DeleteFunc(aborted, func(t kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			if t.FirstOffset <= r.offset {
				aborting[t.ProducerID] = true
			}
			return t.FirstOffset <= r.offset
		})
		switch {
		case r.marker && r.value == "ABORT":
			delete(aborting, r.producer)
		case !r.marker && !aborting[r.producer]:
			delivered = append(delivered, r)
		}
	}
	return delivered
}
