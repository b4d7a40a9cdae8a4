package records

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/writer"
)

// A chunk of records is committed when it reaches one of these bounds.
const (
	chunkBytes   = 8 << 20
	chunkRecords = 32 << 10
	chunkAge     = time.Second
)

// A copier is one run of `quire copy`. It is the receiver of a reader, and commits the records in chunks.
type copier struct {
	copyOptions
	env            command.Env
	timeout        time.Duration
	source, target copyEnd
	sameCluster    bool

	writer   *writer.Writer
	writing  context.Context // a signal does not end it
	extent   *extent
	heldBack int64 // partitions whose spans end at an open transaction
	reader   *reader
	erasures erasureWatch
	progress copyProgress // as it is committed
	began    copyProgress // as this run has found it
	meter    copyMeter

	chunk       []*kgo.Record
	chunkSize   int
	committedAt time.Time
	warnedOfKey bool
}

func (c *copier) run(ctx context.Context) (err error) {
	defer c.source.close()
	defer c.target.close()
	if err := c.openSource(ctx); err != nil {
		return err
	}
	defer c.selection.close()
	options, err := c.to.open(false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.to.close()) }()
	if err := c.prepareTarget(ctx); err != nil {
		return err
	}
	if err := c.openWriter(ctx, options); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.writer.Close(ctx)) }()
	deadline.Suspend(ctx) // the reader and the writer bound each wait
	c.writing = ctx
	reading, end := command.UntilInterrupted(ctx, c.env)
	for err = errErased; errors.Is(err, errErased) && reading.Err() == nil; {
		err = c.copyAll(reading)
	}
	if sig := end(); sig != nil && (err == nil || errors.Is(err, errErased)) {
		err = &command.ExitError{Code: command.SignalCode(sig)}
	}
	c.report(err)
	return err
}

// newReader returns a reader that begins at the committed positions, or before the first commit where the selection begins.
func (c *copier) newReader() *reader {
	e := *c.extent
	e.spans = map[int32]*span{}
	for p, s := range c.extent.spans {
		e.spans[p] = new(*s)
		if int(p) < len(c.progress.Positions) {
			e.spans[p].next = c.progress.Positions[p]
		}
	}
	return &reader{
		selection: &c.selection, admin: c.source.admin, topics: []string{c.source.name}, extents: map[string]*extent{c.source.name: &e},
		timeout: c.timeout, taken: c.progress.taken(),
	}
}

// copyAll copies from the committed positions to the ends, or until ctx ends.
func (c *copier) copyAll(ctx context.Context) error {
	if err := c.watchErasures(c.writing); err != nil {
		return err
	}
	c.reader, c.chunk, c.chunkSize, c.committedAt = c.newReader(), nil, 0, time.Now()
	if err := c.reader.readAll(ctx, c); err != nil {
		return err
	}
	return c.commit(ctx.Err() == nil)
}

func (c *copier) take(_ context.Context, r *kgo.Record, _ *serde.Decoded) error {
	if c.reader.skips { // the record would keep the memory of those that were passed over
		r = cloned(r)
	}
	c.chunk, c.chunkSize = append(c.chunk, r), c.chunkSize+len(r.Key)+len(r.Value)
	for _, h := range r.Headers {
		c.chunkSize += len(h.Key) + len(h.Value)
	}
	return nil
}

func cloned(r *kgo.Record) *kgo.Record {
	own := *r
	own.Key, own.Value, own.Headers = bytes.Clone(r.Key), bytes.Clone(r.Value), nil
	for _, h := range r.Headers {
		own.Headers = append(own.Headers, kgo.RecordHeader{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
	}
	return &own
}

func (c *copier) flush(context.Context) error {
	if c.chunkSize < chunkBytes && len(c.chunk) < chunkRecords && time.Since(c.committedAt) < chunkAge {
		return nil
	}
	return c.commit(false)
}

// commit writes the chunk. If a record stops that, it still commits those before it, where it can. keeps I1 and I4
func (c *copier) commit(isLast bool) error {
	ctx, next := c.writing, c.progress
	if err := c.checkErasures(ctx); err != nil {
		return err
	}
	rejectedBefore := c.writer.Result().Rejected
	done, erased, stop := c.writeChunk(ctx)
	result := c.writer.Result()
	_, isRefusal := errors.AsType[*writer.Refusal](stop)
	if len(result.Beyond)+len(result.Doubtful) > 0 || (len(result.Missing) > 0 && !isRefusal) {
		return c.explainStop(stop)
	}
	if err := c.checkErasures(ctx); errors.Is(err, errErased) {
		return fmt.Errorf("keys were erased while their records may have been on the way to %s. Those were aborted: "+
			"repeat the erasure to remove their bytes, and then run this command again", c.target.name)
	} else if err != nil {
		return err
	}
	rejected := result.Rejected - rejectedBefore
	next.Copied, next.Refused, next.Erased = next.Copied+int64(done)-rejected-erased, next.Refused+rejected, next.Erased+erased
	next.Positions = positionsOf(c.reader.extents[c.source.name])
	for _, r := range slices.Backward(c.chunk[done:]) {
		next.Positions[r.Partition] = r.Offset
	}
	if isLast && stop == nil {
		next.CheckedMs = c.meter.started.UnixMilli()
	}
	if err := c.to.sync(); err != nil {
		return err
	}
	if err := c.store(ctx, next); err != nil {
		return errors.Join(c.explainStop(stop), err)
	}
	clear(c.chunk)
	c.chunk, c.chunkSize, c.committedAt = c.chunk[:0], 0, time.Now()
	c.meter.show(c.extent, c.began, c.progress)
	return c.explainStop(stop)
}

// writeChunk returns how many records at the start of the chunk are settled, and how many of those it has left out as erased.
func (c *copier) writeChunk(ctx context.Context) (done int, erased int64, stop error) {
	var leftOut []int
	for ; done < len(c.chunk); done++ {
		var isErased bool
		if isErased, stop = c.erasures.covers(ctx, c.chunk[done]); isErased {
			leftOut = append(leftOut, done)
		} else if stop == nil {
			stop = c.write(ctx, *c.chunk[done], int64(done))
		}
		if stop != nil {
			break
		}
	}
	if err := c.writer.Flush(ctx); err != nil {
		stop = err
	}
	if missing := c.writer.Result().Missing; len(missing) > 0 {
		done = min(done, int(missing[0]))
	}
	before, _ := slices.BinarySearch(leftOut, done)
	return done, int64(before), stop
}

// write gives the writer the record at a position of the chunk. keeps I5
func (c *copier) write(ctx context.Context, r kgo.Record, position int64) error {
	if err := c.checkOrder(&r); err != nil {
		return err
	}
	if c.redaction != nil {
		value, err := c.redaction.Apply(ctx, c.source.registry, serde.FieldOf(&r, false))
		if serde.IsUnavailable(err) {
			return err
		} else if err != nil {
			// The line of rejects has no value, so that quire produce refuses it, and does not take it for a tombstone.
			line := fmt.Appendf(nil, `{"topic":%q,"partition":%d,"offset":%d}`, r.Topic, r.Partition, r.Offset)
			return c.writer.Refuse(ctx, &kgo.Record{Partition: r.Partition, Offset: r.Offset, Value: line}, position, unusableLine{err})
		}
		c.warnOfKey(&r, value)
		r.Value, c.chunk[position].Value = value, value // the rejects get the chunk's
	}
	c.writer.Codec = c.to.codec(record.Codec(r.Attrs.CompressionType()))
	return c.writer.Write(ctx, &r, position)
}

// checkOrder stops at a key that may also be in another partition, if the records of both would be merged. keeps I6
func (c *copier) checkOrder(r *kgo.Record) error {
	rule := c.source.partitioner
	if rule == nil || !rule.Hashes(r.Key) || rule.Partition(r.Key, len(c.source.topic.Partitions)) == int(r.Partition) {
		return nil
	}
	return fmt.Errorf("the key at %s is not where the partitioner %s puts it. It may be in several partitions, and would then lose its "+
		"order. Add --any-order to accept that, or copy to an empty topic with as many partitions as %s",
		c.selection.placeOf(r), rule.Name, c.source.name)
}

// describe returns a record's line of the rejects. Its bytes have the source's schema ids, so only its decoded form tells
// quire produce --json what they mean in another cluster.
func (c *copier) describe(ctx context.Context, r *kgo.Record) (serde.JSONRecord, error) {
	j := serde.ToJSON(r)
	for isKey, decoded := range map[bool]*json.RawMessage{true: &j.DecodedKey, false: &j.DecodedValue} {
		if d := c.source.registry.Decode(ctx, serde.FieldOf(r, isKey), serde.Auto); d.Unavailable() {
			return j, d.Err
		} else if d.BySchema() {
			*decoded = d.JSON
		}
	}
	return j, nil
}

// explain names a refused record, and the flag that may help.
func (c *copier) explain(r *writer.Refusal) string {
	c.meter.clear()
	return fmt.Sprintf("the record at %s was not copied: %s%s",
		c.selection.placeOf(r.Record), command.Printable(r.Cause.Error()), adviceOn(r.Cause))
}

func (c *copier) explainStop(err error) error {
	if refusal, refused := errors.AsType[*writer.Refusal](err); refused {
		return fmt.Errorf("%s\n--rejects FILE leaves such records out, and goes on", c.explain(refusal))
	}
	return err
}
