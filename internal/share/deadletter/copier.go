package deadletter

import (
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

const (
	// readBytes is how much of the source log is read at once. One larger batch is read whole.
	readBytes = 256 << 10
	// decompressedMax bounds the decompressed size of a source batch.
	decompressedMax = 64 << 20
)

var (
	removed = &Refusal{
		errors.New("retention, compaction or an erasure has removed the record"),
		"raise the retention of the source topic, and check it with `quire doctor`",
	}
	lost = &Refusal{errors.New("the partition has lost records, and no longer has this one"), "see `quire cluster losses`"}
)

// errNoBatch means that the log has no batch at an offset or after it, or that it starts after that offset.
var errNoBatch = errors.New("no batch holds the offset")

// A copier finds records of a log by ascending offsets.
type copier struct {
	log *storage.Log
	// hasLoss means that the partition has a reported loss, which may have left gaps.
	hasLoss bool

	rest   []byte         // read, and after the current batch
	end    storage.Offset // after the current batch
	reader record.Reader
	ahead  bool  // the reader's record has not been passed
	broken error // why the current batch cannot be decoded, although its checksum is valid
}

// fill gives a letter its copy, or its noCopy. Any failure to read is an error, and the caller tries again. That includes
// damage, which the scrub either repairs from another replica, or cuts out and reports as a loss. keeps I4
func (c *copier) fill(l *letter) error {
	for l.Offset >= c.end {
		err := c.nextBatch(l.Offset)
		if errors.Is(err, errNoBatch) {
			l.noCopy = c.whyAbsent(l.Offset)
			return nil
		}
		if err != nil {
			return fmt.Errorf("reading offset %d: %w", l.Offset, err)
		}
	}
	for c.ahead && c.reader.Record().Offset < l.Offset {
		c.ahead = c.reader.Next()
		c.broken = c.reader.Err()
	}
	switch r := c.reader.Record(); {
	case c.ahead && r.Offset == l.Offset:
		l.copyFrom(r)
	case c.broken != nil:
		l.noCopy = &Refusal{c.broken, "read the record in the source topic"}
	default:
		l.noCopy = c.whyAbsent(l.Offset)
	}
	return nil
}

// whyAbsent explains an offset without a record. The log end moves below a delivered offset only by a loss, as in a power cut.
func (c *copier) whyAbsent(offset storage.Offset) *Refusal {
	if offset >= c.log.EndOffset() || (c.hasLoss && offset >= c.log.StartOffset()) {
		return lost
	}
	return removed
}

// nextBatch moves to the next batch, and reads from offset on if it has none left.
func (c *copier) nextBatch(offset storage.Offset) error {
	e, err := record.FirstEntry(c.rest)
	if err != nil { // the read has ended, perhaps within a batch
		if err := c.read(offset); err != nil {
			return err
		}
		if e, err = record.FirstEntry(c.rest); err != nil {
			c.log.RequestScrub()
			return err
		}
		if e.LastOffset() < offset { // an erasure has emptied the rest
			c.rest = nil
			return errNoBatch
		}
	}
	if err := e.Check(); err != nil { // the log does not verify recent batches
		c.log.RequestScrub()
		return err
	}
	c.rest, c.end, c.ahead, c.broken = c.rest[len(e):], e.LastOffset()+1, false, nil
	if c.end <= offset {
		return nil
	}
	if c.broken = c.reader.ResetEntry(e, int(min(decompressedMax, memory.Limit()/64))); c.broken == nil {
		c.ahead = c.reader.Next()
		c.broken = c.reader.Err()
	}
	return nil
}

func (c *copier) read(offset storage.Offset) error {
	c.rest = nil
	// The record was delivered, so it is committed even if a new leader's high watermark is still below it.
	data, err := c.log.Read(offset, storage.ReadOptions{MaxBytes: readBytes, Limit: c.log.EndOffset(), MinOneBatch: true})
	switch {
	case errors.As(err, new(*storage.OutOfRangeError)):
		return errNoBatch
	case errors.As(err, new(*storage.CorruptError)):
		c.log.RequestScrub()
		return err
	case err != nil:
		return err
	}
	defer data.Release()
	if data.Size == 0 {
		return errNoBatch
	}
	buf := make([]byte, data.Size)
	at := buf
	for _, r := range data.Regions {
		if n, err := r.File.ReadAt(at[:r.Len], r.Pos); int64(n) < r.Len {
			return err
		}
		at = at[r.Len:]
	}
	c.rest = buf
	return nil
}
