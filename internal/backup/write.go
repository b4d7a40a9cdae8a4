package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
)

// writesAtOnce bounds the packs that a restore is sending.
const writesAtOnce = 4

// A sink is a partition that is being restored, as one attempt sees it.
type sink struct {
	*Partition
	topic  *Target
	number int32
	leader string
	end    int64 // the log end offset in the target
}

// A write appends batches to a sink, or seals the sink. A write that does neither only asks for the log end offset.
type write struct {
	*sink
	batches []byte
	seal    bool
}

func (p *Plan) sinks(ctx context.Context) (sinks []*sink, _ error) {
	v, err := p.cluster.view(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range p.Topics {
		for n, from := range t.From.Partitions {
			s := &sink{Partition: from, topic: t, number: int32(n)}
			if s.leader, _, err = v.Leader(t.Name, s.number); err != nil {
				return nil, err
			}
			sinks = append(sinks, s)
		}
	}
	return sinks, nil
}

// send sends the writes to the leaders of their partitions, and updates each sink's log end offset.
func (p *Plan) send(ctx context.Context, writes []write) error {
	byLeader := map[string][]write{}
	for _, w := range writes {
		byLeader[w.leader] = append(byLeader[w.leader], w)
	}
	return inParallel(slices.Collect(maps.Keys(byLeader)), func(_ int, address string) error {
		for rest := byLeader[address]; len(rest) > 0; {
			request, left, err := p.limit.nextRequest(rest)
			if err != nil {
				return err
			}
			if err := p.sendRequest(ctx, address, request); err != nil {
				return err
			}
			rest = left
		}
		return nil
	})
}

func (p *Plan) sendRequest(ctx context.Context, address string, writes []write) error {
	req := private.BackupRequest{Op: private.BackupWrite}
	var batches [][]byte
	for _, w := range writes {
		r := private.RestoreWrite{
			TopicID: w.topic.id, Partition: w.number, Origin: w.topic.origin.String(), After: w.end, Size: len(w.batches),
		}
		if r.Size > 0 {
			id, _ := kmeta.ParseUUID(w.topic.From.ID) // zero, like that of a source without topic ids
			r.Source = private.RestoreSource{TopicID: id, Topic: w.topic.From.Name, Time: p.Backup.Time.UnixMilli()}
		}
		if w.seal {
			r.Seal = true
			r.Start = w.Start
			r.After = 0
			if len(w.Extents) > 0 {
				r.After = w.End
			}
		}
		req.Writes = append(req.Writes, r)
		batches = append(batches, w.batches)
	}
	resp, err := p.cluster.askPrivate(ctx, address, req, batches...)
	if err != nil {
		return err
	}
	if len(resp.Writes) != len(writes) {
		return fmt.Errorf("%s answered %d of %d writes", address, len(resp.Writes), len(writes))
	}
	for i, r := range resp.Writes {
		if r.Code != 0 {
			return responseError(r.Code, &r.Message, "restoring %s-%d on %s", writes[i].topic.Name, writes[i].number, address)
		}
		writes[i].end = r.End
	}
	return nil
}

// copyRecords asks where each log ends, and appends the rest. keeps I8
func (p *Plan) copyRecords(ctx context.Context) error {
	sinks, err := p.sinks(ctx)
	if err != nil {
		return err
	}
	var writes []write
	for _, s := range sinks {
		writes = append(writes, write{sink: s})
	}
	if err := p.send(ctx, writes); err != nil {
		return err
	}
	var done, total int64
	pieces := make([][]piece[*sink], len(p.Backup.Packs))
	for _, s := range sinks {
		if s.end > s.End && !s.topic.origin.sealed {
			return fmt.Errorf("%s-%d ends at offset %d, and the backup at %d: delete the topic, and restore it again",
				s.topic.Name, s.number, s.end, s.End)
		}
		for i := range s.Extents {
			e := &s.Extents[i]
			total += int64(e.Size)
			if e.End <= s.end {
				done += int64(e.Size)
			} else {
				pieces[e.Pack] = append(pieces[e.Pack], piece[*sink]{Extent: e, owner: s})
			}
		}
	}
	return p.writePacks(ctx, pieces, done, total)
}

// writePacks writes several packs concurrently. A pack waits for the earlier packs that hold one of its partitions.
func (p *Plan) writePacks(ctx context.Context, pieces [][]piece[*sink], done, total int64) error {
	var written atomic.Int64 // bytes
	defer func() { p.progress += written.Load() }()
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(writesAtOnce)
	latest := map[*sink]chan struct{}{} // closed when the partition's latest pack is written
	for pack, err := range readPacks(ctx, p.store, p.Backup.Packs, pieces, p.options.limiter()) {
		if err != nil {
			return cmp.Or(work.Wait(), err)
		}
		var earlier []chan struct{}
		var size int64
		packDone := make(chan struct{})
		for _, c := range pack.pieces {
			if before := latest[c.owner]; before != nil && before != packDone {
				earlier = append(earlier, before)
			}
			latest[c.owner] = packDone
			size += int64(c.Size)
		}
		work.Go(func() error {
			for _, before := range earlier {
				select {
				case <-before:
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			}
			if err := p.writePack(ctx, pack.pieces); err != nil {
				return err
			}
			pack.release()
			written.Add(size)
			close(packDone)
			return nil
		})
		if ctx.Err() != nil {
			return cmp.Or(work.Wait(), context.Cause(ctx))
		}
		p.options.report(done+written.Load(), total)
	}
	err := work.Wait()
	p.options.report(done+written.Load(), total)
	return err
}

func (p *Plan) writePack(ctx context.Context, pieces []piece[*sink]) error {
	var writes []write
	for _, c := range pieces {
		batches, err := prepare(c.batches, record.Offset(max(c.owner.end, c.owner.Start)))
		if err != nil {
			return fmt.Errorf("%s: %w", packKey(p.Backup.Packs[c.Pack].Name), err)
		}
		writes = append(writes, write{sink: c.owner, batches: batches})
	}
	return p.send(ctx, writes)
}
