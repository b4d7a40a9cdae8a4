package simulation

import (
	"slices"

	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// produceChecked is produce with acks=all, and checks at the moment of the acknowledgement that the whole ISR has the record.
// A later check would notice an early answer only if a failover then lost that very record.
func (w *workload) produceChecked(leader int32, topic string, p producer, text string) (int64, error) {
	before := w.openLogs(topic)
	offset, err := w.produce(leader, topic, p, text)
	after := w.openLogs(topic)
	if err != nil || after[leader].log == nil || after[leader] != before[leader] {
		return offset, err
	}
	// The leader learns of a smaller ISR before any image shows it. A log that was opened again may have lost its end.
	for _, f := range after[leader].partition.Followers() {
		inSync := f.InSync && slices.Contains(w.partition(topic).ISR, f.ID)
		if own := after[f.ID]; inSync && own.log != nil && own == before[f.ID] && int64(own.log.EndOffset()) <= offset {
			w.t.Errorf("SAFETY: %s: broker %d acknowledged offset %d, but the log of the in-sync broker %d ends at %d",
				topic, leader, offset, f.ID, own.log.EndOffset())
		}
	}
	return offset, nil
}

type openLog struct {
	partition *replica.Partition
	log       *storage.Log
}

// openLogs returns the replicas of a topic on the brokers that run.
func (w *workload) openLogs(topic string) map[int32]openLog {
	logs := map[int32]openLog{}
	for _, id := range w.partition(topic).Replicas {
		n := w.node(id)
		if n == nil {
			continue
		}
		if p := n.Replicas().Partition(topic, 0); p != nil {
			logs[id] = openLog{p, p.Log()}
		}
	}
	return logs
}
