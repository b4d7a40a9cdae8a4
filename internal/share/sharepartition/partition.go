package sharepartition

import (
	"math"
	"slices"
	"sort"
	"time"

	"github.com/quire-log/quire/internal/coordinator/share"
)

// Config holds the group configs that govern delivery.
type Config struct {
	LockDuration  time.Duration // share.record.lock.duration.ms
	DeliveryLimit int16         // share.delivery.count.limit
	MaxInFlight   int64         // share.partition.max.record.locks
	Renewable     bool          // share.renew.acknowledge.enable
	DeadLetters   bool          // the group has a dead-letter topic
	Backoff       time.Duration // share.delivery.backoff.ms
	BackoffMax    time.Duration // share.delivery.backoff.max.ms
}

// A Range is the offsets from First to Last, both included, with their delivery count.
type Range struct {
	First, Last   int64
	DeliveryCount int16
}

// Len is the number of offsets.
func (r Range) Len() int64 { return r.Last - r.First + 1 }

// head returns at most the first n offsets.
func (r Range) head(n int64) Range {
	r.Last = r.First + min(n, r.Len()) - 1
	return r
}

// A run is a range whose offsets are all in the same state.
type run struct {
	Range
	state    int8
	member   string    // if acquired
	deadline time.Time // of the acquisition lock
	failedAt time.Time // if available: when its back-off began; zero if there is none
	rejected bool      // if archiving: by a member, and not at the delivery limit
}

func (r *run) deliverable() bool { return r.state == share.Available && !r.backsOff() }

func (r *run) complete() bool { return r.state == share.Acknowledged || r.state == share.Archived }

// A Partition is the delivery state of a share partition. One goroutine at a time uses it.
type Partition struct {
	// Config may be changed between calls.
	Config Config
	// OnDeliveryLimit, if set, is told of records that are given up because their last attempt, by member, failed.
	OnDeliveryLimit func(r Range, member string)

	start, end int64
	runs       []run
	lots       []lot

	// base is the start offset for the next write. As in Kafka, whose tools show it, it is the one from before the unsaved
	// acknowledgements, and the write lists those as batches.
	base           int64
	unsaved        []share.Batch
	version, saved int64
}

// New returns the partition that a share coordinator has stored.
func New(c Config, start int64, batches []share.Batch) *Partition {
	p := &Partition{Config: c, start: start, end: start, base: start}
	for _, b := range share.Merge(start, batches) {
		p.extend(b.FirstOffset)
		r := run{Range: Range{b.FirstOffset, b.LastOffset, b.DeliveryCount}, state: b.DeliveryState}
		if r.state == share.Archiving {
			r.rejected = r.DeliveryCount < c.DeliveryLimit // the cause is not stored, so this guesses as Kafka does
		} else if !r.complete() {
			r.state = share.Available
		}
		p.runs, p.end = append(p.runs, r), r.Last+1
		p.lots = append(p.lots, lot{r.First, r.Last})
	}
	p.compact()
	p.base = p.start
	return p
}

// extend raises the end offset.
func (p *Partition) extend(end int64) {
	if end > p.end {
		p.runs, p.end = append(p.runs, run{Range: Range{First: p.end, Last: end - 1}}), end
	}
}

// index finds the first run that ends at offset or later.
func (p *Partition) index(offset int64) int {
	return sort.Search(len(p.runs), func(i int) bool { return p.runs[i].Last >= offset })
}

// split makes a run begin at offset, and returns its index.
func (p *Partition) split(offset int64) int {
	i := p.index(offset)
	if i == len(p.runs) || p.runs[i].First >= offset {
		return i
	}
	p.runs = slices.Insert(p.runs, i, p.runs[i])
	p.runs[i].Last, p.runs[i+1].First = offset-1, offset
	return i + 1
}

// span returns runs that cover exactly first to last, for the caller to change. compact must follow.
func (p *Partition) span(first, last int64) []run {
	p.extend(last + 1)
	i := p.split(first)
	j := p.split(last + 1)
	return p.runs[i:j]
}

// compact moves the start offset past complete runs and joins equal neighbours. keeps I1
func (p *Partition) compact() {
	kept := p.runs[:0]
	for _, r := range p.runs {
		switch n := len(kept) - 1; {
		case n < 0 && r.complete():
			p.start = r.Last + 1
		case n >= 0 && kept[n].state == r.state && kept[n].DeliveryCount == r.DeliveryCount && kept[n].rejected == r.rejected &&
			kept[n].member == r.member && kept[n].deadline.Equal(r.deadline) && kept[n].failedAt.Equal(r.failedAt):
			kept[n].Last = r.Last
		default:
			kept = append(kept, r)
		}
	}
	p.runs = kept
	p.lots = slices.Delete(p.lots, 0, p.lotIndex(p.start))
	// This bounds the list while writes fail, and keeps a long gap from overflowing the count of complete offsets.
	if len(p.unsaved) > 2*len(p.runs)+16 || p.start-p.base > math.MaxInt32/2 {
		p.base, p.unsaved = p.start, share.Merge(p.start, p.unsaved)
	}
}

// settle gives a run a state that is stored. keeps I4
func (p *Partition) settle(r *run, state int8) {
	rejected := state == share.Archiving
	if state == share.Available && r.DeliveryCount >= p.Config.DeliveryLimit {
		if state = p.givenUp(); p.OnDeliveryLimit != nil {
			p.OnDeliveryLimit(r.Range, r.member)
		}
	}
	*r = run{Range: r.Range, state: state, rejected: rejected}
	p.unsaved = append(p.unsaved, share.Batch{FirstOffset: r.First, LastOffset: r.Last, DeliveryState: state, DeliveryCount: r.DeliveryCount})
	p.version++
}

// Version counts the changes that have to be saved.
func (p *Partition) Version() int64 { return p.version }

// IsSaved reports whether the changes up to a version are saved.
func (p *Partition) IsSaved(version int64) bool { return p.saved >= version }

// An Update is a write for the share coordinator, without its epochs.
type Update struct {
	share.State
	version, start int64
}

// Unsaved returns the write that saves all changes so far.
func (p *Partition) Unsaved() Update {
	complete := p.start - p.base
	for i := range p.runs {
		if p.runs[i].complete() {
			complete += p.runs[i].Len()
		}
	}
	return Update{share.State{StartOffset: p.base, Complete: int32(min(complete, math.MaxInt32)), Batches: share.Merge(p.base, p.unsaved)}, p.version, p.start}
}

// Saved notes that an update was written. Changes made since then stay unsaved.
func (p *Partition) Saved(u Update) {
	p.saved, p.base = max(p.saved, u.version), max(p.base, u.start)
	p.unsaved = slices.DeleteFunc(p.unsaved, func(b share.Batch) bool {
		if u.version == p.version || b.LastOffset < p.base {
			return true
		}
		i := sort.Search(len(u.Batches), func(i int) bool { return u.Batches[i].LastOffset >= b.LastOffset })
		return i < len(u.Batches) && u.Batches[i].FirstOffset <= b.FirstOffset &&
			u.Batches[i].DeliveryState == b.DeliveryState && u.Batches[i].DeliveryCount == b.DeliveryCount
	})
}
