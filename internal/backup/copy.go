package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
)

// packBuffers reuses the buffers of packs. Zeroing new memory for each pack would cost a seventh of a backup's CPU time.
var packBuffers = sync.Pool{New: func() any { return new([]byte) }}

// copyAll copies every partition up to its cut. A transient error stops only the affected partition or leader.
// copyAll returns the first such error after it has copied the others.
func (c *creation) copyAll(ctx context.Context, leaders []leader) (transientErr error) {
	var offsets, offsetsDone int64
	pending := make([][]*source, len(leaders))
	emptyFetches := make([]int, len(leaders))
	complete := func(s *source) bool { return s.End >= s.cut && !s.recheckLast }
	for i, l := range leaders {
		pending[i] = slices.DeleteFunc(slices.Clone(l.sources), complete)
		for _, s := range pending[i] {
			offsets += s.cut - s.End
		}
	}
	before := c.copied
	for slices.ContainsFunc(pending, func(sources []*source) bool { return len(sources) > 0 }) {
		for i, l := range leaders {
			if len(pending[i]) == 0 {
				continue
			}
			f := &packFetch{creation: c, failed: map[*source]bool{}}
			err := f.fetchAndStore(ctx, l.address, pending[i][:min(len(pending[i]), transfer.ItemsPerRequest)])
			emptyFetches[i]++
			if f.progressed {
				emptyFetches[i] = 0
			} else if err == nil && emptyFetches[i] >= transfer.EmptyFetchesMax {
				err = client.Transientf("%s sends nothing for %s at offset %d", l.address, pending[i][0], pending[i][0].End)
			}
			if err != nil && !client.IsTransient(err) {
				return err
			}
			transientErr = cmp.Or(transientErr, err, f.transientErr)
			pending[i] = slices.DeleteFunc(pending[i], func(s *source) bool { return f.failed[s] || complete(s) })
			if err != nil {
				pending[i] = nil
			}
			rotateSources(pending[i])
			offsetsDone += f.offsets
			if offsetsDone > 0 { // the brokers report no sizes, so the total is estimated from the offsets that are left
				c.report(c.copied, before+int64(float64(c.copied-before)*float64(offsets)/float64(offsetsDone)))
			}
			if err := c.saveProgressIfDue(ctx); err != nil {
				return err
			}
		}
	}
	return transientErr
}

// saveProgressIfDue saves the run's progress if enough packs were written, or enough time has passed, since it was last saved.
func (c *creation) saveProgressIfDue(ctx context.Context) error {
	unsaved := c.packs - c.saved.packs
	enoughPacks := unsaved >= cmp.Or(c.packsPerProgress, packsPerProgress)
	overdue := unsaved > 0 && time.Since(c.saved.at) > progressEach
	if !enoughPacks && !overdue {
		return nil
	}
	if err := c.awaitPuts(ctx); err != nil {
		return err
	}
	return c.saveProgress(ctx)
}

// rotateSources moves the first source behind the next few. Successive packs then hold different partitions, and a restore can write
// them concurrently. A compacted partition stays first, because the log cleaner must not overtake its copy.
func rotateSources(sources []*source) {
	few := sources[:min(len(sources), writesAtOnce)]
	if len(few) > 1 && !few[0].topic.compacted {
		first := few[0]
		copy(few, few[1:])
		few[len(few)-1] = first
	}
}

// A packFetch is one Fetch request, whose batches become one pack.
type packFetch struct {
	*creation
	buffer       *[]byte  // holds the response
	parts        [][]byte // the extents' batches: slices of buffer, in ascending order
	crc          uint32   // of the last part
	size         int32    // of all parts
	offsets      int64    // the number of offsets by which the partitions advanced
	progressed   bool
	failed       map[*source]bool // the partitions that this round does not fetch again
	transientErr error            // the first reason why another round is needed
}

// requireAnotherRound records a transient error, which keeps this round from being the last.
func (f *packFetch) requireAnotherRound(err error) {
	f.transientErr = cmp.Or(f.transientErr, err)
	f.progressed = true
}

// skipSource is requireAnotherRound, and also stops the copying of s in this round.
func (f *packFetch) skipSource(s *source, err error) {
	f.requireAnotherRound(err)
	f.failed[s] = true
}

// fetchAndStore fetches the next batches of the sources from their leader, and starts to store them as a pack.
func (f *packFetch) fetchAndStore(ctx context.Context, address string, sources []*source) error {
	bytesMax := transfer.FetchBytes(f.limit, int32(cmp.Or(f.packBytes, defaultPackBytes)))
	type key struct {
		name      string
		id        [16]byte
		partition int32
	}
	asked := map[key]*source{}
	var positions []client.FetchPosition
	for _, s := range sources {
		offset := s.End
		if s.recheckLast {
			offset--
		}
		positions = append(positions, s.log().Position(offset))
		// The response identifies a topic by name or by id, depending on its version.
		asked[key{name: s.topic.Name, partition: s.number}] = s
		asked[key{id: s.topic.id, partition: s.number}] = s
	}
	f.buffer = packBuffers.Get().(*[]byte)
	resp, err := f.cluster.Fetch(ctx, address, f.buffer, client.NewFetch(bytesMax, transfer.FetchWait, positions...))
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			k := key{t.Topic, t.TopicID, p.Partition}
			s := asked[k]
			delete(asked, k)
			// A small extent of a further partition would make the next pack wait for this one in a restore; see rotateSources.
			nearlyFull := f.size > bytesMax/8*7
			if s == nil || nearlyFull {
				continue
			}
			if p.ErrorCode != 0 {
				err = transfer.ResponseError(p.ErrorCode, nil, "reading %s at offset %d", s, s.End)
			} else {
				err = f.addExtent(s, p.RecordBatches)
			}
			if client.IsTransient(err) {
				f.skipSource(s, err)
			} else if err != nil {
				// Extents already name this pack, which will not be written. A failed put keeps the progress from being saved.
				f.puts.Go(func() error { return err })
				return err
			}
		}
	}
	if err := f.putPack(ctx); err != nil {
		return err
	}
	if resp.ThrottleMillis > 0 { // a throttled response may be empty, and must not count against transfer.EmptyFetchesMax
		f.progressed = true
		return transfer.ObeyThrottle(ctx, time.Duration(resp.ThrottleMillis)*time.Millisecond)
	}
	return nil
}

// addExtent adds the fetched batches of a partition that lie below its cut to the pack.
func (f *packFetch) addExtent(s *source, batches []byte) error {
	var last record.Entry
	extent := Extent{Pack: int32(len(f.Packs)), Pos: f.size, End: s.End, MinTime: -1, MaxTime: -1}
	gap := false
	for rest := batches; extent.End < s.cut || s.recheckLast; {
		e, err := record.FirstEntry(rest)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			break
		}
		if err == nil {
			err = e.Check()
		}
		if err != nil {
			return fmt.Errorf("%s has a corrupt batch at offset %d, on %s: %w", s, extent.End, s.leader, err)
		}
		rest = rest[len(e):]
		base, end := int64(e.BaseOffset()), int64(e.LastOffset())+1
		lastBatchUnchanged := s.recheckLast && end == s.End && e.CRC() == s.LastCRC
		if lastBatchUnchanged {
			s.recheckLast = false
			f.progressed = true
			batches = rest
			continue
		}
		copiedAny := last != nil || len(s.Extents) > 0
		overlapsCopy := (copiedAny && base < extent.End) || end <= extent.End
		if s.recheckLast || overlapsCopy {
			s.reset(s.Start)
			return client.Transientf("%s is no longer the log that was copied", s)
		}
		gap = gap || transfer.ShowsGap(e, extent.End, s.topic.compacted)
		if base >= s.cut {
			f.skipSource(s, client.Transientf("%s was compacted while it was copied", s))
			break
		}
		last = e
		extent.add(e)
	}
	if gap {
		f.requireAnotherRound(client.Transientf("%s was compacted while it was copied", s)) // keeps I6
		s.Confirmed = false                                                                 // keeps I7
	}
	if last == nil {
		return nil
	}
	batches = batches[:extent.Size]
	extent.CRC = objectstore.Checksum(0, batches)

	f.parts = append(f.parts, batches)
	f.crc = extent.CRC
	f.size += extent.Size
	f.offsets += extent.End - s.End
	f.progressed = true

	s.Extents = append(s.Extents, extent)
	s.End = extent.End
	s.LastEpoch, s.LastCRC = int32(last.LeaderEpoch()), last.CRC()
	s.recheckLast = !s.topic.hasID() && s.End < s.cut // a topic without an id can be recreated unnoticed between two fetches
	return nil
}

// add extends the extent by the batch that follows it. It does not update the checksum.
func (x *Extent) add(e record.Entry) {
	x.End = int64(e.LastOffset()) + 1
	x.Size += int32(len(e))
	at := e.MaxTimestamp()
	x.MaxTime = max(x.MaxTime, at)
	if at >= 0 && (x.MinTime < 0 || at < x.MinTime) {
		x.MinTime = at
	}
}

// putPack starts to write the pack to the store in the background. It waits while putsAtOnce writes are under way.
func (f *packFetch) putPack(ctx context.Context) error {
	if f.size == 0 {
		packBuffers.Put(f.buffer)
		return nil
	}
	name := fmt.Sprintf("%s/%d", f.ID, f.packs)
	store := f.store
	putCtx := f.putsCtx
	f.Packs = append(f.Packs, Pack{name, int64(f.size)})
	f.packs++
	f.copied += int64(f.size)
	f.Written += int64(f.size)
	f.puts.Go(func() error {
		content, crc := f.parts[0], f.crc
		if len(f.parts) > 1 {
			content = (*f.buffer)[:0]
			for _, part := range f.parts { // in place: each part moves towards the start of the buffer
				content = append(content, part...)
			}
			crc = objectstore.Checksum(0, content)
		}
		err := store.Put(putCtx, packKey(name), io.NewSectionReader(bytes.NewReader(content), 0, int64(len(content))), crc)
		if err == nil { // after an error, an abandoned request may still be reading the buffer
			packBuffers.Put(f.buffer)
		}
		return err
	})
	if putCtx.Err() != nil {
		return cmp.Or(f.puts.Wait(), ctx.Err())
	}
	return transfer.Pace(ctx, f.limit, int(f.size))
}
