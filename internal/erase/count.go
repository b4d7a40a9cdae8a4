package erase

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/batchfile"
)

// Count counts the readable records with r's keys in the partitions that this broker leads.
// The caller repeats the call with the same name until Progress.Done is set.
func (e *Eraser) Count(ctx context.Context, name string, r *erasedkeys.Request) (Progress, error) {
	return e.poll(ctx, r.TopicID, "count "+kmeta.UUID(r.TopicID).String()+name, func(ctx context.Context, s *scan) (copies []Copy) {
		set := erasedkeys.NewSet(r.Unbounded())
		for _, p := range e.replicas(r.TopicID) {
			if log := p.Log(); log != nil && p.CheckLeader(-1) == nil {
				copies = append(copies, countReadable(ctx, log, set, e.pace(ctx, &s.bytes)))
			}
		}
		return copies
	})
}

// countReadable counts the records with the set's keys that a consumer can read from a log.
func countReadable(ctx context.Context, log *storage.Log, set *erasedkeys.Set, pace func(int) error) Copy {
	c := Copy{Partition: log.Partition().Partition, Place: PlaceReplica}
	positions := map[erasedkeys.Digest]int{} // in c.Keys
	c.KeySchemas = map[int][]byte{}
	start := log.StartOffset()
	f := set.Filter(c.Partition)
	f.Pace = pace
	c.TextKeys = true
	f.Seen = func(key, keySchema []byte) {
		c.TextKeys = c.TextKeys && !serde.Field{Data: key, Header: keySchema}.IsEncoded()
	}
	f.Found = func(d erasedkeys.Digest, at storage.Offset, keySchema []byte) {
		if at < start {
			return
		}
		c.Records++
		if _, seen := positions[d]; !seen {
			positions[d] = len(positions)
			c.Keys = append(c.Keys, d[:]...)
		}
		if keySchema != nil && len(keySchema) <= keySchemaBytesMax {
			c.KeySchemas[positions[d]] = bytes.Clone(keySchema)
		}
	}
	err := readAll(ctx, log, f)
	c.Error = errorText(cmp.Or(err, f.Fault))
	return c
}

// readAll reads a log as a consumer would, including its remote segments, and passes the batches to f.
func readAll(ctx context.Context, log *storage.Log, f *erasedkeys.Filter) error {
	const (
		readBytes  = 8 << 20
		remoteWait = 30 * time.Second
	)
	end := log.EndOffset()
	for next := storage.Offset(0); max(next, log.StartOffset()) < end; {
		next = max(next, log.StartOffset())
		options := storage.ReadOptions{MaxBytes: readBytes, Limit: end, MinOneBatch: true, RemoteDeadline: time.Now().Add(remoteWait)}
		d, err := log.Read(next, options)
		_, outOfRange := errors.AsType[*storage.OutOfRangeError](err)
		if outOfRange && next < log.StartOffset() { // retention has overtaken the scan
			continue
		}
		if err != nil || d.Size == 0 {
			return err
		}
		if r := d.Regions[0]; r.InMemory() != nil {
			err = f.CountBatches(r.InMemory())
		} else {
			_, err = f.CountFile(io.NewSectionReader(r.File, r.Pos, r.Len), r.Len)
		}
		d.Release()
		// A read may end inside a batch, which looks corrupt. If that batch really is corrupt, the next read makes no progress.
		_, corrupt := errors.AsType[*batchfile.CorruptError](err)
		failed := err != nil && !corrupt
		if failed || f.Next <= next {
			return cmp.Or(err, fmt.Errorf("the batch at offset %d is out of order", next))
		}
		next = f.Next
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}
