package records

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/spool"
	"github.com/quire-log/quire/internal/writer"
)

// allOrNothing holds back what read gives it, and writes that only if no record is known to be refused.
// With a file of rejects or in a dry run, a refusal leaves nothing half done, so nothing is held back.
func (f *feed) allOrNothing(read func(to sink) error) (err error) {
	if f.input.dryRun || f.to.rejectsPath != "" {
		return read(f)
	}
	t := &trial{feed: f}
	defer func() { err = errors.Join(err, t.kept.Close()) }()
	if err := read(t); err != nil {
		return err
	}
	kept := bufio.NewReaderSize(t.kept.Reader(), 64<<10)
	for range t.records {
		r, line, err := readKept(kept)
		if err != nil {
			return fmt.Errorf("cannot read the temporary file: %w", err)
		}
		if err := f.write(r, line); err != nil {
			return err
		}
	}
	return nil
}

// A trial is a sink that checks records as far as that needs no request, and keeps their keys and values.
// Converting and encoding the input a second time would double the work.
type trial struct {
	feed    *feed
	kept    spool.Spool // each record as its line, the length of its key plus one or else 0, the length of its value, and both
	records int
	scratch []byte
}

func (t *trial) allOrNothing(read func(to sink) error) error { return read(t) }

func (t *trial) refuse(r *kgo.Record, line int, cause error) error {
	return &writer.Refusal{Record: r, Position: int64(line), Cause: unusableRecord{cause}}
}

func (t *trial) write(r *kgo.Record, line int) error {
	if err := t.check(r, line); err != nil {
		return err
	}
	keySize := 0
	if r.Key != nil {
		keySize = len(r.Key) + 1
	}
	b := t.scratch[:0]
	for _, n := range []int{line, keySize, len(r.Value)} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	t.scratch = append(append(b, r.Key...), r.Value...)
	t.records++
	_, err := t.kept.Write(t.scratch)
	return err
}

func (t *trial) check(r *kgo.Record, line int) error {
	f := t.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return errEnded
	}
	if len(r.Key)+len(r.Value) > f.limit {
		return tooLarge(f.limit, line)
	}
	r.Headers = f.headers
	if err := f.writer.Check(r); err != nil {
		return &writer.Refusal{Record: r, Position: int64(line), Cause: err}
	}
	return nil
}

func readKept(kept *bufio.Reader) (_ *kgo.Record, line int, err error) {
	var numbers [3]uint64
	for i := range numbers {
		if numbers[i], err = binary.ReadUvarint(kept); err != nil {
			return nil, 0, err
		}
	}
	hasKey, keySize := numbers[1] > 0, max(numbers[1], 1)-1
	both := make([]byte, keySize+numbers[2])
	_, err = io.ReadFull(kept, both)
	r := &kgo.Record{Value: both[keySize:]}
	if hasKey {
		r.Key = both[:keySize]
	}
	return r, int(numbers[0]), err
}
