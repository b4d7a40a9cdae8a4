package redrive

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/share/deadletter"
)

const (
	// seenMax bounds the dead letters that a run remembers, to pass over those that a failover has written twice.
	seenMax = 100_000
	// fetchesPerStep lets the dead letters of several fetches share one search of a compacted topic. A run with an Until takes one.
	fetchesPerStep = 32
)

// A Redrive sends the dead letters of a group back.
type Redrive struct {
	// Admin needs only the methods of a client.CoordinatorAdmin, and must route a client.BrokerRequest.
	Admin *client.Admin
	Group string
	Topic string // the dead-letter topic
	// Only, unless it is nil, is the one dead letter to look at.
	Only *Position
	// Copies sends the copy in a dead letter whose original is gone.
	Copies bool
	// Skip passes the dead letters that are not sent, so that no later run looks at them.
	Skip bool
	// Until, unless it is zero, is when no further dead letters are read.
	Until time.Time
}

// A Position is that of a record in the dead-letter topic.
type Position struct {
	Partition int32
	Offset    int64
}

// Plan reads the dead letters that have not been sent back, and their originals. It changes nothing.
func (r Redrive) Plan(ctx context.Context) (Report, error) { return r.PlanUpTo(ctx, nil) }

// PlanUpTo is Plan for the dead letters before the Ends of an earlier plan, or for all if ends is nil.
func (r Redrive) PlanUpTo(ctx context.Context, ends map[int32]int64) (Report, error) {
	w := r.newWalk(false)
	t, err := w.logs.Topic(ctx, r.Topic)
	if err != nil {
		return w.report, err
	}
	if w.report.TopicID = t.TopicID; ends != nil {
		err = w.run(ctx, ends)
		w.report.Ends = ends
		return w.report, err
	}
	ends = map[int32]int64{}
	for _, p := range t.Partitions {
		if r.Only != nil && r.Only.Partition != p.Partition {
			continue
		}
		if ends[p.Partition], err = w.logs.Bound(ctx, w.partition(p.Partition), client.HighWatermark); err != nil {
			return w.report, fmt.Errorf("finding the end of %s: %w", w.partition(p.Partition), err)
		}
	}
	err = w.run(ctx, ends)
	return w.report, err
}

// Send sends the dead letters back that lie between the present progress and the Ends of a plan. keeps I2
// It waits a few seconds for another run to end, and then fails with ErrOtherRun.
func (r Redrive) Send(ctx context.Context, ends map[int32]int64) (Report, error) {
	w := r.newWalk(true)
	err := w.alone(ctx, func(ctx context.Context) error { return w.run(ctx, ends) })
	return w.report, err
}

// A walk is one pass over the dead letters.
type walk struct {
	Redrive
	sends      bool
	fence      *fence // nil unless it sends
	logs       *logs.Reader
	targets    map[string]*target
	letters    []*letter // of the present step, in the order of their positions
	seen       map[deadletter.Origin]bool
	progressed bool // another walk would not do the same again
	report     Report
}

func (r Redrive) newWalk(sends bool) *walk {
	return &walk{
		Redrive: r, sends: sends, seen: map[deadletter.Origin]bool{}, logs: &logs.Reader{Admin: r.Admin}, targets: map[string]*target{},
		report: Report{
			Records: map[string]int64{}, Copies: map[string]int64{}, FirstGone: []string{}, LeftOut: []*LeftOut{}, Ends: map[int32]int64{},
		},
	}
}

func (w *walk) partition(n int32) client.TopicPartition {
	return client.TopicPartition{Topic: w.Topic, Partition: n}
}

func (w *walk) run(ctx context.Context, ends map[int32]int64) error {
	commits, err := w.readProgress(ctx)
	if err != nil {
		return err
	}
	for _, n := range slices.Sorted(maps.Keys(ends)) {
		wanted := stretch{0, ends[n]}
		if w.Only != nil {
			if wanted = (stretch{w.Only.Offset, min(w.Only.Offset+1, ends[n])}); w.Only.Partition != n {
				continue
			}
		}
		p, err := parseProgress(commits[n].Offset, commits[n].Metadata)
		if err != nil {
			return fmt.Errorf("group %s, %s: %w", deadletter.ProgressGroup(w.Group), w.partition(n), err)
		}
		if err := w.runPartition(ctx, w.partition(n), p, wanted); err != nil || w.report.Unfinished {
			return err
		}
	}
	return nil
}

func (w *walk) runPartition(ctx context.Context, partition client.TopicPartition, p progress, wanted stretch) error {
	if _, found := p.next(wanted); !found {
		return nil
	}
	start, err := w.logs.Bound(ctx, partition, client.LogStart)
	if err != nil {
		return fmt.Errorf("finding the start of %s: %w", partition, err)
	}
	p.pass(stretch{0, start})
	// An interrupted step comes first, because the progress can remember only one. The rest of the walk leaves it out.
	resumed := p.pending.stretch
	if resumed != (stretch{}) {
		if w.Only != nil && resumed != wanted {
			return fmt.Errorf("another run was interrupted: first send all dead letters of group %s back", w.Group)
		}
		if _, err := w.step(ctx, partition, &p, stretch{max(resumed.from, start), resumed.end}); err != nil {
			return err
		}
	}
	for _, part := range []stretch{{wanted.from, min(wanted.end, resumed.from)}, {max(wanted.from, resumed.end), wanted.end}} {
		for s, found := p.next(part); found; s, found = p.next(part) {
			if w.report.Unfinished = w.progressed && !w.Until.IsZero() && time.Now().After(w.Until); w.report.Unfinished {
				return nil
			}
			if part.from, err = w.step(ctx, partition, &p, s); err != nil {
				return err
			}
		}
	}
	return nil
}

// step handles the dead letters at the start of a stretch, and returns the offset after them.
func (w *walk) step(ctx context.Context, partition client.TopicPartition, p *progress, s stretch) (next int64, err error) {
	resumes := p.pending != (attempt{})
	if s.end, err = w.readLetters(ctx, logs.Span{TopicPartition: partition, From: s.from, End: s.end}, resumes); err != nil {
		return s.from, err
	}
	d := delivery{walk: w, attempt: p.pending, resumes: resumes}
	d.begin = func(producer int64) error { // also shows that the run can keep its progress. keeps I8
		p.pending = attempt{s, producer, time.Now().UnixMilli()}
		d.attempt = p.pending
		return w.commit(ctx, partition, *p)
	}
	if err := d.deliver(ctx); err != nil {
		return s.from, err
	}
	for _, l := range w.letters {
		if l.held = l.held && !w.Skip; !l.repeats {
			w.report.add(l)
		}
		w.progressed = w.progressed || !l.held
	}
	w.progressed = w.progressed || !w.sends || len(w.letters) == 0
	w.report.Ends[partition.Partition] = max(w.report.Ends[partition.Partition], s.end)
	p.settle(s, w.letters)
	return s.end, w.commit(ctx, partition, *p)
}

// readLetters sets w.letters, and returns the offset after them. Unless whole is set, that may be before the span's end.
func (w *walk) readLetters(ctx context.Context, s logs.Span, whole bool) (int64, error) {
	w.letters = nil
	fetchesMax := fetchesPerStep
	if !w.Until.IsZero() {
		fetchesMax = 1
	}
	for fetches := 0; s.From < s.End && (whole || fetches < fetchesMax); fetches++ {
		next, err := w.logs.Read(ctx, s, func(r logs.Record) error {
			if origin, ok := deadletter.OriginOf(r.Record); ok && origin.Group == w.Group {
				l := &letter{Origin: origin, position: int64(r.Offset), copied: deadletter.CopyIn(r.Record), timestamp: r.Timestamp}
				l.index, l.repeats = len(w.letters), w.repeats(origin)
				w.letters = append(w.letters, l)
			}
			return nil
		})
		if err != nil {
			return s.From, err
		}
		if next == s.From {
			return s.From, fmt.Errorf("%s ends at offset %d, and no longer at %d; try again", s.TopicPartition, s.From, s.End)
		}
		s.From = next
	}
	return s.From, nil
}

func (w *walk) repeats(o deadletter.Origin) bool {
	if w.seen[o] {
		return true
	}
	if len(w.seen) == seenMax {
		clear(w.seen)
	}
	w.seen[o] = true
	return false
}
