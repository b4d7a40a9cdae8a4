package tiered

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/storage"
)

// A distantStore has objects of zeros.
type distantStore struct{ *world }

func (distantStore) Read(context.Context, string, int64, ...[]byte) error {
	time.Sleep(30 * time.Millisecond)
	return nil
}

// One consumer replays several partitions. As in a fetch session, it waits only for the first, and those with records move to the end.
func TestReplayDoesNotDownloadBlocksAgain(t *testing.T) {
	const blocks, step = 256, blockBytes / 2
	for _, partitions := range []int{1, 16, 64} {
		t.Run(fmt.Sprint(partitions), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				r, p := reader{tier: w.newBroker(t).tier}, make([]byte, step)
				r.store = distantStore{w}
				m := &manifest{Blocks: slices.Repeat([]uint32{digestOf(make([]byte, blockBytes)).CRC}, blocks/partitions)}
				var session []*storage.RemoteSegment
				for n := range partitions {
					s := &storage.RemoteSegment{ID: [16]byte{byte(n)}, Bytes: int64(len(m.Blocks)) * blockBytes}
					session, r.manifests.entries[s.ID] = append(session, s), &entry[*manifest]{value: m}
				}
				positions := map[*storage.RemoteSegment]int64{}
				for len(session) > 0 {
					time.Sleep(time.Millisecond)
					var rest, served []*storage.RemoteSegment
					for i, s := range session {
						r.partition.Partition = int32(s.ID[0])
						deadline, fits := time.Now(), len(served)*step < storage.RemoteReadMax
						if i == 0 {
							deadline = deadline.Add(time.Second)
						}
						into := p
						if !fits {
							into = p[:1] // a full response still looks at the next header
						}
						err := r.ReadAt(deadline, s, into, positions[s])
						if !fits || errors.Is(err, storage.ErrRemotePending) {
							rest = append(rest, s)
							continue
						}
						must(t, err)
						r.ReadAhead([]*storage.RemoteSegment{s}, positions[s])
						positions[s], served = positions[s]+step, append(served, s)
					}
					session = slices.DeleteFunc(append(rest, served...), func(s *storage.RemoteSegment) bool { return positions[s] == s.Bytes })
				}
				time.Sleep(time.Minute) // for the loads in the background
				if got := r.fetchedBytes.Load() / blockBytes; got > blocks*21/20 {
					t.Errorf("%d blocks were downloaded for %d", got, blocks)
				}
			})
		})
	}
}
