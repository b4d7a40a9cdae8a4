package writer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/record/partitioner"
)

const (
	// stickyBytes of records without a key go to one partition before the next gets some, as with Java's producer.
	stickyBytes = 16 << 10

	// The sample has one fetch from the last sampleOffsets of samplePartitions that have records, and of a compacted topic also one
	// from their start. A partition that does not answer within sampleTimeout is left out.
	sampleOffsets    = 100
	samplePartitions = 16
	sampleTimeout    = 5 * time.Second
	readsAtOnce      = 8
)

// A placer chooses the partitions of records. It reads the topic when the first key needs that. keeps I5
type placer struct {
	topic    *topic
	logs     *logs.Reader
	named    *partitioner.Partitioner
	notice   func(string)
	patience time.Duration
	keysMax  int

	index    *index // nil until the sample is taken
	fitting  []*partitioner.Partitioner
	guess    *partitioner.Partitioner // for a key that the index lacks
	searched bool
	noticed  bool
	guessed  bool

	sticky, stickyLeft int
	chosen             [1]int32
}

// A Placement says where a key goes.
type Placement struct {
	// Partitions has more than one only for a tombstone whose key is in several.
	Partitions []int32
	// Partitioner is the one that explains the topic's records best.
	Partitioner *partitioner.Partitioner
	// Guessed means that the topic may have the key elsewhere, because too little of it was read.
	Guessed bool
}

// Place returns where Write would put a record, without Options.KeepPartitions. Its error may wrap ErrPlaceUnknown.
func (w *Writer) Place(ctx context.Context, r *kgo.Record) (Placement, error) {
	w.placer.guessed = false
	partitions, err := w.placer.place(ctx, r)
	if refusal, refused := errors.AsType[refused](err); refused {
		err = refusal.error
	}
	return Placement{slices.Clone(partitions), cmp.Or(w.placer.named, w.placer.guess, partitioner.Murmur2), w.placer.guessed}, err
}

// HasOnlyIn reports whether a sample of the topic shows a partitioner by which no other partition can have a key.
func (w *Writer) HasOnlyIn(ctx context.Context, key []byte, partition int32) (bool, error) {
	p := &w.placer
	if p.topic.partitions == 1 {
		return true, nil
	}
	if err := p.sample(ctx); err != nil {
		return false, err
	}
	chosen, certain := p.byRule(key)
	return certain && chosen == int(partition), nil
}

// only returns a list that is valid until the next call.
func (p *placer) only(partition int) []int32 {
	p.chosen[0] = int32(partition)
	return p.chosen[:]
}

func (p *placer) place(ctx context.Context, r *kgo.Record) ([]int32, error) {
	n := p.topic.partitions
	switch {
	case n == 1:
		return p.only(0), nil
	case r.Key == nil:
		return p.only(p.spread(len(r.Value))), nil
	case p.named != nil:
		return p.only(p.named.Partition(r.Key, n)), nil
	}
	if err := p.sample(ctx); err != nil {
		return nil, err
	}
	if partition, certain := p.byRule(r.Key); certain {
		return p.only(partition), nil
	}
	replaces := r.Value == nil || p.topic.compacted
	if replaces && !p.index.complete {
		if err := p.search(ctx); err != nil {
			return nil, err
		}
	}
	partitions := p.index.partitionsOf(r.Key)
	switch {
	case len(partitions) > 0 && r.Value == nil:
		return partitions, nil
	case len(partitions) > 0:
		return partitions[:1], nil
	case !p.index.complete || len(p.fitting) == 0:
		p.guessed = !p.index.complete
		p.say("%s, so a key that was not found in it is placed by %s.", p.doubt(), p.guess.Name)
	}
	return p.only(p.guess.Partition(r.Key, n)), nil
}

// spread prefers the partitions that have a leader.
func (p *placer) spread(bytes int) int {
	led := p.topic.led
	if len(led) == 0 {
		return 0
	}
	if p.stickyLeft <= 0 {
		p.sticky, p.stickyLeft = int(led[rand.IntN(len(led))]), stickyBytes
	}
	const recordOverhead = 8
	p.stickyLeft -= bytes + recordOverhead
	return p.sticky
}

// byRule reports whether some partitioners explain the sample, and all of them agree on a key.
func (p *placer) byRule(key []byte) (partition int, certain bool) {
	if len(p.fitting) == 0 || (p.index.fit.Keys == 0 && !p.index.complete) {
		return 0, false
	}
	partition = p.fitting[0].Partition(key, p.topic.partitions)
	if p.index.complete { // the key is where all of them put it, or it is new
		return partition, true
	}
	for _, other := range p.fitting[1:] {
		if other.Partition(key, p.topic.partitions) != partition {
			return 0, false
		}
	}
	return partition, true
}

// doubt says why no rule places a key.
func (p *placer) doubt() string {
	switch {
	case p.topic.unreadable:
		return "You lack Read on topic " + p.topic.name
	case len(p.fitting) == 0:
		return "No known partitioner fits the keys of topic " + p.topic.name
	}
	return "The last records of topic " + p.topic.name + " do not show its partitioner"
}

func (p *placer) say(format string, args ...any) {
	if p.notice != nil && !p.noticed {
		p.notice(fmt.Sprintf(format, args...))
	}
	p.noticed = true
}

func (p *placer) adopt(x *index) {
	p.index, p.fitting, p.guess = x, x.fit.Fitting(), x.fit.Likeliest()
	if len(p.fitting) > 0 && p.guess != partitioner.Murmur2 {
		p.say("Keys are placed by %s, like those that topic %s has.", p.guess.Name, p.topic.name)
	}
}

// sample reads a few records of the topic, once. It fails only if ctx ends.
func (p *placer) sample(ctx context.Context) error {
	if p.index != nil {
		return nil
	}
	x := newIndex(p.topic.partitions, defaultSearchKeys)
	x.complete = len(p.topic.led) == p.topic.partitions
	limited, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	var reads errgroup.Group
	reads.SetLimit(readsAtOnce)
	empty := p.findEmpty(limited)
	for _, partition := range p.topic.led {
		if empty[partition] {
			continue
		}
		reads.Go(func() error {
			whole, err := p.samplePartition(limited, x, partition)
			x.mu.Lock()
			defer x.mu.Unlock()
			x.complete = x.complete && whole
			return err
		})
	}
	if err := reads.Wait(); client.IsDenied(err) {
		p.topic.unreadable = true
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	p.adopt(x)
	return nil
}

// findEmpty spares a wide topic two requests for each partition. A leader that hangs leaves time for the others' samples.
func (p *placer) findEmpty(ctx context.Context) map[int32]bool {
	if p.topic.partitions <= samplePartitions {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout/2)
	defer cancel()
	described, err := p.logs.Topic(ctx, p.topic.name)
	if err != nil { // the sample meets it again
		return nil
	}
	return p.logs.Empty(ctx, described)
}

// samplePartition reports whether it has seen all records.
func (p *placer) samplePartition(ctx context.Context, x *index, partition int32) (whole bool, _ error) {
	if x.sampled.Load() >= samplePartitions {
		return false, nil
	}
	all, err := p.logs.Whole(ctx, client.TopicPartition{Topic: p.topic.name, Partition: partition})
	if err != nil || all.From >= all.End {
		return err == nil, err
	}
	if x.sampled.Add(1); p.topic.unreadable {
		return false, nil
	}
	visit := func(r logs.Record) error { return x.add(r, partition) }
	last := all
	last.From = max(all.From, all.End-sampleOffsets)
	next, err := p.logs.Read(ctx, last, visit)
	if err == nil && p.topic.compacted && last.From > all.From { // the oldest keys show whether partitions were added
		first := all
		first.End = min(last.From, all.From+sampleOffsets)
		_, err = p.logs.Read(ctx, first, visit)
	}
	return err == nil && last.From == all.From && next == all.End, err
}

// search reads the whole topic, once.
func (p *placer) search(caller context.Context) error {
	if p.topic.unreadable {
		return refusef("%w, because you lack Read on topic %s", ErrPlaceUnknown, p.topic.name)
	}
	tooLarge := refusef("%w, because topic %s shows no single partitioner and is too large to search", ErrPlaceUnknown, p.topic.name)
	if p.searched {
		return tooLarge
	}
	p.searched = true
	defer deadline.Suspend(caller)()
	ctx, stop := deadline.Start(caller, p.patience, ErrStalled)
	defer stop()
	x := newIndex(p.topic.partitions, p.keysMax)
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(readsAtOnce)
	for partition := range int32(p.topic.partitions) {
		reads.Go(func() error {
			all, err := p.logs.Whole(ctx, client.TopicPartition{Topic: p.topic.name, Partition: partition})
			if err != nil {
				return err
			}
			return p.logs.Scan(ctx, all, func(r logs.Record) error { return x.add(r, partition) })
		})
	}
	if err := reads.Wait(); errors.Is(err, errIndexFull) {
		return tooLarge
	} else if err != nil {
		return fmt.Errorf("finding the partitions of the keys: %w", err)
	}
	x.complete = true
	p.adopt(x)
	return nil
}
