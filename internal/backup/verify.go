package backup

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"sync"

	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// readsAhead bounds the packs that are read before their turn.
const readsAhead = 2

// A Transfer paces and reports the bytes that a command moves.
type Transfer struct {
	BytesPerSecond int64 // 0: no limit
	// Progress, which may be nil, is told the bytes that are done and those that are expected, on the caller's goroutine.
	Progress func(done, total int64)
}

func (t Transfer) limiter() *ratelimit.Limiter {
	if t.BytesPerSecond <= 0 {
		return nil
	}
	return ratelimit.New(func() int64 { return t.BytesPerSecond })
}

// step returns the size of a fetch. A slow transfer takes small steps.
func (t Transfer) step(bytesMax int32) int32 {
	if t.BytesPerSecond <= 0 {
		return bytesMax
	}
	return int32(min(int64(bytesMax), max(t.BytesPerSecond, 64<<10)))
}

func pace(ctx context.Context, l *ratelimit.Limiter, n int) error {
	if l == nil {
		return nil
	}
	return l.Wait(ctx, n)
}

func (t Transfer) report(done, total int64) {
	if t.Progress != nil {
		t.Progress(done, max(done, total))
	}
}

// A piece is an extent that is to be read, and whose it is.
type piece[T any] struct {
	*Extent
	of      T
	batches []byte
}

// A packRead has the pieces of one pack. Their batches are valid until release.
type packRead[T any] struct {
	pieces []piece[T]
	buffer *[]byte
	err    chan error
}

func (r packRead[T]) release() {
	clear(r.pieces)
	packBuffers.Put(r.buffer)
}

// readPacks yields one pack after the other, with batches whose checksum is right. pieces has an entry for each pack. A pack
// that fails is yielded with its error.
func readPacks[T any](ctx context.Context, s Store, packs []Pack, pieces [][]piece[T], limit *ratelimit.Limiter) iter.Seq2[packRead[T], error] {
	return func(yield func(packRead[T], error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var readers sync.WaitGroup
		defer readers.Wait()
		defer cancel()
		var queue []packRead[T]
		for next := 0; ; queue = queue[1:] {
			for ; next < len(packs) && len(queue) <= readsAhead; next++ {
				if len(pieces[next]) > 0 {
					r, pack := packRead[T]{pieces[next], packBuffers.Get().(*[]byte), make(chan error, 1)}, packs[next]
					queue = append(queue, r)
					readers.Go(func() { r.err <- readPack(ctx, s, pack, r.pieces, r.buffer, limit) })
				}
			}
			if len(queue) == 0 || !yield(queue[0], <-queue[0].err) {
				return
			}
		}
	}
}

func readPack[T any](ctx context.Context, s Store, pack Pack, pieces []piece[T], buffer *[]byte, limit *ratelimit.Limiter) error {
	from, to := int32(math.MaxInt32), int32(0)
	for _, p := range pieces {
		from, to = min(from, p.Pos), max(to, p.Pos+p.Size)
	}
	if err := pace(ctx, limit, int(to-from)); err != nil {
		return err
	}
	*buffer = slices.Grow((*buffer)[:0], int(to-from))
	content := (*buffer)[:to-from]
	if err := s.Read(ctx, packKey(pack.Name), int64(from), content); err != nil {
		return err
	}
	for i, p := range pieces {
		pieces[i].batches = content[p.Pos-from:][:p.Size]
		if objectstore.Checksum(0, pieces[i].batches) != p.CRC {
			return damaged("%s is corrupt: the %d bytes at position %d have the wrong checksum", packKey(pack.Name), p.Size, p.Pos)
		}
	}
	return nil
}

// extent reads one extent of a pack, and checks its checksum.
func (s Store) extent(ctx context.Context, pack Pack, e Extent, limit *ratelimit.Limiter) ([]byte, error) {
	pieces := []piece[struct{}]{{Extent: &e}}
	err := readPack(ctx, s, pack, pieces, new([]byte), limit)
	return pieces[0].batches, err
}

// Verify reads all of a backup, and checks every checksum and the order of the offsets. It returns what is damaged, at most one
// problem for each pack, or an error if the store fails.
func (s Store) Verify(ctx context.Context, m *Manifest, t Transfer) (problems []error, _ error) {
	type position struct {
		topic     string
		partition int
		next      record.Offset
	}
	pieces := make([][]piece[*position], len(m.Packs))
	for _, topic := range m.Topics {
		for n, p := range topic.Partitions {
			at := &position{topic: topic.Name, partition: n}
			for i := range p.Extents {
				e := &p.Extents[i]
				pieces[e.Pack] = append(pieces[e.Pack], piece[*position]{Extent: e, of: at})
			}
		}
	}
	done, total := int64(0), m.Bytes()
	for pack, err := range readPacks(ctx, s, m.Packs, pieces, t.limiter()) {
		if err != nil && !objectstore.Damaged(err) {
			return problems, err
		}
		if err != nil {
			first := pack.pieces[0].of
			err = fmt.Errorf("%w (it has records of %s-%d, perhaps among others)", err, first.topic, first.partition)
		}
		for _, p := range pack.pieces {
			if done += int64(p.Size); err == nil {
				if err = checkBatches(p.batches, p.of.next, record.Offset(p.End)); err != nil {
					err = damaged("%s: %s-%d: %w", packKey(m.Packs[p.Pack].Name), p.of.topic, p.of.partition, err)
				}
			}
			p.of.next = record.Offset(p.End)
		}
		if err != nil {
			problems = append(problems, err)
		}
		pack.release()
		t.report(done, total)
	}
	return problems, nil
}

// checkBatches checks that batches are whole and lie in order from next to exactly end.
func checkBatches(batches []byte, next, end record.Offset) error {
	for len(batches) > 0 {
		e, err := record.FirstEntry(batches)
		if err == nil {
			err = e.Check()
		}
		if err != nil {
			return fmt.Errorf("the batch after offset %d: %w", next, err)
		}
		if e.BaseOffset() < next {
			return fmt.Errorf("a batch at offset %d follows offset %d", e.BaseOffset(), next-1)
		}
		batches, next = batches[len(e):], e.LastOffset()+1
	}
	if next != end {
		return fmt.Errorf("the batches end at offset %d instead of %d", next, end)
	}
	return nil
}
