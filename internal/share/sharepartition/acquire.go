package sharepartition

import (
	"math"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/coordinator/share"
)

// A LogBatch is the offsets of a record batch.
type LogBatch struct {
	First, Last int64
	// Skip means that it has nothing to deliver, such as a control batch or a batch of an aborted transaction.
	Skip bool
}

// A Log is one forward pass over the partition's batches.
type Log interface {
	// Next moves to the first batch that ends at offset or later. False ends the pass.
	Next(offset int64) (LogBatch, bool)
	// Take adds the current batch to the response. False means that it does not fit.
	Take() bool
}

// A Demand says how much a member wants.
type Demand struct {
	Member     string
	MaxRecords int64
	// BatchSize is the preferred length of the returned ranges.
	BatchSize int64
	// Strict is the record_limit acquire mode. Otherwise the last batch or lot is acquired whole, even beyond MaxRecords.
	Strict bool
}

// available returns the first available offsets from an offset on. It returns false if MaxInFlight allows none.
func (p *Partition) available(from int64) (Range, bool) {
	for _, r := range p.runs[p.index(from):] {
		if r.deliverable() {
			return Range{max(r.First, from), r.Last, r.DeliveryCount}, true
		}
	}
	return Range{First: p.end, Last: math.MaxInt64 - 1}, p.end-p.start < p.Config.MaxInFlight
}

// NextOffset is where the next acquisition starts. It returns false while too many records are in flight.
func (p *Partition) NextOffset() (int64, bool) {
	r, ok := p.available(p.start)
	return r.First, ok
}

// Acquire locks available records for a member, the lowest offsets first, and takes the batches that hold them from the log.
func (p *Partition) Acquire(now time.Time, d Demand, log Log) []Range {
	defer p.compact()
	a := acquisition{Demand: d, p: p, log: log, deadline: now.Add(p.Config.LockDuration), at: p.start, batch: LogBatch{Last: -1}}
	for a.count < d.MaxRecords {
		r, ok := a.peek(math.MaxInt64)
		if !ok {
			break
		}
		switch i := p.lotIndex(r.First); {
		case i == len(p.lots):
			a.newLot(r.First, math.MaxInt64)
		case r.First < p.lots[i].first: // a gap in the stored state
			a.newLot(r.First, p.lots[i].first-1)
		default:
			a.redeliver(p.lots[i])
		}
	}
	return a.ranges
}

// An acquisition is a call of Acquire in progress.
type acquisition struct {
	Demand
	p        *Partition
	log      Log
	deadline time.Time

	at     int64    // the lowest offset that it may still acquire
	batch  LogBatch // the log's current batch
	taken  bool     // the response has that batch
	ended  bool
	ranges []Range
	count  int64 // of the offsets in ranges
}

// peek returns the next available offsets up to last that lie in one deliverable batch.
func (a *acquisition) peek(last int64) (Range, bool) {
	for !a.ended {
		r, ok := a.p.available(a.at)
		switch {
		case !ok || r.First > last:
			return Range{}, false
		case r.First > a.batch.Last:
			a.batch, ok = a.log.Next(r.First)
			a.taken, a.ended = false, !ok
		case a.batch.Skip || r.First < a.batch.First:
			a.at = a.p.skip(r, a.batch)
		default:
			r.Last = min(r.Last, a.batch.Last, last)
			return r, true
		}
	}
	return Range{}, false
}

// lock acquires as much of r as the acquire mode allows. It returns false if the response has no room for the batch.
func (a *acquisition) lock(r Range, in lot) bool {
	p := a.p
	if a.taken = a.taken || a.log.Take(); !a.taken {
		a.ended = true
		return false
	}
	if a.Strict {
		r = r.head(a.MaxRecords - a.count)
		if r.First == p.end {
			r = r.head(p.Config.MaxInFlight - (p.end - p.start))
		}
	}
	r.DeliveryCount++
	p.span(r.First, r.Last)[0] = run{Range: r, state: share.Acquired, member: a.Member, deadline: a.deadline}
	n := len(a.ranges) - 1
	if n >= 0 && r.First > in.first && a.ranges[n].Last+1 == r.First && a.ranges[n].DeliveryCount == r.DeliveryCount {
		a.ranges[n].Last = r.Last
	} else {
		a.ranges = append(a.ranges, r)
	}
	a.at = r.Last + 1
	a.count += r.Len()
	a.ended = a.Strict && a.count == a.MaxRecords
	return true
}

// newLot acquires adjacent batches from first on, none of which was delivered before. keeps I6
func (a *acquisition) newLot(first, lastMax int64) {
	l := lot{first, first - 1}
	for a.count < a.MaxRecords && (a.Strict || l.len() < max(a.BatchSize, 1)) {
		r, ok := a.peek(lastMax)
		if !ok || r.First != l.last+1 || !a.lock(r, l) {
			break
		}
		l.last = r.Last
	}
	if l.len() > 0 {
		a.p.lots = slices.Insert(a.p.lots, a.p.lotIndex(first), l)
	}
}

// redeliver acquires the available records of a lot. After half of their attempts, records are suspect. They then go out with
// no other lot, in a part of their own that halves with each attempt, and alone on the last attempt. So a record that crashes
// its consumer does not take its neighbours to the delivery limit.
func (a *acquisition) redeliver(l lot) {
	limit := a.p.Config.DeliveryLimit
	suspectFrom := max(2, (limit+1)/2)
	if a.p.mostDeliveries(l) < suspectFrom {
		for r, ok := a.peek(l.last); ok; r, ok = a.peek(l.last) {
			a.lock(r, l)
		}
		return
	}
	defer func() { a.ended = a.ended || a.count > 0 }()
	if a.count > 0 {
		return
	}
	var part int64 // the first suspect record sets it
	for r, ok := a.peek(l.last); ok; r, ok = a.peek(l.last) {
		if r.DeliveryCount >= max(suspectFrom, limit-1) {
			if a.count == 0 {
				a.lock(r.head(1), l)
			}
			return
		}
		if part == 0 && r.DeliveryCount >= suspectFrom {
			part = max(1, l.len()>>(r.DeliveryCount-suspectFrom+1))
		}
		if a.count < part { // as in Kafka, a part that earlier records have filled limits nothing
			r = r.head(part - a.count)
		}
		if !a.lock(r, l) || a.count == part {
			return
		}
	}
}

// skip archives the first offsets of r, for which the log has nothing to deliver, and returns the offset after them.
func (p *Partition) skip(r Range, next LogBatch) int64 {
	last := next.First - 1
	if next.Skip {
		last = next.Last
	}
	last = min(last, r.Last)
	p.settle(&p.span(r.First, last)[0], share.Archived)
	if r.First == p.start {
		p.compact() // they do not count as in flight
		p.base = p.start
	}
	return last + 1
}
