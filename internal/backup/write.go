package backup

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

// writesAtOnce bounds the packs that a restore is sending.
const writesAtOnce = 4

// A sink is a partition that is being restored, as one attempt sees it.
type sink struct {
	*Partition
	to     transfer.Sink
	topic  *Target
	erased *erasedkeys.Set
}

func (p *Plan) sinks(ctx context.Context) (sinks []*sink, _ error) {
	v, err := p.cluster.View(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range p.Topics {
		id, _ := kmeta.ParseUUID(t.From.ID) //nolint:errcheck // zero, like that of a source without topic ids
		source := private.RestoreSource{TopicID: id, Topic: t.From.Name, Time: p.Backup.Time.UnixMilli()}
		erased := p.erasures.ForRestore(id, source.Time, source.Topic)
		for n, from := range t.From.Partitions {
			log, err := transfer.LogIn(v, client.TopicPartition{Topic: t.Name, Partition: int32(n)})
			if err != nil {
				return nil, err
			}
			log.TopicID = t.id
			s := &sink{Partition: from, topic: t, erased: erased, to: transfer.Sink{Log: log, Origin: t.origin.String(), Source: source}}
			sinks = append(sinks, s)
		}
	}
	return sinks, nil
}

// copyRecords asks where each log ends, and appends the rest. keeps I8
func (p *Plan) copyRecords(ctx context.Context) error {
	sinks, err := p.sinks(ctx)
	if err != nil {
		return err
	}
	var writes []transfer.Write
	for _, s := range sinks {
		writes = append(writes, transfer.Write{To: &s.to})
	}
	if err := p.cluster.Send(ctx, p.limit, writes); err != nil {
		return err
	}
	var done, total int64
	pieces := make([][]piece[*sink], len(p.Backup.Packs))
	for _, s := range sinks {
		if s.to.End > s.End && !s.topic.origin.sealed {
			return fmt.Errorf("%s-%d ends at offset %d, and the backup at %d: delete the topic, and restore it again",
				s.topic.Name, s.to.Partition, s.to.End, s.End)
		}
		for i := range s.Extents {
			e := &s.Extents[i]
			total += int64(e.Size)
			if e.End <= s.to.End {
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
	var writes []transfer.Write
	for _, c := range pieces {
		batches, _ := c.owner.erased.Apply(c.owner.to.Partition, c.batches)
		batches, err := transfer.Prepare(batches, record.Offset(max(c.owner.to.End, c.owner.Start)))
		if err != nil {
			return fmt.Errorf("%s: %w", packKey(p.Backup.Packs[c.Pack].Name), err)
		}
		writes = append(writes, transfer.Write{To: &c.owner.to, Batches: batches})
	}
	return p.cluster.Send(ctx, p.limit, writes)
}
