package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// An isrWatch begins before a request, and checks at the moment of its acknowledgement that the whole ISR has what was written.
// A later check would notice an early answer only if a failover then lost that very write.
type isrWatch struct {
	*workload
	topic  string
	index  int32
	leader int32
	before map[int32]openLog
	from   storage.Offset // the end of the leader's log before the request
}

func (w *workload) watchISR(leader int32, topic string, index int32) isrWatch {
	i := isrWatch{workload: w, topic: topic, index: index, leader: leader, before: w.openLogs(topic, index)}
	if log := i.before[leader].log; log != nil {
		i.from = log.EndOffset()
	}
	return i
}

// inSync returns the logs that must have the write. It is empty if the leader has changed.
func (i isrWatch) inSync() map[int32]*storage.Log {
	after := i.openLogs(i.topic, i.index)
	own := after[i.leader]
	if own.log == nil || own != i.before[i.leader] || own.leader != i.leader {
		return nil
	}
	logs, isr := map[int32]*storage.Log{}, i.partitionAt(i.topic, i.index).ISR
	if slices.Contains(isr, i.leader) { // it may not know yet that it was deposed
		logs[i.leader] = own.log
	}
	// The leader learns of a smaller ISR before any image shows it. A log that was opened again may have lost its end.
	for _, f := range own.partition.Followers() {
		inSync := f.InSync && slices.Contains(isr, f.ID)
		if log := after[f.ID].log; inSync && log != nil && log == i.before[f.ID].log {
			logs[f.ID] = log
		}
	}
	return logs
}

func (i isrWatch) expect(what string, has func(*storage.Log) bool) {
	for id, log := range i.inSync() {
		if !has(log) {
			i.t.Errorf("SAFETY: %s-%d: %s is acknowledged, but the in-sync broker %d lacks it; its log ends at %d, and %d leads",
				i.topic, i.index, what, id, log.EndOffset(), i.leader)
		}
	}
}

func (i isrWatch) expectOffset(offset int64) {
	i.expect(fmt.Sprint("offset ", offset), func(log *storage.Log) bool { return int64(log.EndOffset()) > offset })
}

// expectState expects a coordinator's record that matches, among those that the leader has appended since the watch began.
func (i isrWatch) expectState(what string, kind kmeta.Log, match func(kmeta.Key, kmeta.Value) bool) {
	log := i.inSync()[i.leader]
	if log == nil || i.partitionAt(i.topic, i.index).LeaderEpoch != i.before[i.leader].epoch {
		return
	}
	records, err := readLog(log, i.from)
	if err != nil {
		return // the disk fails, or the log was pruned
	}
	found := slices.IndexFunc(records, func(r stored) bool {
		key, err := kmeta.ReadKey(kind, []byte(r.key))
		if err != nil {
			return false
		}
		value, _, err := kmeta.ReadVersioned(key, []byte(r.value))
		return err == nil && match(key, value)
	})
	i.expect(what, func(log *storage.Log) bool { return found >= 0 && int64(log.EndOffset()) > records[found].offset })
}

// produceChecked is produce with acks=all or to a sole replica, and checks that the ISR has the record.
func (w *workload) produceChecked(leader int32, topic string, p producer, text string) (int64, error) {
	watch := w.watchISR(leader, topic, 0)
	offset, err := w.produce(leader, topic, p, text)
	if err == nil {
		watch.expectOffset(offset)
	}
	return offset, err
}

// endTransactionChecked ends a transaction that has written to the topics. The ISR must have a commit when EndTxn is answered,
// and each marker when the coordinator calls the transaction complete. An abort may have happened before, by a timeout.
func (w *workload) endTransactionChecked(p *producer, commit bool, topics ...string) error {
	broker := w.leader(coordinator.TransactionsTopic)
	state := w.watchISR(broker, coordinator.TransactionsTopic, 0)
	var markers []isrWatch
	for _, topic := range topics {
		markers = append(markers, w.watchISR(w.leader(topic), topic, 0))
	}
	if err := w.endTransaction(broker, p, commit); err != nil {
		return err
	}
	if commit {
		state.expectState("the commit of "+*p.transaction, kmeta.TransactionsLog, func(_ kmeta.Key, value kmeta.Value) bool {
			v := value.(*kmeta.TransactionLogValue)
			return v.ProducerID == p.id && v.ProducerEpoch == p.epoch && txn.State(v.TransactionStatus) == txn.PrepareCommit
		})
	}
	// The producer does not wait for the markers, so that its next transaction races with them.
	ended := *p
	w.running.Go(func() {
		if w.awaitCompletion(broker, ended) {
			for _, watch := range markers {
				watch.expect("the marker of "+*ended.transaction, func(log *storage.Log) bool {
					known, _ := log.Producers().Get(ended.id)
					return known.ProducerEpoch >= ended.epoch
				})
			}
		}
	})
	return nil
}

// awaitCompletion reports whether the coordinator has got past the markers of a transaction that was decided.
func (w *workload) awaitCompletion(broker int32, p producer) bool {
	for delay := time.Duration(5); w.pause(delay); delay *= 2 {
		req := &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{*p.transaction}}
		resp, err := req.RequestWith(w.ctx, route{w.cluster, broker})
		if err != nil || resp.TransactionStates[0].ErrorCode != 0 {
			return false
		}
		if s := resp.TransactionStates[0]; s.ProducerEpoch > p.epoch || !strings.HasPrefix(s.State, "Prepare") {
			return true
		}
	}
	return false
}

// An openLog is a replica in one leader epoch.
type openLog struct {
	partition *replica.Partition
	log       *storage.Log
	leader    int32
	epoch     replica.Epoch
}

// openLogs returns the replicas of a partition on the brokers that run.
func (c *cluster) openLogs(topic string, index int32) map[int32]openLog {
	logs := map[int32]openLog{}
	for _, id := range c.partitionAt(topic, index).Replicas {
		n := c.node(id)
		if n == nil {
			continue
		}
		if p := n.Replicas().Partition(topic, index); p != nil {
			leader, epoch := p.Leader()
			logs[id] = openLog{p, p.Log(), leader, epoch}
		}
	}
	return logs
}
