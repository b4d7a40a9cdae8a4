package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
)

// A draft is the metadata that a decision reads, including the results of earlier decisions that are not committed yet.
type draft struct {
	// img must not be shown to any client before write returns, because its records may never be committed.
	img *metadata.Image
	// next is the offset that the first record will have.
	next metadata.Offset
}

// An operation is a decision that waits for the writer goroutine.
type operation struct {
	decide func(draft) ([]kmeta.Record, error)
	done   chan error // buffered, so that the writer never blocks on it
}

// groupMax bounds the operations that share a commit, and with that the time that the first of them waits.
const groupMax = 512

// write runs decide after every earlier operation. It returns when the new records, and all records that decide saw, are committed and
// in Image. decide runs on the writer goroutine, so it must not block or call write. If ctx ends before the operation's turn, nothing
// is written.
func (c *Controller) write(ctx context.Context, decide func(draft) ([]kmeta.Record, error)) (err error) {
	if c.refusal != nil {
		return c.refusal
	}
	decide = c.withLosses(decide)
	if c.direct != nil {
		return c.writeDirect(decide)
	}
	op := &operation{decide: decide, done: make(chan error, 1)}
	select {
	case c.operations <- op:
		err = <-op.done
	case <-ctx.Done():
		return ctx.Err()
	case <-c.ctx.Done():
		err = quorum.ErrNotLeader
	}
	return noteDeposed(ctx, err)
}

// withLosses wraps a decision, so that the losses of its unclean elections are stored with its records. keeps I13
func (c *Controller) withLosses(decide func(draft) ([]kmeta.Record, error)) func(draft) ([]kmeta.Record, error) {
	return func(d draft) ([]kmeta.Record, error) {
		recs, err := decide(d)
		if losses := electionLosses(d.img, recs); len(losses) > 0 {
			// The losses go first, in case a crash interrupts a change of several batches.
			recs = slices.Concat(lossRecords(d.img, losses), recs)
			if err == nil {
				guard.UncleanElection.Warn(c.logger, "electing leaders that may lack acknowledged records", "partitions", len(losses),
					"first", fmt.Sprintf("%s-%d", losses[0].Topic, losses[0].Partition))
			}
		}
		return recs, err
	}
}

// runWriter activates the controller when its node is elected, and commits the waiting operations in groups.
func (c *Controller) runWriter() {
	var group []*operation
	for {
		s, changed := c.quorum.Status().Watch()
		if s.Active && !c.active() {
			if err := c.activate(s.Epoch); err != nil && c.ctx.Err() == nil {
				c.logger.Warn("cannot become the active controller", "epoch", s.Epoch, "error", err)
			}
		}
		select {
		case <-c.ctx.Done():
			return
		case <-changed:
			continue
		case op := <-c.operations:
			group = append(group[:0], op)
		}
	gather:
		for len(group) < groupMax {
			select {
			case op := <-c.operations:
				group = append(group, op)
			default:
				break gather
			}
		}
		c.commit(group)
		clear(group)
	}
}

// commit decides operations in order, commits their records together, and answers them.
func (c *Controller) commit(group []*operation) {
	results := make([]error, len(group))
	epoch := metadata.Epoch(c.epoch.Load())
	err := c.quorum.Write(c.ctx, epoch, func(s metalog.State) (all []record.Batch, _ error) {
		d := draft{s.Image, s.End}
		for i, op := range group {
			recs, err := decideSafely(op.decide, d)
			if err == nil && len(recs) > 0 {
				var batches []record.Batch
				batches, err = d.add(recs, epoch)
				all = append(all, batches...)
			}
			results[i] = err
		}
		return all, nil
	})
	if errors.Is(err, context.Canceled) {
		err = quorum.ErrNotLeader // the controller is closing
	}
	for i, op := range group {
		op.done <- cmp.Or(err, results[i])
	}
}

// decideSafely turns a panic in a decision into an error, so that one faulty decision does not stop the node.
func decideSafely(decide func(draft) ([]kmeta.Record, error), d draft) (recs []kmeta.Record, err error) {
	defer func() {
		if p := recover(); p != nil {
			recs, err = nil, fmt.Errorf("a controller operation panicked: %v\n%s", p, debug.Stack())
		}
	}()
	return decide(d)
}

const (
	batchRecordsMax = 10000 // Kafka's controllers write no more in a batch
	batchBytesMax   = metalog.BatchBytesMax
)

// add replays recs on the draft and returns their batches. After an error the draft is unchanged. keeps I2
func (d *draft) add(recs []kmeta.Record, epoch metadata.Epoch) (batches []record.Batch, err error) {
	parts, err := splitIntoBatches(d.img, recs)
	if err != nil {
		return nil, err
	}
	next := d.next
	for _, part := range parts {
		next += metadata.Offset(len(part))
	}
	img, _, err := metadata.NewReplayer(d.img).Replay(recs, next-1, epoch)
	if err != nil {
		return nil, fmt.Errorf("records that cannot be replayed: %w", err)
	}
	for _, part := range parts {
		b, err := encodeBatch(part, max(d.img.MetadataVersion(), img.MetadataVersion()))
		if err != nil {
			return nil, err
		}
		batches = append(batches, b)
	}
	d.img, d.next = img, next
	return batches, nil
}

// recordOverhead bounds the bytes of a record other than its value: four varints and three bytes.
const recordOverhead = 32

// splitIntoBatches splits recs into batches within the size limits. Several batches are wrapped in a metadata transaction. Before
// 3.6-IV1 there are no transactions, so a crash may leave only the first batches.
// A client can request a record that fits into no batch. Such a record is refused here, before anything is written, because a failed
// append would stop all writes.
func splitIntoBatches(img *metadata.Image, recs []kmeta.Record) ([][]kmeta.Record, error) {
	var batches [][]kmeta.Record
	var value []byte
	first, size := 0, record.HeaderSize
	for i, r := range recs {
		value = kmeta.AppendValue(value[:0], r, kmeta.VersionAt(r, img.MetadataVersion()))
		n := len(value) + recordOverhead
		if record.HeaderSize+n > batchBytesMax {
			return nil, refuse(kerr.RecordListTooLarge,
				fmt.Sprintf("The metadata record of the change has %d bytes, more than a batch may have (%d).", len(value), batchBytesMax))
		}
		if size+n > batchBytesMax || i-first == batchRecordsMax {
			batches = append(batches, recs[first:i])
			first, size = i, record.HeaderSize
		}
		size += n
	}
	batches = append(batches, recs[first:])
	if len(batches) > 1 && img.MetadataVersion() >= levelTransactions {
		name := "Large change"
		batches = slices.Insert(batches, 0, []kmeta.Record{&kmeta.BeginTransactionRecord{Name: &name}})
		batches = append(batches, []kmeta.Record{&kmeta.EndTransactionRecord{}})
	}
	return batches, nil
}

// encodeBatch encodes recs as one batch, at the record versions of that metadata.version. keeps I5
func encodeBatch(recs []kmeta.Record, level int16) (record.Batch, error) {
	now := time.Now().UnixMilli()
	b := record.NewBuilder()
	var value []byte
	for _, r := range recs {
		value = kmeta.AppendValue(value[:0], r, kmeta.VersionAt(r, level))
		b.Add(record.Record{Timestamp: now, Value: value})
	}
	return b.Batch(nil)
}
