package redrive

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/record/partitioner"
)

// An original is the record of a letter, in a search for later records of its key.
type original struct {
	letter    *letter
	timestamp int64
	// strays means that other partitions may have the key too, as after the topic has gained some.
	strays bool
	// movedTo has the partitions to which producers send the key now, unless one of them would still choose the original's.
	movedTo []int32
}

// precedes reports whether a record of the same key is later. Offsets do not order the records of two partitions.
func (o *original) precedes(r logs.Record, partition int32) bool {
	if partition == o.letter.Partition {
		return int64(r.Offset) > o.letter.Offset
	}
	return r.Timestamp >= o.timestamp || slices.Contains(o.movedTo, partition)
}

// A laterSearch looks for later records of the keys of some letters of one topic.
type laterSearch struct {
	logs      *logs.Reader
	target    *target
	topic     string
	originals map[[sha256.Size]byte][]*original // by key, those that are not superseded yet
}

// findLater sets the field later of letters, which are of one topic and in the order of compareLetters. keeps I7
func findLater(ctx context.Context, l *logs.Reader, t *target, letters []*letter) error {
	s := laterSearch{logs: l, target: t, topic: letters[0].Topic, originals: map[[sha256.Size]byte][]*original{}}
	for ofPartition := range runsOf(letters, (*letter).source) {
		if !t.has(ofPartition[0].Partition) {
			continue
		}
		if err := s.scan(ctx, ofPartition[0].Partition, ofPartition[0].Offset, ofPartition); err != nil {
			return fmt.Errorf("looking for later records of the keys: %w", err)
		}
	}
	if err := s.followStrays(ctx); err != nil {
		return fmt.Errorf("looking for later records of the keys in other partitions: %w", err)
	}
	return nil
}

// followStrays reads every partition as far back as it can have a later record of a key that strays.
func (s *laterSearch) followStrays(ctx context.Context) (err error) {
	sinceMs, gotKeys := int64(math.MaxInt64), map[int32]bool{}
	for _, ofKey := range s.originals {
		for _, o := range ofKey {
			if o.strays {
				sinceMs = min(sinceMs, o.timestamp)
			}
			for _, partition := range o.movedTo {
				gotKeys[partition] = true
			}
		}
	}
	if sinceMs == math.MaxInt64 {
		return nil
	}
	for partition := range int32(s.target.Partitions()) {
		var from int64
		if !gotKeys[partition] && sinceMs > 0 {
			from, err = s.logs.FirstSince(ctx, client.TopicPartition{Topic: s.topic, Partition: partition}, sinceMs)
		}
		if err == nil && from >= 0 {
			err = s.scan(ctx, partition, from, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// scan reads a partition from an offset to its end. On the way, it adds the originals of letters to the search.
func (s *laterSearch) scan(ctx context.Context, partition int32, from int64, letters []*letter) (err error) {
	visit := func(r logs.Record) error {
		if r.Key == nil || r.Outcome == logs.Aborted {
			return nil
		}
		key := sha256.Sum256(r.Key)
		s.compare(key, r, partition)
		for ; len(letters) > 0 && letters[0].Offset <= int64(r.Offset); letters = letters[1:] {
			if letters[0].Offset < int64(r.Offset) {
				continue
			}
			o, err := s.newOriginal(ctx, letters[0], r)
			if err != nil {
				return err
			}
			s.originals[key] = append(s.originals[key], o)
		}
		return nil
	}
	span := logs.Span{TopicPartition: client.TopicPartition{Topic: s.topic, Partition: partition}, From: from}
	for range 2 { // the second pass reads what was written during the first
		if span.End, err = s.logs.Bound(ctx, span.TopicPartition, client.HighWatermark); err != nil {
			return err
		}
		if err := s.logs.Scan(ctx, span, visit); err != nil {
			return err
		}
		span.From = max(span.From, span.End)
	}
	return nil
}

// compare marks the letters whose originals precede a record of their key.
func (s *laterSearch) compare(key [sha256.Size]byte, r logs.Record, partition int32) {
	ofKey := s.originals[key]
	if len(ofKey) == 0 {
		return
	}
	for _, o := range ofKey {
		switch {
		case !o.precedes(r, partition):
		case r.Outcome == logs.Committed:
			o.letter.later = Superseded
		default:
			o.letter.later = Undecided
		}
	}
	s.originals[key] = slices.DeleteFunc(ofKey, func(o *original) bool { return o.letter.later == Superseded })
}

func (s *laterSearch) newOriginal(ctx context.Context, l *letter, r logs.Record) (*original, error) {
	stays, err := s.target.HasOnlyIn(ctx, r.Key, l.Partition)
	o := &original{letter: l, timestamp: r.Timestamp, strays: !stays}
	if stays {
		return o, err
	}
	for _, p := range partitioner.All {
		o.movedTo = append(o.movedTo, int32(p.Partition(r.Key, s.target.Partitions())))
	}
	if slices.Contains(o.movedTo, l.Partition) {
		o.movedTo = nil
	}
	return o, err
}
