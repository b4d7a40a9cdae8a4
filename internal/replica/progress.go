package replica

import (
	"cmp"
	"slices"
	"time"
)

// This file says whom a leader's records wait for. The controller decides what follows from that.

// fetchOverdue is how long a follower that lacks records may go without a fetch. It is longer than isrCheckInterval, so that
// a check notices every fetch.
const fetchOverdue = 600 * time.Millisecond

// A Stall is a partition whose high watermark stands still, because in-sync followers lack its records.
type Stall struct {
	Partition TopicPartition
	Since     time.Time
	Awaited   []int32

	highWatermark Offset
}

// A progress is what one check of all partitions has found. It is immutable once that has ended.
type progress struct {
	stalls map[*Partition]Stall
	// overdue are the followers that lack records, and have stopped fetching in this leader epoch. One that goes on fetching is only
	// busy, however far behind it is.
	overdue []int32
}

// add looks at a partition. before is the result of the last check.
func (pr *progress) add(p *Partition, before *progress, now time.Time) {
	s, stall := p.state.Load(), Stall{Partition: p.tp, Since: now, highWatermark: p.HighWatermark()}
	if s.isr == nil || stall.highWatermark >= s.log.EndOffset() {
		return
	}
	for _, f := range p.Followers() {
		if !f.InSync || f.LogEnd >= s.log.EndOffset() {
			continue
		}
		if f.LogEnd <= stall.highWatermark {
			stall.Awaited = append(stall.Awaited, f.ID)
		}
		if f.LogEnd >= 0 && now.Sub(f.LastFetch) >= f.linger+fetchOverdue && !slices.Contains(pr.overdue, f.ID) {
			pr.overdue = append(pr.overdue, f.ID)
		}
	}
	if earlier, known := before.stalls[p]; known && earlier.highWatermark == stall.highWatermark {
		stall.Since = earlier.Since
	}
	if len(stall.Awaited) > 0 {
		pr.stalls[p] = stall
	}
}

// LongestStall returns the oldest Stall of the partitions that this broker leads. It never waits for a disk.
func (m *Manager) LongestStall() (longest Stall, found bool) {
	for p, stall := range m.progress.Load().stalls {
		lasts := p.state.Load().leading && !p.InDoubt() && p.HighWatermark() == stall.highWatermark
		order := cmp.Or(stall.Since.Compare(longest.Since), cmp.Compare(stall.Partition.String(), longest.Partition.String()))
		if lasts && (!found || order < 0) {
			longest, found = stall, true
		}
	}
	return longest, found
}

// Replaced reports whether this broker still has the partition's leadership in its own metadata, but has heard that it is fenced or unfit.
// It takes no lock, so it answers while a disk hangs. Such a leader is InDoubt.
func (p *Partition) Replaced() bool { return p.replaced(p.state.Load()) }

func (p *Partition) replaced(s *state) bool {
	return s.isr != nil && p.m.o.Outdated() && s.isr.size.Load() > 1
}

// WakeReplaced ends the waits in the partitions that are Replaced, and reports whether there are any.
func (m *Manager) WakeReplaced() (found bool) {
	for _, p := range m.known() {
		if p.Replaced() {
			p.waiters.wake()
			p.writers.wake()
			found = true
		}
	}
	return found
}
