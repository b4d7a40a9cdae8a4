package deadletter

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/storage"
)

const (
	// readBytes is how much of the source log is read at once. One larger batch is read whole.
	readBytes = 256 << 10
	// decompressedMax bounds the decompressed size of a source batch.
	decompressedMax = 64 << 20
	// recordOverhead is the most that a record's lengths, attributes and deltas take; headerOverhead is the same for a header.
	recordOverhead, headerOverhead = 36, 6
)

// A letter is the dead letter of one offset. Its record has the source's offset.
type letter struct {
	record.Record
	noCopy error // why it lacks the key and value that the group asks for
}

func newLetter(group string, source storage.TopicPartition, of sharepartition.Letters, offset int64) letter {
	cause := "Offset delivery count exceeded the threshold."
	if of.Rejected {
		cause = "Offset rejected by client."
	}
	return letter{Record: record.Record{Offset: record.Offset(offset), Headers: []record.Header{
		{Key: topicHeader, Value: []byte(source.Topic)},
		{Key: partitionHeader, Value: strconv.AppendInt(nil, int64(source.Partition), 10)},
		{Key: offsetHeader, Value: strconv.AppendInt(nil, offset, 10)},
		{Key: groupHeader, Value: []byte(group)},
		{Key: "__dlq.errors.delivery.count", Value: strconv.AppendInt(nil, int64(of.DeliveryCount), 10)},
		{Key: "__dlq.errors.message", Value: []byte(cause)},
	}}}
}

// size is an upper bound of what the letter takes in a batch.
func (l *letter) size() int {
	n := recordOverhead + len(l.Key) + len(l.Value)
	for _, h := range l.Headers {
		n += headerOverhead + len(h.Key) + len(h.Value)
	}
	return n
}

var errGone = errors.New("retention, compaction or an erasure has removed the record")

// A copier finds records of a log by ascending offsets.
type copier struct {
	log    *storage.Log
	rest   []byte         // read, and after the current batch
	end    storage.Offset // after the current batch
	reader record.Reader
	ahead  bool  // the reader's record has not been passed
	broken error // why the current batch is unreadable
}

// fill gives a letter its key and value, or its noCopy. An error may pass, such as one of remote storage.
func (c *copier) fill(l *letter) error {
	for l.Offset >= c.end {
		if err := c.nextBatch(l.Offset); errors.As(err, new(*storage.OutOfRangeError)) || err == errGone {
			l.noCopy = errGone
			return nil
		} else if errors.As(err, new(*storage.CorruptError)) || errors.As(err, new(*record.FormatError)) {
			c.log.RequestScrub()
			l.noCopy = err
			return nil
		} else if err != nil {
			return fmt.Errorf("reading offset %d: %w", l.Offset, err)
		}
	}
	for c.ahead && c.reader.Record().Offset < l.Offset {
		c.ahead = c.reader.Next()
		c.broken = c.reader.Err()
	}
	if r := c.reader.Record(); c.ahead && r.Offset == l.Offset {
		l.Key, l.Value = bytes.Clone(r.Key), bytes.Clone(r.Value)
	} else if l.noCopy = errGone; c.broken != nil {
		l.noCopy = c.broken
	}
	return nil
}

// nextBatch moves to the next batch, and reads from offset on if it has none left.
func (c *copier) nextBatch(offset storage.Offset) error {
	e, err := record.FirstEntry(c.rest)
	if err != nil { // the read has ended, perhaps within a batch
		if err := c.read(offset); err != nil {
			return err
		}
		if e, err = record.FirstEntry(c.rest); err != nil {
			return &record.FormatError{Reason: err.Error()}
		}
		if e.LastOffset() < offset { // an erasure has emptied the rest
			c.rest = nil
			return errGone
		}
	}
	c.rest, c.end, c.ahead, c.broken = c.rest[len(e):], e.LastOffset()+1, false, nil
	if c.end <= offset {
		return nil
	}
	if c.broken = e.Check(); c.broken == nil {
		c.broken = c.reader.ResetEntry(e, int(min(decompressedMax, memory.Limit()/64)))
	}
	if c.broken == nil {
		c.ahead = c.reader.Next()
		c.broken = c.reader.Err()
	}
	return nil
}

func (c *copier) read(offset storage.Offset) error {
	c.rest = nil
	// The record was delivered, so it is committed even if a new leader's high watermark is still below it.
	data, err := c.log.Read(offset, storage.ReadOptions{MaxBytes: readBytes, Limit: c.log.EndOffset(), MinOneBatch: true})
	if err != nil {
		return err
	}
	defer data.Release()
	if data.Size == 0 {
		return errGone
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
