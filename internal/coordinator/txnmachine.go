package coordinator

import (
	"time"

	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/metadata"
)

// A txnMachine adapts a txn.Shard to the machine interface.
type txnMachine struct {
	*txn.Shard
	records []coordRecord // reused for the records of each effect
}

func (m *txnMachine) replay(e *coordEntry) error {
	return m.Replay(txn.Record{Key: e.key, Value: e.value})
}
func (*txnMachine) replayMarker(int64, int16, bool)    {} // this log has no transactional batches
func (m *txnMachine) loaded(now time.Time)             { m.Loaded(now) }
func (m *txnMachine) unload()                          { m.Unload() }
func (*txnMachine) onImage(time.Time, *metadata.Delta) {}
func (m *txnMachine) nextTimer() (time.Time, bool)     { return m.NextTimer() }
func (m *txnMachine) tick(now time.Time) effect        { return m.effect(m.Tick(now)) }

func (m *txnMachine) effect(e txn.Effect) effect {
	m.records = m.records[:0]
	for _, r := range e.Records {
		m.records = append(m.records, coordRecord{r.Key, r.Value})
	}
	return effect{records: m.records, then: e.Then, sync: e.Sync}
}
