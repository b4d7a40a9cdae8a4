package storage

// SaveAllEpochs also writes a leader epoch that has no records.
func (l *Log) SaveAllEpochs() error { return l.epochs.save(l.EndOffset() + 1) }

var FailureMarkName = markRules[failureMark].file

// These come from packages that import this one. The external tests set them for the internal ones.
var (
	Consume          func(l *Log, committed bool) ([]Offset, error)
	ExplainRetention func(*Log) any
	// Damage returns what a scrub finds.
	Damage func(*Log) (found []string, _ error)
)

func (s *Segment) IndexesLoaded() bool { return s.idx.Load() != nil }
