package quorum

import (
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/metafiles"
)

// A model is all that any node has ever shown as committed, and who led.
type model struct {
	batches []record.Batch
	states  map[Offset]modelState // at offset 0, and at the end of each batch
	written map[string]bool       // the values that have taken effect
	leaders map[Epoch]int32
}

// A modelState is the result of a plain replay.
type modelState struct {
	voters  []kmeta.QuorumVoter
	configs map[string]string
	// transaction is what configs becomes if the open transaction ends, or nil.
	transaction map[string]string
}

func newModel(voters []kmeta.QuorumVoter) model {
	first := modelState{voters: voters, configs: map[string]string{}}
	return model{states: map[Offset]modelState{0: first}, written: map[string]bool{}, leaders: map[Epoch]int32{}}
}

func (m *model) end() Offset {
	if len(m.batches) == 0 {
		return 0
	}
	return m.batches[len(m.batches)-1].LastOffset() + 1
}

func (m *model) last() modelState { return m.states[m.end()] }

func (m *model) has(b record.Batch) bool { return holds(metafiles.Log{Batches: m.batches}, b) }

// commit adds the next batch.
func (m *model) commit(b record.Batch) {
	before := m.last()
	s := modelState{before.voters, maps.Clone(before.configs), maps.Clone(before.transaction)}
	voters, err := metafiles.VotersIn(b)
	expectNoError(err)
	if voters != nil {
		s.voters = voters
	}
	var r record.Reader
	expectNoError(r.Reset(b, len(b)))
	for !b.IsControl() && r.Next() {
		value, _, err := kmeta.ReadValue(slices.Clone(r.Record().Value))
		expectNoError(err)
		s.replay(value)
	}
	for _, value := range s.configs {
		m.written[value] = true
	}
	m.batches = append(m.batches, b)
	m.states[m.end()] = s
}

func (s *modelState) replay(r kmeta.Record) {
	switch r := r.(type) {
	case *kmeta.BeginTransactionRecord:
		s.transaction = maps.Clone(s.configs)
	case *kmeta.EndTransactionRecord:
		s.configs, s.transaction = s.transaction, nil
	case *kmeta.AbortTransactionRecord:
		s.transaction = nil
	case *kmeta.ConfigRecord:
		if s.transaction != nil {
			s.transaction[r.Name] = *r.Value
		} else {
			s.configs[r.Name] = *r.Value
		}
	}
}
