package replica_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// These steps change what an election finds: the log start, the records in a log, min.insync.replicas, and the age of a disk.

// deleteRecords may be acknowledged at once, or after the followers have fetched.
func (c *cluster) deleteRecords(h *host, arg uint32) {
	p := c.leaderNear(h)
	if p == nil {
		return
	}
	part := p.partition()
	offset := storage.Offset(arg) % (part.HighWatermark() + 1)
	c.deletedTo = max(c.deletedTo, offset)
	if _, err := part.RaiseLogStart(offset); err != nil { // the records may be deleted or not
		return
	}
	c.commitLimits(p, arg>>12)
	if c.afterStep(); arg>>8%4 > 0 {
		c.replicate()
	}
}

// missDeletion deletes records while h is away. The others then crash, and some brokers return.
func (c *cluster) missDeletion(h *host, arg uint32) {
	r := rand.New(rand.NewPCG(uint64(arg), 9))
	c.writeAsLeader(2, r)
	c.settle()
	c.replicate()
	c.stop(h, 0)
	c.publish()
	c.afterStep()
	c.deleteRecords(h, r.Uint32())
	for _, other := range c.hosts {
		c.afterStep()
		c.kill(other, 0)
	}
	c.cutAllPower(h, r.Uint32())
	c.describeLogs()
}

const minISRKey = "min.insync.replicas"

func minISROf(img *metadata.Image, _ string) int {
	text, _ := img.Config(metadata.BrokerResource, "", minISRKey)
	n, err := strconv.Atoi(text)
	must(err)
	return n
}

// changeMinISR changes the cluster's min.insync.replicas, which clears the ELR. Only a reckless history does so while a replica
// has lost records, because the faults so far were chosen for the former value.
// The leader may then drop all followers but h from the ISR, before it learns of the change.
func (c *cluster) changeMinISR(h *host, arg uint32) {
	n := 1 + int(arg%3)
	if n == c.minISR || n > c.replicas {
		return
	}
	shrinksUnaware := arg>>8%2 == 1
	if shrinksUnaware {
		c.settle()
		c.writeAsLeader(1, rand.New(rand.NewPCG(uint64(arg), 13)))
		c.catchUp(h)
		c.afterStep()
	}
	if slices.ContainsFunc(c.hosts, func(h *host) bool { return h.damaged }) {
		if !c.reckless {
			return
		}
		c.mayLose = true
	}
	c.minISR, c.changingMinISR = n, true
	c.setState(minISRKey, strconv.Itoa(n))
	c.changingMinISR = false
	c.suspectOutsideISR(c.meta())
	if shrinksUnaware {
		c.lag(h, 0)
	}
}

// rollBack gives h the disk that it had after an earlier power cut. No file shows that. It hits one disk at a time.
func (c *cluster) rollBack(h *host, _ uint32) {
	another := slices.ContainsFunc(c.hosts, func(other *host) bool { return other.rolledBack })
	if h.earlierDisk == nil || another || !c.risk(h, true) {
		return
	}
	c.end(h, false)
	c.mount(h, h.earlierDisk)
	h.earlierDisk, h.cutAhead, h.rolledBack, h.unseen = nil, false, true, true
	h.durableModel = durableModel{}
}

// rollBackInOutage takes a copy of h's disk and lets the partition go on. Then all brokers crash, and h returns with the copy.
// Sometimes only one other broker returns, which has left the ISR before the crash.
func (c *cluster) rollBackInOutage(h *host, arg uint32) {
	if !c.rollsBack {
		return
	}
	r := rand.New(rand.NewPCG(uint64(arg), 10))
	c.writeAsLeader(r.IntN(2), r)
	c.losePower(h, r.Uint32())
	c.afterStep()
	for range 2 {
		c.catchUp(h)
		c.settle()
		c.writeAsLeader(r.IntN(3), r)
		c.replicate()
	}
	witness, leavesEarlier := c.hosts[int(h.id)%len(c.hosts)], r.IntN(2) == 0
	if leavesEarlier {
		c.stop(witness, 0)
		c.publish()
		c.afterStep()
	}
	c.rollBack(h, 0)
	c.afterStep()
	if !leavesEarlier {
		c.cutAllPower(h, r.Uint32())
		c.describeLogs()
		return
	}
	c.cutAllPower(h, 0) // nobody returns
	for _, other := range c.hosts {
		c.fence(other)
	}
	c.start(h)
	c.start(witness)
	c.awaitElection(h, 0)
}

// impossibleEpoch is a bit that no leader epoch of a history has. The model leaves out a batch that has it.
const impossibleEpoch = 1 << 20

// flipEpoch stops h and raises the leader epoch of its last batch, which is committed and which another replica will keep.
func (c *cluster) flipEpoch(h *host, arg uint32) {
	if c.reckless || c.comparison != allCompare {
		return
	}
	c.writeAsLeader(1, rand.New(rand.NewPCG(uint64(arg), 11)))
	c.settle()
	c.replicate()
	if c.mayLose || !c.isHealthy() || !h.serves() || len(h.batches) == 0 {
		return
	}
	segments, last := h.process.partition().Log().Segments(), h.batches[len(h.batches)-1]
	active := segments[len(segments)-1]
	if last.first < max(active.BaseOffset, h.start) || last.last+1 != h.end || last.producerID >= 0 || !c.risk(h, true) {
		return
	}
	c.end(h, true)
	f, err := h.disk.OpenFile(fmt.Sprintf("data/t-0/%020d.log", active.BaseOffset), os.O_RDWR, 0)
	must(err)
	data := make([]byte, active.Bytes)
	_, err = f.ReadAt(data, 0)
	must(err)
	at := 0
	for record.Batch(data[at:]).BaseOffset() != last.first {
		size, err := record.EntrySize(data[at:])
		must(err)
		at += int(size)
	}
	const epochAt = 12
	_, err = f.WriteAt(binary.BigEndian.AppendUint32(nil, uint32(last.epoch|impossibleEpoch)), int64(at+epochAt))
	must(errors.Join(err, f.Sync(), f.Close()))
	h.erase(h.batches[:len(h.batches)-1], last.first)
	if c.tally[metFlippedEpoch] = true; arg%2 == 0 {
		c.cutAllPower(h, arg>>1)
		c.describeLogs()
	}
}
