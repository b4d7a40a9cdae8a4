package redrive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/share/deadletter"
)

// A letter is a dead letter of the group.
type letter struct {
	deadletter.Origin
	position  int64 // in the dead-letter topic
	index     int   // in its step
	copied    record.Record
	timestamp int64
	repeats   bool   // an earlier one has the same origin
	later     Reason // Superseded if its key has a later record, or Undecided if that may still be aborted

	// These say what has become of it.
	gone, canSendCopy bool
	reason            Reason // "" unless it is left out
	refusal           error
	held              bool
}

func (l *letter) source() client.TopicPartition {
	return client.TopicPartition{Topic: l.Topic, Partition: l.Partition}
}

func (l *letter) String() string { return fmt.Sprintf("%s at offset %d", l.source(), l.Offset) }

func (l *letter) leaveOut(reason Reason) { l.reason, l.held = reason, !reason.isFinal() }

func (l *letter) hasCopy() bool {
	return l.copied.Key != nil || l.copied.Value != nil || len(l.copied.Headers) > 0
}

// standsFor reports whether the record at the letter's offset is its original. It is another if the topic was created again.
// futureMs is how far ahead the topic lets a timestamp be.
func (l *letter) standsFor(r *record.Record, futureMs int64) bool {
	if l.hasCopy() {
		return bytes.Equal(l.copied.Key, r.Key) && bytes.Equal(l.copied.Value, r.Value)
	}
	return r.Timestamp-l.timestamp <= futureMs
}

func compareLetters(a, b *letter) int {
	return cmp.Or(client.ComparePartitions(a.source(), b.source()), cmp.Compare(a.Offset, b.Offset))
}

// runsOf yields the stretches of neighbouring letters that have a property in common.
func runsOf[T comparable](letters []*letter, property func(*letter) T) iter.Seq[[]*letter] {
	return func(yield func([]*letter) bool) {
		for from, end := 0, 0; from < len(letters); from = end {
			for end < len(letters) && property(letters[end]) == property(letters[from]) {
				end++
			}
			if !yield(letters[from:end]) {
				return
			}
		}
	}
}

// An absence says why the log has no record at an offset.
type absence int

const (
	present absence = iota
	expired         // the offset is outside the log
	removed         // the record was erased or compacted away
	noPartition
)

// A search visits letters of one partition, in the order of their offsets, with the records that those have.
type search struct {
	logs    *logs.Reader
	letters []*letter // those that have not been visited
	visit   func(*letter, logs.Record, absence) error
}

func (s *search) run(ctx context.Context) error {
	for len(s.letters) > 0 {
		if err := s.step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// step visits the first letter, and the others whose originals one fetch covers. keeps I4
func (s *search) step(ctx context.Context) error {
	first, last := s.letters[0], s.letters[len(s.letters)-1]
	var visitErr error
	next, err := s.logs.Read(ctx, logs.Span{TopicPartition: first.source(), From: first.Offset, End: last.Offset + 1},
		func(r logs.Record) error {
			visitErr = s.offer(r)
			return visitErr
		})
	switch {
	case visitErr != nil:
		return visitErr
	case errors.Is(err, logs.ErrNoPartition):
		return s.absentBefore(math.MaxInt64, noPartition)
	case client.Is(err, kerr.OffsetOutOfRange):
		next, err = s.logs.Bound(ctx, first.source(), client.LogStart)
	case err == nil && next > first.Offset:
		return s.absentBefore(next, removed)
	}
	if err != nil {
		return err
	}
	return s.absentBefore(max(next, first.Offset+1), expired)
}

// offer takes the records of the partition in ascending order.
func (s *search) offer(r logs.Record) error {
	if err := s.absentBefore(int64(r.Offset), removed); err != nil {
		return err
	}
	for ; len(s.letters) > 0 && s.letters[0].Offset == int64(r.Offset); s.letters = s.letters[1:] {
		if err := s.visit(s.letters[0], r, present); err != nil {
			return err
		}
	}
	return nil
}

func (s *search) absentBefore(offset int64, why absence) error {
	for ; len(s.letters) > 0 && s.letters[0].Offset < offset; s.letters = s.letters[1:] {
		if err := s.visit(s.letters[0], logs.Record{}, why); err != nil {
			return err
		}
	}
	return nil
}
