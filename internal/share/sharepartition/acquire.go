package sharepartition

import (
	"math"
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
	// Strict is the record_limit acquire mode. Otherwise the last batch is acquired whole, even beyond MaxRecords.
	Strict bool
}

// available returns the first available offsets from an offset on. It returns false if MaxInFlight allows none.
func (p *Partition) available(from int64) (Range, bool) {
	for _, r := range p.runs[p.index(from):] {
		if r.state == share.Available {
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
func (p *Partition) Acquire(now time.Time, d Demand, log Log) (acquired []Range) {
	defer p.compact()
	batch, taken := LogBatch{Last: -1}, false
	for at, left := p.start, d.MaxRecords; ; {
		r, ok := p.available(at)
		if !ok || left <= 0 && (d.Strict || r.First > batch.Last) {
			return acquired
		}
		if r.First > batch.Last {
			if batch, ok = log.Next(r.First); !ok {
				return acquired
			}
			taken = false
		}
		if batch.Skip || r.First < batch.First {
			at = p.skip(r, batch)
			continue
		}
		r.Last = min(r.Last, batch.Last)
		most, suspect := p.throttle(r)
		if suspect && len(acquired) > 0 || !taken && !log.Take() {
			return acquired
		}
		if d.Strict {
			most = min(most, left)
			if r.First == p.end {
				most = min(most, p.Config.MaxInFlight-(p.end-p.start))
			}
		}
		r.Last, r.DeliveryCount = r.First+most-1, r.DeliveryCount+1
		p.span(r.First, r.Last)[0] = run{Range: r, state: share.Acquired, member: d.Member, deadline: now.Add(p.Config.LockDuration)}
		if acquired = d.add(acquired, r); suspect {
			return acquired
		}
		at, left, taken = r.Last+1, left-r.Len(), true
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

// throttle returns how many offsets of r may be delivered together. After half of their attempts, records are suspect: they go
// out in ever smaller groups with no others, and alone on the last attempt. So a record that crashes its consumer does not take
// its neighbours to the delivery limit.
func (p *Partition) throttle(r Range) (most int64, suspect bool) {
	threshold := max(2, (p.Config.DeliveryLimit+1)/2)
	switch {
	case r.DeliveryCount < threshold:
		return r.Len(), false
	case r.DeliveryCount >= p.Config.DeliveryLimit-1:
		return 1, true
	}
	return max(1, r.Len()>>(r.DeliveryCount-threshold+1)), true
}

func (d Demand) add(acquired []Range, r Range) []Range {
	if n := len(acquired) - 1; n >= 0 && acquired[n].Last+1 == r.First && acquired[n].DeliveryCount == r.DeliveryCount && (d.Strict || acquired[n].Len() < d.BatchSize) {
		acquired[n].Last = r.Last
		return acquired
	}
	return append(acquired, r)
}
