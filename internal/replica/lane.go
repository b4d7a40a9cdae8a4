package replica

import "time"

// A lane is a kind of fetcher. The partitions of one fetcher wait for each other in each round, so those whose rounds are long have
// fetchers of their own.
type lane uint8

const (
	plainLane   lane = iota
	durableLane      // waits for an fsync in each round
	bulkLane         // the same, for partitions that get much in a round
	backlogLane      // see backlog.go
)

// A partition is bulk for bulkTime after a response has had bulkBytes of it. Java's producer has far less in flight by default.
const bulkBytes, bulkTime = 512 << 10, time.Minute

// lane keeps I26
func (p *Partition) lane() lane {
	log, bulkAt := p.Log(), p.bulkAt.Load()
	switch {
	case p.catchUp.behind.Load() && !p.mayBeAwaited():
		return backlogLane
	case log == nil || !log.Durable():
		return plainLane
	case bulkAt != nil && time.Since(*bulkAt) < bulkTime:
		return bulkLane
	}
	return durableLane
}

// noteBulk looks at a part of a response. A backlog says nothing about the partition's producers.
func (f *fetcher) noteBulk(part fetchedPart) {
	if len(part.response.RecordBatches) >= bulkBytes && f.key.lane != backlogLane {
		part.item.p.bulkAt.Store(new(time.Now()))
	}
}

// A laneChange goes with a partition from one fetcher to the next of the same leader.
type laneChange struct {
	leaderEpoch Epoch
	copy        copyProgress
}

// pendingLaneChange returns nil unless the partition's next fetcher continues the work of its last one.
func (p *Partition) pendingLaneChange() *laneChange {
	_, epoch := p.Leader()
	if c := p.laneChange.Load(); c != nil && c.leaderEpoch == epoch {
		return c
	}
	return nil
}

// newFetchItem ends a change of lane.
func newFetchItem(p *Partition) *fetchItem {
	item := &fetchItem{p: p}
	if c := p.pendingLaneChange(); c != nil {
		item.copy = c.copy
	}
	p.laneChange.Store(nil)
	return item
}

// isUrgent reports whether a new partition is worth the loss of the current request and its connection. Partitions can change their
// lanes in every round of another fetcher, and this one must complete a round in between.
func (f *fetcher) isUrgent(p *Partition) bool {
	return p.pendingLaneChange() == nil || (p.mayBeAwaited() && f.polls.Load())
}

// handOver gives the partitions whose lane has changed to another fetcher. It runs between two requests, so no two fetchers
// serve a partition at once.
func (f *fetcher) handOver() {
	var moved []*Partition
	for _, item := range f.due {
		item.noteCatchUp()
		if item.p.Log() != nil && item.p.lane() != f.key.lane && f.release(item.p) {
			item.p.laneChange.Store(&laneChange{item.sent.leaderEpoch, item.copy})
			moved = append(moved, item.p)
		}
	}
	if len(moved) > 0 {
		f.m.assignFetchers(moved...)
	}
}

// release takes a partition from f, unless a new leader has done so. A fetcher without partitions ends.
func (f *fetcher) release(p *Partition) bool {
	f.m.fetchersMu.Lock()
	defer f.m.fetchersMu.Unlock()
	if p.fetcher != f {
		return false
	}
	p.fetcher = nil
	delete(f.assigned, p)
	f.change(map[*Partition]bool{p: false})
	if len(f.assigned) == 0 {
		f.stop()
		delete(f.m.fetchers, f.key)
	}
	return true
}
