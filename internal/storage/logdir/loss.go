package logdir

import (
	"fmt"
	"maps"

	"github.com/quire-log/quire/internal/storage"
)

// A Shortfall is what a partition's files lacked when its log was opened.
type Shortfall struct {
	Kind ShortfallKind
	// HighWatermark is the one that was stored for the partition at that time, or -1. It can lag.
	HighWatermark Offset
}

// A ShortfallKind says how much is known to be lost.
type ShortfallKind uint8

const (
	// NoLoss means that the files show none. After an unclean shutdown they may still lack their last records.
	NoLoss ShortfallKind = iota
	// LostUnflushed means that the log ends below its high watermark, and that an unclean shutdown explains it.
	LostUnflushed
	// LostFlushed means that the log lacks records that were on disk, or that it has the loss mark.
	LostFlushed
	// LostLog means that the partition has no open log, or that its log had to be created although the partition is not new.
	LostLog
)

// Shortfall returns what the partition has lost.
func (lt *logTable) Shortfall(tp TopicPartition) Shortfall {
	lt.mu.RLock()
	defer lt.mu.RUnlock()
	if h := lt.logs[tp]; h != nil {
		return h.loss
	}
	return Shortfall{LostLog, lt.storedWatermark(tp)}
}

// mergeWatermarks returns the high watermarks that directories have stored. A partition that one of them holds gets that directory's or
// none, because another may still have that of a deleted topic with the same name.
func mergeWatermarks(dirs []*dataDir) map[TopicPartition]Offset {
	merged := map[TopicPartition]Offset{}
	for _, d := range dirs {
		maps.Copy(merged, d.checkpoints[highWatermarks].entries)
	}
	for _, d := range dirs {
		for _, f := range d.found.live {
			delete(merged, f.tp)
			if hw, ok := d.checkpoints[highWatermarks].entries[f.tp]; ok {
				merged[f.tp] = hw
			}
		}
	}
	return merged
}

// storedWatermark returns -1 if there is none. mu is held.
func (lt *logTable) storedWatermark(tp TopicPartition) Offset {
	if hw, ok := lt.storedWatermarks[tp]; ok {
		return hw
	}
	return -1
}

// forgetWatermark drops the high watermark that d has stored for a stray. The next log of that name has not lost those records.
func (lt *logTable) forgetWatermark(d *dataDir, tp TopicPartition) {
	d.mu.Lock()
	hw, listed := d.checkpoints[highWatermarks].entries[tp]
	d.mu.Unlock()
	lt.mu.Lock()
	defer lt.mu.Unlock()
	if listed && lt.logs[tp] == nil && lt.storedWatermarks[tp] == hw { // otherwise it is that of a log in another directory
		delete(lt.storedWatermarks, tp)
	}
}

// reportIfShorter raises an event if a log that was just opened ends before records that it is known to have had. After a crash, only the
// stored high watermark shows that: a truncation may have been under way, which leaves the recovery point too high.
// It must be that of the log's own directory, because another may still have that of a deleted topic with the same name.
func (m *Manager) reportIfShorter(d *dataDir, l *storage.Log, stoppedCleanly bool, recoveryPoint Offset) {
	d.mu.Lock()
	formerEnd := d.checkpoints[highWatermarks].entries[l.Partition()]
	d.mu.Unlock()
	when := "which were committed before the node stopped, and perhaps later ones"
	if stoppedCleanly {
		formerEnd, when = recoveryPoint, "which they had at the last shutdown"
	}
	if end := l.EndOffset(); end < formerEnd {
		cause := fmt.Sprintf("its files lack the offsets %d to %d, %s. "+
			"These are copied from another replica if there is one; otherwise they are lost", end, formerEnd-1, when)
		m.o.Events(storage.Event{Partition: l.Partition(), Kind: storage.EventLogShorter, Offset: end, End: formerEnd, Cause: cause})
	}
}

// shortfallOf examines a log that was just opened. mu is held.
func (m *Manager) shortfallOf(l *storage.Log) Shortfall {
	stored := m.storedWatermark(l.Partition())
	signs := lossSigns{
		marked:             l.LossMarked(),
		stoppedCleanly:     m.previousEpoch >= 0,
		belowHighWatermark: l.EndOffset() < stored,
		belowRecoveryPoint: l.LostFlushed(),
	}
	return Shortfall{signs.kind(), stored}
}

// lossSigns are what a start finds of a log.
type lossSigns struct {
	marked             bool // it has the loss mark
	stoppedCleanly     bool
	belowHighWatermark bool // it ends before the one that was stored
	belowRecoveryPoint bool // it ends before the one that was stored, or has no segment
}

// kind judges the signs. In the table a dot means either, and the first row that matches decides.
//
//	marked   stoppedCleanly   belowHighWatermark   belowRecoveryPoint   kind
//	yes      .                .                    .                    LostFlushed
//	no       .                yes                  yes                  LostFlushed
//	no       yes              yes                  no                   LostFlushed
//	no       yes              no                   yes                  LostFlushed
//	no       no               yes                  no                   LostUnflushed
//	no       no               no                   yes                  NoLoss
//	no       .                no                   no                   NoLoss
//
// The last row but one is what a crash during a truncation leaves.
func (s lossSigns) kind() ShortfallKind {
	switch {
	case s.marked, s.belowHighWatermark && s.belowRecoveryPoint:
		return LostFlushed
	case s.stoppedCleanly && (s.belowHighWatermark || s.belowRecoveryPoint):
		return LostFlushed
	case s.belowHighWatermark:
		return LostUnflushed
	}
	return NoLoss
}

// setShortfall replaces the loss of an open log. The caller holds tp's stripe.
func (lt *logTable) setShortfall(tp TopicPartition, loss Shortfall) {
	lt.mu.Lock()
	defer lt.mu.Unlock()
	lt.logs[tp].loss = loss
}
