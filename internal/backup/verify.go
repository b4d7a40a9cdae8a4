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
	"github.com/quire-log/quire/internal/transfer"
)

// readsAhead bounds the packs that readPacks reads ahead of its caller.
const readsAhead = 2

// A Transfer paces and reports the bytes that a command moves.
type Transfer struct {
	BytesPerSecond int64 // 0: no limit
	// Progress, which may be nil, receives the bytes that are done and the expected total, on the caller's goroutine.
	Progress func(done, total int64)
}

func (t Transfer) limiter() *ratelimit.Limiter { return transfer.NewLimit(t.BytesPerSecond) }

func (t Transfer) report(done, total int64) {
	if t.Progress != nil {
		t.Progress(done, max(done, total))
	}
}

// A piece is an extent that readPacks is to read.
type piece[T any] struct {
	*Extent
	owner   T      // the caller's state for the extent's partition
	batches []byte // set by readPacks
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

// readPacks reads the pieces of each pack in order, and verifies their checksums. pieces[i] lists the pieces of packs[i].
// A pack that cannot be read is yielded with its error.
func readPacks[T any](
	ctx context.Context, s Store, packs []Pack, pieces [][]piece[T], limit *ratelimit.Limiter,
) iter.Seq2[packRead[T], error] {
	return func(yield func(packRead[T], error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var readers sync.WaitGroup
		defer readers.Wait()
		defer cancel()
		var queue []packRead[T]
		for next := 0; ; queue = queue[1:] {
			for ; next < len(packs) && len(queue) <= readsAhead; next++ {
				if len(pieces[next]) > 0 {
					pack := packs[next]
					r := packRead[T]{pieces: pieces[next], buffer: packBuffers.Get().(*[]byte), err: make(chan error, 1)}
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
	if err := transfer.Pace(ctx, limit, int(to-from)); err != nil {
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
				pieces[e.Pack] = append(pieces[e.Pack], piece[*position]{Extent: e, owner: at})
			}
		}
	}
	var done int64
	total := m.Bytes()
	for pack, err := range readPacks(ctx, s, m.Packs, pieces, t.limiter()) {
		if err != nil && !objectstore.Damaged(err) {
			return problems, err
		}
		if err != nil {
			first := pack.pieces[0].owner
			err = fmt.Errorf("%w (it has records of %s-%d, perhaps among others)", err, first.topic, first.partition)
		}
		for _, p := range pack.pieces {
			done += int64(p.Size)
			if err == nil {
				if err = checkBatches(p.batches, p.owner.next, record.Offset(p.End)); err != nil {
					err = damaged("%s: %s-%d: %w", packKey(m.Packs[p.Pack].Name), p.owner.topic, p.owner.partition, err)
				}
			}
			p.owner.next = record.Offset(p.End)
		}
		if err != nil {
			problems = append(problems, err)
		}
		pack.release()
		t.report(done, total)
	}
	return problems, nil
}

// checkBatches checks that the batches are intact and in order, begin at next or later, and end exactly at end.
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
		batches = batches[len(e):]
		next = e.LastOffset() + 1
	}
	if next != end {
		return fmt.Errorf("the batches end at offset %d instead of %d", next, end)
	}
	return nil
}
