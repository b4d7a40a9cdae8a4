package storage

import "crypto/rand"

// A Revision tells a reader whether the batches that it read earlier are still in the log. It is not stored, so a log that
// returns from a snapshot of its disk cannot repeat one. keeps I27
type Revision struct {
	Opened      string // random; new each time that the log is opened
	Truncations uint64
	Rewrites    uint64 // replacements of segments, and changes of Config.Filter
}

// Revision returns the current revision. Appends and a rising log start offset do not change it.
func (l *Log) Revision() Revision {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.opened == "" {
		l.opened = rand.Text()
	}
	return Revision{Opened: l.opened, Truncations: l.truncations.Load(), Rewrites: l.rewrites.Load()}
}
