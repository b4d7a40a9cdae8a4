package tiered

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// A distantStore has objects of zeros.
type distantStore struct{ *world }

func (distantStore) Read(context.Context, string, int64, ...[]byte) error {
	time.Sleep(30 * time.Millisecond)
	return nil
}

// One consumer replays several partitions. As in a fetch session, it waits only for the first, and those with records move to the end.
func TestReplayDownloadsFewBlocksTwice(t *testing.T) {
	const blocks, step = 256, 1_000_000
	for _, partitions := range []int{1, 16} {
		t.Run(fmt.Sprint(partitions), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				r, p := reader{tier: w.newBroker(t).tier}, make([]byte, step)
				r.store = distantStore{w}
				m := &manifest{Blocks: slices.Repeat([]uint32{digestOf(make([]byte, blockBytes)).CRC}, blocks/partitions)}
				var session []*remotelog.Segment
				for n := range partitions {
					s := &remotelog.Segment{ID: [16]byte{byte(n)}, Bytes: int64(len(m.Blocks)) * blockBytes}
					session, r.manifests.entries[s.ID] = append(session, s), &entry[*manifest]{value: m}
				}
				positions := map[*remotelog.Segment]int64{}
				for len(session) > 0 {
					time.Sleep(time.Millisecond)
					var rest, served []*remotelog.Segment
					for i, s := range session {
						r.partition.Partition = int32(s.ID[0])
						deadline, fits := time.Now(), len(served)*step < remotelog.ReadMax
						if i == 0 {
							deadline = deadline.Add(time.Second)
						}
						into := p[:min(step, s.Bytes-positions[s])]
						if !fits {
							into = p[:1] // a full response still looks at the next header
						}
						err := r.ReadAt(deadline, s, into, positions[s])
						if !fits || errors.Is(err, storage.ErrRemotePending) {
							rest = append(rest, s)
							continue
						}
						must(t, err)
						r.ReadAhead([]*remotelog.Segment{s}, positions[s])
						positions[s], served = positions[s]+step, append(served, s)
					}
					session = slices.DeleteFunc(append(rest, served...), func(s *remotelog.Segment) bool { return positions[s] >= s.Bytes })
				}
				time.Sleep(time.Minute) // for the loads in the background
				if got := r.fetchedBytes.Load() / blockBytes; got > blocks*5/4 {
					t.Errorf("%d blocks were downloaded for %d", got, blocks)
				}
			})
		})
	}
}

// Each consumer has its own fetches. Some share a segment, at different positions.
func TestManyConsumersDownloadEachBlockOnce(t *testing.T) {
	const blocksEach, step = 2, 256 << 10
	for _, c := range []struct {
		consumers, perSegment int
		cacheBytes            int64
		percentMax            int64
	}{{40, 4, 160 << 20, 120}, {32, 1, blockCacheBytesMin, 500}} {
		synctest.Test(t, func(t *testing.T) {
			defer time.Sleep(time.Minute) // for the loads in the background
			w := newWorld()
			tier := w.newBroker(t).tier
			tier.store, tier.blocks.capacity = distantStore{w}, c.cacheBytes
			m := &manifest{Blocks: slices.Repeat([]uint32{digestOf(make([]byte, blockBytes)).CRC}, 2*blocksEach*c.perSegment)}
			for n := range c.consumers / c.perSegment {
				tier.manifests.entries[[16]byte{byte(n)}] = &entry[*manifest]{value: m}
			}
			var consumers sync.WaitGroup
			for n := range c.consumers {
				r, p := reader{tier: tier}, make([]byte, step)
				r.partition.Partition = int32(n / c.perSegment)
				first := int64(n % c.perSegment * 2 * blocksEach * blockBytes)
				s := &remotelog.Segment{ID: [16]byte{byte(r.partition.Partition)}, Bytes: first + blocksEach*blockBytes}
				consumers.Go(func() {
					for pos, served := first, time.Now(); pos < s.Bytes; time.Sleep(10 * time.Millisecond) {
						if time.Since(served) > 3*time.Second {
							t.Errorf("%+v: consumer %d is starved", c, n)
							return
						}
						if err := r.ReadAt(time.Now().Add(500*time.Millisecond), s, p, pos); err == nil {
							r.ReadAhead([]*remotelog.Segment{s}, pos)
							pos, served = pos+step, time.Now()
						}
					}
				})
			}
			consumers.Wait()
			if percent := 100 * tier.fetchedBytes.Load() / int64(c.consumers*blocksEach*blockBytes); percent > c.percentMax {
				t.Errorf("%+v: %d%% of the bytes were downloaded", c, percent)
			}
		})
	}
}

func TestLookupsLeaveReadAheadToSequentialReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for the loads in the background
		w := newWorld()
		r := reader{tier: w.newBroker(t).tier}
		r.store = distantStore{w}
		m := &manifest{Blocks: slices.Repeat([]uint32{digestOf(make([]byte, blockBytes)).CRC}, readAheadBlocks)}
		var s *remotelog.Segment
		for n := range readAheadBlocks {
			r.partition.Partition, s = int32(n), &remotelog.Segment{ID: [16]byte{byte(n)}, Bytes: readAheadBlocks * blockBytes}
			r.manifests.entries[s.ID] = &entry[*manifest]{value: m}
			must(t, r.ReadAt(time.Now().Add(time.Second), s, []byte{0}, 0))
		}
		if r.ReadAhead([]*remotelog.Segment{s}, 0); !r.blocks.has(blockKey{r.partition, s.ID, readAheadBlocks / 2}) {
			t.Error("the only sequential reader got less than half of the read-ahead")
		}
	})
}

func TestReadAheadEvictsNoHeldEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for the loads in the background
		const heldMax, capacity = 16, 24
		c := newCache[int, int](capacity, capacity, 0)
		load := func(int) (int, error) { time.Sleep(time.Second); return 0, nil }
		use := func(key int) { must(t, c.use(time.Now().Add(time.Minute), key, 1, load, func(int) {})) }
		for key := range heldMax {
			use(key)
		}
		held := c.pin(func(int) bool { return true }, heldMax)
		for key := heldMax; key < capacity; key++ {
			go use(key)
		}
		synctest.Wait()
		if c.readAhead(capacity, 1, load); len(held) != heldMax || slices.ContainsFunc(held, func(key int) bool { return !c.has(key) }) {
			t.Errorf("an entry of %v was evicted", held)
		}
	})
}
