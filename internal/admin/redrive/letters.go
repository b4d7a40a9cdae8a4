package redrive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/share/deadletter"
)

// futureMax is how far Kafka lets a record's timestamp be ahead by default.
const futureMax = time.Hour

// A letter is a dead letter of the group.
type letter struct {
	deadletter.Origin
	copied    record.Record
	timestamp int64
}

func (l letter) source() client.TopicPartition {
	return client.TopicPartition{Topic: l.Topic, Partition: l.Partition}
}

func (l letter) hasCopy() bool {
	return l.copied.Key != nil || l.copied.Value != nil || len(l.copied.Headers) > 0
}

// standsFor reports whether the record at the letter's offset is its original. It is another if the topic was created again.
func (l letter) standsFor(r *record.Record) bool {
	if l.hasCopy() {
		return bytes.Equal(l.copied.Key, r.Key) && bytes.Equal(l.copied.Value, r.Value)
	}
	return r.Timestamp <= l.timestamp+futureMax.Milliseconds()
}

func compareLetters(a, b letter) int {
	return cmp.Or(client.ComparePartitions(a.source(), b.source()), cmp.Compare(a.Offset, b.Offset))
}

// A match is a letter with its original, which is nil if it is gone, and is valid only during the visit.
type match struct {
	letter
	original *record.Record
	codec    record.Codec
	withheld bool // its copy is not to be sent: the partition is gone too, or the original was erased or compacted away
}

// findOriginals visits each letter, in the order of the originals.
func (l *logs) findOriginals(ctx context.Context, letters []letter, visit func(match) error) error {
	slices.SortFunc(letters, compareLetters)
	for len(letters) > 0 {
		n := 1
		for n < len(letters) && letters[n].source() == letters[0].source() {
			n++
		}
		s := search{letters: letters[:n], visit: visit}
		for len(s.letters) > 0 {
			if err := s.step(ctx, l); err != nil {
				return err
			}
		}
		letters = letters[n:]
	}
	return nil
}

// A search has the letters of one partition that have not been visited.
type search struct {
	letters []letter
	visit   func(match) error
}

// step visits the first letter, and the others whose originals one fetch covers. keeps I4
func (s *search) step(ctx context.Context, l *logs) error {
	first, last := s.letters[0], s.letters[len(s.letters)-1]
	next, err := l.read(ctx, first.source(), first.Offset, last.Offset+1, s.offer)
	switch {
	case errors.Is(err, errNoPartition):
		return s.goneBefore(math.MaxInt64, true)
	case client.Is(err, kerr.OffsetOutOfRange):
		next, err = l.bound(ctx, first.source(), client.LogStart)
	case err == nil && next > first.Offset:
		return s.goneBefore(next, true)
	}
	if err != nil {
		return err
	}
	return s.goneBefore(max(next, first.Offset+1), false)
}

// offer takes the records of the partition in ascending order.
func (s *search) offer(r *record.Record, codec record.Codec) error {
	if err := s.goneBefore(int64(r.Offset), true); err != nil {
		return err
	}
	for len(s.letters) > 0 && s.letters[0].Offset == int64(r.Offset) {
		m := match{letter: s.letters[0], codec: codec}
		if m.standsFor(r) {
			m.original = r
		}
		s.letters = s.letters[1:]
		if err := s.visit(m); err != nil {
			return err
		}
	}
	return nil
}

func (s *search) goneBefore(offset int64, withheld bool) error {
	for ; len(s.letters) > 0 && s.letters[0].Offset < offset; s.letters = s.letters[1:] {
		if err := s.visit(match{letter: s.letters[0], withheld: withheld}); err != nil {
			return err
		}
	}
	return nil
}

// batchBytes is the size at which an outbox is written.
const batchBytes = 512 << 10

// An outbox collects the records of one batch.
type outbox struct {
	to      client.TopicPartition
	codec   record.Codec // of the first original, which may not fit its topic without it
	records []record.Record
	bytes   int
	written int64 // records so far
}

// add copies a record. keeps I3
func (o *outbox) add(ctx context.Context, l *logs, m match, r *record.Record) error {
	if o.to != m.source() || o.codec != m.codec || o.bytes >= batchBytes {
		if err := o.flush(ctx, l); err != nil {
			return err
		}
		o.to, o.codec = m.source(), m.codec
	}
	own := record.Record{Offset: record.Offset(m.Offset), Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
	o.bytes += len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		own.Headers = append(own.Headers, record.Header{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
		o.bytes += len(h.Key) + len(h.Value)
	}
	o.records = append(o.records, own)
	return nil
}

func (o *outbox) flush(ctx context.Context, l *logs) error {
	if len(o.records) == 0 {
		return nil
	}
	if err := l.write(ctx, o.to, o.codec, o.records); err != nil {
		return err
	}
	o.written += int64(len(o.records))
	o.records, o.bytes = nil, 0
	return nil
}
