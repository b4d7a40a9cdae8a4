package storagetest

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// Records returns a batch of n records with one timestamp.
func Records(n int, at int64, change ...func(*record.Builder)) record.Batch {
	b := record.NewBuilder()
	for _, f := range change {
		f(b)
	}
	for i := range n {
		b.Add(record.Record{Timestamp: at, Key: fmt.Appendf(nil, "key%d", i), Value: []byte("value")})
	}
	out, err := b.Batch(nil)
	if err != nil {
		panic(err)
	}
	return out
}

// A Model is what was written to a log, one record a batch, by a client that retries what may be retried.
type Model struct {
	Steps   string // of each offset: a or b is that producer's transactional record, A or B its abort, C or D its commit, p a plain record
	Acked   int
	Flushed int
}

// Append writes one step to the log and the model.
func (m *Model) Append(l *storage.Log, step byte) error {
	b, o := Records(1, 1000), storage.AppendOptions{}
	switch step {
	case 'a', 'b':
		b = Records(1, 1000, func(b *record.Builder) {
			b.ProducerID, b.ProducerEpoch, b.BaseSequence = int64(step-'a'), 0, int32(strings.Count(m.Steps, string(step)))
			b.Attributes |= record.AttrTransactional
		})
	case 'A', 'B', 'C', 'D':
		b, o.Origin = record.AppendEndTxnMarker(nil, int64(step-'A')%2, 0, step >= 'C', 0, 1000), storage.FromCoordinator
	}
	m.Steps += string(step)
	_, err := l.Append(b, o)
	if err == nil {
		m.Acked = len(m.Steps)
	} else if l.Err() == nil {
		m.Steps = m.Steps[:m.Acked] // storage I6
	}
	return err
}

// visible lists the offsets that a consumer gets of the first n steps.
func (m *Model) visible(n int, committed bool) (offsets []Offset) {
	for i, step := range m.Steps[:n] {
		if step < 'a' {
			continue
		}
		if committed && step != 'p' {
			end := strings.IndexAny(m.Steps[i:n], map[rune]string{'a': "AC", 'b': "BD"}[step])
			if end < 0 {
				break
			}
			if m.Steps[i+end] < 'C' {
				continue
			}
		}
		offsets = append(offsets, Offset(i))
	}
	return offsets
}

// Consume reads a log batch by batch as a consumer does.
func Consume(l *storage.Log, committed bool) (offsets []Offset, _ error) {
	limit := l.EndOffset()
	if committed {
		limit = l.LastStableOffset(limit)
	}
	for at := l.StartOffset(); at < limit; {
		d, err := l.Read(at, storage.ReadOptions{MaxBytes: 1, Limit: limit, MinOneBatch: true})
		if err != nil || d.Size == 0 {
			return offsets, err
		}
		b := make(record.Batch, d.Size)
		_, readErr := d.Regions[0].File.ReadAt(b, d.Regions[0].Pos)
		aborted, err := l.AbortedTransactions(at, d.UpperBound)
		d.Release()
		if err := errors.Join(err, readErr, record.Entry(b).Check()); err != nil {
			return nil, err
		}
		hides := func(a storage.AbortedTransaction) bool {
			return committed && a.ProducerID == b.ProducerID() && a.FirstOffset <= at
		}
		if !b.IsControl() && !slices.ContainsFunc(aborted, hides) {
			offsets = append(offsets, b.BaseOffset())
		}
		at = b.LastOffset() + 1
	}
	return offsets, nil
}

// Check compares both isolation levels with the model. The log must hold at least least steps.
func (m *Model) Check(l *storage.Log, least int) error {
	end := int(l.EndOffset())
	if end < least || end > len(m.Steps) {
		return fmt.Errorf("the log ends at %d, want %d to %d", end, least, len(m.Steps))
	}
	for _, committed := range []bool{false, true} {
		got, err := Consume(l, committed)
		if want := m.visible(end, committed); err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("read_committed=%v of %s: %v, %v, want %v", committed, m.Steps[:end], got, err, want)
		}
	}
	return nil
}
