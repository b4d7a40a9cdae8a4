package tiered

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

type slowStore struct{ *world }

func (s slowStore) Read(ctx context.Context, key string, pos int64, parts ...[]byte) error {
	time.Sleep(time.Second)
	return s.world.Read(ctx, key, pos, parts...)
}

// A block takes longer than a fetch waits, and other readers leave room for only one. The read needs two.
func TestReadSurvivesEvictionBetweenTries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Hour) // for the loads in the background
		w := newWorld()
		b := w.newBroker(t)
		b.configure(func(c *storage.Config) { c.SegmentBytes = blockBytes * 5 / 4 })
		cfg := b.twin.Config()
		cfg.SegmentBytes = 2 * blockBytes
		b.twin.SetConfig(cfg)
		b.fill(1, 70, 60_000)
		must(t, b.work())
		b.store = slowStore{w}
		for n := range b.blocks.capacity/blockBytes - 1 {
			b.blocks.entries[blockKey{n: n}] = &entry[[]byte]{cost: blockBytes, loading: true, unread: true}
		}
		var got bytes.Buffer
		for offset, tries := storage.Offset(0), 0; offset < b.log.LocalStartOffset(); tries++ {
			d, err := b.log.Read(offset, storage.ReadOptions{Limit: b.log.EndOffset(), MaxBytes: 700_000, MinOneBatch: true})
			if errors.Is(err, storage.ErrRemotePending) && tries < 50 {
				continue
			}
			must(t, err)
			_, err = d.Regions[0].WriteTo(&got)
			must(t, err)
			offset = d.UpperBound
			d.Release()
		}
		want, _, err := readAt(b.twin, 0, int64(got.Len()))
		if must(t, err); got.Len() <= blockBytes || !bytes.Equal(got.Bytes(), want) {
			t.Errorf("the %d remote bytes differ from the %d local ones", got.Len(), len(want))
		}
	})
}

func TestCursorBoundsItsWaitAndItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Hour) // for the loads in the background
		w := newWorld()
		b := w.newBroker(t)
		b.fill(1, 20, 400)
		must(t, b.work())
		b.store = slowStore{w}
		c := storage.NewCursor(b.log, b.log.EndOffset())
		defer c.Release()
		c.RemoteDeadline = time.Now().Add(time.Millisecond)
		if _, _, err := c.Seek(0); !errors.Is(err, storage.ErrRemotePending) || time.Now().After(c.RemoteDeadline) {
			t.Errorf("%v, %v after the deadline", err, time.Since(c.RemoteDeadline))
		}
		c.RemoteDeadline = time.Now().Add(time.Minute)
		header, _, err := c.Seek(0)
		for ; header != nil; header, _, err = c.Seek(header.LastOffset() + 1) {
			c.Take()
		}
		if must(t, err); len(c.Regions) != 1 {
			t.Errorf("it holds %d reads", len(c.Regions))
		}
	})
}

// The segment is larger than the cache, so blocks reuse memory.
func TestSequentialReadTakesOneRequestPerRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const runs = 8
		w, content, m := newWorld(), make([]byte, runs*runBlocks*blockBytes-1), &manifest{}
		for block := range slices.Chunk(content, blockBytes) {
			block[0] = byte(len(m.Blocks))
			m.Blocks = append(m.Blocks, digestOf(block).CRC)
		}
		r, s := reader{tier: w.newBroker(t).tier}, &remotelog.Segment{Bytes: int64(len(content))}
		w.objects[r.partition.key(s, logSuffix)], r.manifests.entries[s.ID] = content, &entry[*manifest]{value: m}
		for pos, p := int64(0), []byte{0}; pos < s.Bytes; pos += blockBytes {
			time.Sleep(time.Millisecond)
			if must(t, r.ReadAt(time.Now().Add(time.Second), s, p, pos)); p[0] != content[pos] {
				t.Fatalf("got block %d, want %d", p[0], content[pos])
			}
			r.ReadAhead([]*remotelog.Segment{s}, pos)
		}
		if w.reads != 1+runs || r.fetchedBytes.Load() != s.Bytes {
			t.Errorf("%d requests for %d bytes", w.reads, r.fetchedBytes.Load())
		}
	})
}

// Blocks that stay held for consumers that have ended leave no room for the next consumers.
func TestFinishedReplayHoldsNoBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Hour) // for the loads in the background
		b := newWorld().newBroker(t)
		b.configure(func(c *storage.Config) { c.SegmentBytes = 50_000 })
		cfg := b.twin.Config()
		cfg.SegmentBytes = 50_000
		b.twin.SetConfig(cfg)
		b.fill(1, 80, 4000)
		must(t, b.work())
		held := func() int { return len(b.blocks.pin(func(blockKey) bool { return false }, 0)) }
		most := 0
		for offset := storage.Offset(0); offset < b.log.LocalStartOffset(); most = max(most, held()) {
			d, err := b.log.Read(offset, storage.ReadOptions{Limit: b.log.EndOffset(), MaxBytes: 20_000, MinOneBatch: true})
			must(t, err)
			offset = d.UpperBound
			d.Release()
		}
		if most != 1 || held() != 0 {
			t.Errorf("up to %d blocks were held during the replay, and %d after it", most, held())
		}
	})
}
