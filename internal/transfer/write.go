package transfer

import (
	"context"
	"fmt"
	"iter"
	"sync"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
)

// A Sink is a partition of a closed or read-only topic. Send keeps its offsets.
type Sink struct {
	Log
	Origin     string                // see private.RestoreWrite
	Source     private.RestoreSource // of a restore
	Start, End int64
	Err        error // why a write has failed; the sink then takes no more
}

// A Write appends batches at the end of a sink, moves its start, or seals it. One that does none of these only asks for its offsets.
type Write struct {
	To      *Sink
	Batches []byte
	Start   int64 // 0 leaves it as it is
	Reach   int64 // like Start, but no records are deleted
	Seal    bool
}

// head returns the write of the first batches.
func (w Write) head(size int) Write {
	w.Batches = w.Batches[:size]
	w.Start = min(w.Start, EndOf(w.Batches))
	w.Reach = min(w.Reach, EndOf(w.Batches))
	return w
}

// EndOf returns the offset after the last whole batch, or 0 if there is none.
func EndOf(batches []byte) (end int64) {
	for e := range Entries(batches) {
		end = int64(e.LastOffset()) + 1
	}
	return end
}

// Entries yields batches that were checked before.
func Entries(batches []byte) iter.Seq[record.Entry] {
	return func(yield func(record.Entry) bool) {
		for rest := batches; ; {
			e, err := record.FirstEntry(rest)
			if err != nil || !yield(e) {
				return
			}
			rest = rest[len(e):]
		}
	}
}

// Send is SendEach, and returns one of the errors. It prefers a permanent one.
func (c *Cluster) Send(ctx context.Context, limit RequestLimit, writes []Write) (failure error) {
	c.SendEach(ctx, limit, writes)
	for _, w := range writes {
		failure = Worse(failure, w.To.Err)
	}
	return failure
}

// SendEach sends at most one write for each sink to its leader, and leaves the results in the sinks.
// A sink that fails does not hold up the others. keeps I4
func (c *Cluster) SendEach(ctx context.Context, limit RequestLimit, writes []Write) {
	var leaders sync.WaitGroup
	for _, writes := range ByLeader(writes, func(w Write) string { return w.To.Leader }) {
		leaders.Go(func() { c.sendToLeader(ctx, limit, writes) })
	}
	leaders.Wait()
}

func (c *Cluster) sendToLeader(ctx context.Context, limit RequestLimit, writes []Write) {
	for len(writes) > 0 {
		if writes[0].To.Err != nil {
			writes = writes[1:]
			continue
		}
		request, rest, err := limit.nextRequest(writes)
		if err != nil {
			writes[0].To.Err = err
			continue
		}
		if err := c.sendRequest(ctx, request); err != nil {
			for _, w := range writes {
				w.To.Err = err
			}
		}
		writes = rest
	}
}

func (c *Cluster) sendRequest(ctx context.Context, writes []Write) error {
	address := writes[0].To.Leader
	req := private.BackupRequest{Op: private.BackupWrite}
	var batches [][]byte
	for _, w := range writes {
		req.Writes = append(req.Writes, private.RestoreWrite{
			TopicID: w.To.TopicID, Partition: w.To.Partition, Origin: w.To.Origin, Source: w.To.Source,
			After: w.To.End, Size: len(w.Batches), Seal: w.Seal, Start: w.Start, Reach: w.Reach,
		})
		batches = append(batches, w.Batches)
	}
	resp, err := c.AskPrivate(ctx, address, req, batches...)
	if err != nil {
		return err
	}
	if len(resp.Writes) != len(writes) {
		return fmt.Errorf("%s answered %d of %d writes", address, len(resp.Writes), len(writes))
	}
	for i, r := range resp.Writes {
		if sink := writes[i].To; r.Code != 0 {
			sink.Err = ResponseError(r.Code, &r.Message, "writing to %s on %s", sink, address)
		} else {
			sink.Start, sink.End = r.Start, r.End
		}
	}
	return nil
}
