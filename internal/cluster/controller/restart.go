package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/metadata"
)

// After a restart of all brokers, the first ones to return lead everything. The others get their leaderships as soon as they are in sync.

// restartLasts is how long a broker may take to return. The periodic election serves a later one.
const restartLasts = 5 * time.Minute

// A fullRestart is the last one that this controller has seen.
type fullRestart struct {
	mu      lock.Mutex
	began   time.Time
	awaited map[int32]int64 // the former epoch of each broker that does not lead all its partitions yet
}

// noteRestart is called before a known broker registers a new process.
func (c *Controller) noteRestart(img *metadata.Image, id int32) {
	epochs := map[int32]int64{}
	for b := range img.Brokers() {
		if b.ID != id && b.Active() && !c.contacts().Quiet(b) {
			return
		}
		epochs[b.ID] = b.Epoch
		if b.ID != id && b.Fenced { // its new process may have registered already
			epochs[b.ID] = -1
		}
	}
	c.restart.mu.Lock()
	defer c.restart.mu.Unlock()
	c.restart.began, c.restart.awaited = time.Now(), epochs
}

// returned returns the brokers that are back, and do not lead all their partitions yet.
func (r *fullRestart) returned(img *metadata.Image) []int32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.awaited) == 0 || time.Since(r.began) > restartLasts {
		return nil
	}
	displaced := map[int32]bool{}
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if p.Leader != p.Replicas[0] {
				displaced[p.Replicas[0]] = true
			}
		}
	}
	isBack := func(id int32) bool { return img.Broker(id).Active() && img.Broker(id).Epoch != r.awaited[id] }
	maps.DeleteFunc(r.awaited, func(id int32, _ int64) bool { return isBack(id) && !displaced[id] })
	return slices.DeleteFunc(slices.Collect(maps.Keys(r.awaited)), func(id int32) bool { return !isBack(id) })
}
