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
)

const (
	// fetchWait matters only while remote storage has not answered.
	fetchWait = 500 * time.Millisecond
	// emptyFetchesMax in a row end a leader's part in the round.
	emptyFetchesMax = 20
)

// packBuffers spare the clearing of fresh memory for each pack, which would cost a seventh of a backup's CPU time.
var packBuffers = sync.Pool{New: func() any { return new([]byte) }}

// copyAll copies every partition up to its cut. A transient failure stops only its partition or its leader, and is returned last.
func (c *creation) copyAll(ctx context.Context, leaders []leader) (disturbed error) {
	var offsets, offsetsDone int64
	pending, empty := make([][]*source, len(leaders)), make([]int, len(leaders))
	complete := func(s *source) bool { return s.End >= s.cut && !s.compare }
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
			f := &fetch{creation: c, failed: map[*source]bool{}}
			err := f.run(ctx, l.address, pending[i][:min(len(pending[i]), itemsPerRequest)])
			if empty[i]++; f.progressed {
				empty[i] = 0
			} else if err == nil && empty[i] >= emptyFetchesMax {
				err = client.Transientf("%s sends nothing for %s at offset %d", l.address, pending[i][0], pending[i][0].End)
			}
			if err != nil && !client.IsTransient(err) {
				return err
			}
			disturbed = cmp.Or(disturbed, err, f.disturbed)
			if pending[i] = slices.DeleteFunc(pending[i], func(s *source) bool { return f.failed[s] || complete(s) }); err != nil {
				pending[i] = nil
			}
			takeTurns(pending[i])
			if offsetsDone += f.offsets; offsetsDone > 0 { // the protocol tells offsets, not bytes
				c.report(c.copied, before+int64(float64(c.copied-before)*float64(offsets)/float64(offsetsDone)))
			}
			if unsaved := c.packs - c.saved.packs; unsaved >= cmp.Or(c.packsPerProgress, packsPerProgress) || unsaved > 0 && time.Since(c.saved.at) > progressEach {
				if err := c.awaitPuts(ctx); err != nil {
					return err
				}
				if err := c.saveProgress(ctx); err != nil {
					return err
				}
			}
		}
	}
	return disturbed
}

// takeTurns moves the first source behind the next few, so that successive packs have different partitions and a restore can write
// them at once. A compacted partition keeps its turn, since the cleaner must not overtake its copy.
func takeTurns(sources []*source) {
	if few := sources[:min(len(sources), writesAtOnce)]; len(few) > 1 && !few[0].topic.compacted {
		first := few[0]
		few[copy(few, few[1:])] = first
	}
}

// A fetch is one request, whose batches become one pack.
type fetch struct {
	*creation
	buffer     *[]byte  // of the response
	parts      [][]byte // in buffer, in its order
	crc        uint32   // of the last part
	size       int32
	offsets    int64 // by which the partitions advanced
	progressed bool
	failed     map[*source]bool // these take no further part in the round
	disturbed  error            // why the round is not the last
}

func (f *fetch) disturb(s *source, stop bool, err error) {
	f.disturbed, f.progressed = cmp.Or(f.disturbed, err), true
	if stop {
		f.failed[s] = true
	}
}

func (f *fetch) run(ctx context.Context, address string, sources []*source) error {
	bytesMax := f.step(int32(cmp.Or(f.packBytes, defaultPackBytes)))
	type key struct {
		name      string
		id        [16]byte
		partition int32
	}
	asked := map[key]*source{}
	var positions []client.FetchPosition
	for _, s := range sources {
		offset := s.End
		if s.compare {
			offset--
		}
		positions = append(positions, s.position(offset))
		asked[key{name: s.topic.Name, partition: s.number}], asked[key{id: s.topic.id, partition: s.number}] = s, s
	}
	f.buffer = packBuffers.Get().(*[]byte)
	resp, err := f.cluster.fetch(ctx, address, f.buffer, bytesMax, positions...)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			k := key{t.Topic, t.TopicID, p.Partition}
			s := asked[k]
			if delete(asked, k); s == nil || f.size > bytesMax/8*7 { // a scrap of another partition would undo takeTurns
				continue
			}
			if p.ErrorCode != 0 {
				err = refusal(p.ErrorCode, nil, "reading %s at offset %d", s, s.End)
			} else {
				err = f.take(s, p.RecordBatches)
			}
			if client.IsTransient(err) {
				f.disturb(s, true, err)
			} else if err != nil {
				f.puts.Go(func() error { return err }) // extents name a pack that is not written, so no progress may be saved
				return err
			}
		}
	}
	if err := f.write(ctx); err != nil {
		return err
	}
	if resp.ThrottleMillis > 0 { // the quota's own pause is not a lack of progress
		f.progressed = true
		return obeyThrottle(ctx, time.Duration(resp.ThrottleMillis)*time.Millisecond)
	}
	return nil
}

// take adds a partition's batches below its cut to the pack.
func (f *fetch) take(s *source, batches []byte) error {
	var last record.Entry
	extent, gap := Extent{Pack: int32(len(f.Packs)), Pos: f.size, End: s.End, MinTime: -1, MaxTime: -1}, false
	for rest := batches; extent.End < s.cut || s.compare; {
		e, err := record.FirstEntry(rest)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			break
		} else if err == nil {
			err = e.Check()
		}
		if err != nil {
			return fmt.Errorf("%s has a corrupt batch at offset %d, on %s: %w", s, extent.End, s.leader, err)
		}
		rest = rest[len(e):]
		base, end := int64(e.BaseOffset()), int64(e.LastOffset())+1
		if s.compare && end == s.End && e.CRC() == s.LastCRC {
			s.compare, f.progressed, batches = false, true, rest
			continue
		}
		if s.compare || base < extent.End && (last != nil || len(s.Extents) > 0) || end <= extent.End {
			s.reset(s.Start)
			return client.Transientf("%s is no longer the log that was copied", s)
		}
		if e.Magic() == 2 {
			gap = gap || base > extent.End || int64(e.Batch().Count()) != end-base
		} else { // the header of a compressed message does not tell which offsets it holds
			gap = gap || base > extent.End && (e.Codec() == record.None || s.topic.compacted)
		}
		if base >= s.cut {
			f.disturb(s, true, client.Transientf("%s was compacted while it was copied", s))
			break
		}
		last, extent.End, extent.Size, extent.MaxTime = e, end, extent.Size+int32(len(e)), max(extent.MaxTime, e.MaxTimestamp())
		if at := e.MaxTimestamp(); at >= 0 && (extent.MinTime < 0 || at < extent.MinTime) {
			extent.MinTime = at
		}
	}
	if gap {
		f.disturb(s, false, client.Transientf("%s was compacted while it was copied", s)) // keeps I6
		s.Confirmed = false                                                               // keeps I7
	}
	if last == nil {
		return nil
	}
	batches = batches[:extent.Size]
	extent.CRC = objectstore.Checksum(0, batches)
	f.crc = extent.CRC
	f.parts, f.size, f.offsets, f.progressed = append(f.parts, batches), f.size+extent.Size, f.offsets+extent.End-s.End, true
	s.Extents, s.End, s.LastEpoch, s.LastCRC = append(s.Extents, extent), extent.End, int32(last.LeaderEpoch()), last.CRC()
	s.compare = s.topic.id == [16]byte{} && s.End < s.cut // a topic without an id can be recreated between two fetches
	return nil
}

// write starts to put the pack. It waits while too many are under way.
func (f *fetch) write(ctx context.Context) error {
	if f.size == 0 {
		packBuffers.Put(f.buffer)
		return nil
	}
	name, store, putCtx := fmt.Sprintf("%s/%d", f.ID, f.packs), f.store, f.putsEnded
	f.Packs = append(f.Packs, Pack{name, int64(f.size)})
	f.packs, f.copied, f.Written = f.packs+1, f.copied+int64(f.size), f.Written+int64(f.size)
	f.puts.Go(func() error {
		content, crc := f.parts[0], f.crc
		if len(f.parts) > 1 {
			content = (*f.buffer)[:0]
			for _, part := range f.parts { // each moves towards the buffer's start
				content = append(content, part...)
			}
			crc = objectstore.Checksum(0, content)
		}
		err := store.Put(putCtx, packKey(name), io.NewSectionReader(bytes.NewReader(content), 0, int64(len(content))), crc)
		if err == nil { // a call that was abandoned may still read it
			packBuffers.Put(f.buffer)
		}
		return err
	})
	if putCtx.Err() != nil {
		return cmp.Or(f.puts.Wait(), ctx.Err())
	}
	return pace(ctx, f.limit, int(f.size))
}
