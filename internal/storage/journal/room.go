package journal

import "time"

// An append that does not fit the next group costs an fsync of its segment, and that slows the disk for all others. So a writer of many
// appends makes room between them: one fetch response alone can be larger than a group.
const (
	// commitBytes is the size from which a group is written although nobody waits for it yet.
	commitBytes = 1 << 20
	// crowdedBytes is the size from which writers wait. The rest of a group is for those who append meanwhile.
	crowdedBytes = groupBytesMax / 2
	// roomWaitMax bounds the time for which one group holds up writers, in case an fsync hangs.
	roomWaitMax = time.Second
)

// AwaitRoom returns when the next group has room for more appends, or has been without it for roomWaitMax.
func (s *Stream) AwaitRoom() {
	j := s.j
	j.mu.Lock()
	g := j.pending
	if g == nil || len(*g.bytes) < commitBytes {
		j.mu.Unlock()
		return
	}
	j.commitInBackground()
	if g.waitEnds.IsZero() && len(*g.bytes) >= crowdedBytes {
		g.waitEnds = time.Now().Add(roomWaitMax)
	}
	left := time.Until(g.waitEnds)
	j.mu.Unlock()
	if left <= 0 {
		return
	}
	timeUp := time.NewTimer(left)
	defer timeUp.Stop()
	select {
	case <-g.taken:
	case <-timeUp.C:
	}
}

// busyGroupBytes is the mean size of the current file's groups from which the journal is busy.
const busyGroupBytes = 256 << 10

// Busy reports whether so much arrives during each fsync that the disk should get no optional work. It is false while the journal
// measures its rate, which must include the writes to the segments.
func (s *Stream) Busy() bool { return s.j.busy.Load() && way(s.j.way.Load()) != measuring }
