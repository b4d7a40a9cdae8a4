package replica_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
)

const (
	metDoubt    = "a replica in doubt"
	metSetAside = "acknowledged records that were set aside"
)

// damageLastWrite kills all brokers, and changes the last byte that h has written. One replica may have left the ISR before.
func (c *cluster) damageLastWrite(h *host, arg uint32) {
	if !c.flushes || c.comparison != allCompare || c.cleans {
		return
	}
	for _, each := range c.hosts {
		c.catchUp(each)
		c.afterStep()
	}
	if c.settle(); !c.isHealthy() {
		return
	}
	other := c.hosts[int(h.id)%len(c.hosts)]
	if arg%2 == 0 {
		c.stop(other, 0)
		c.publish()
		c.afterStep()
	}
	c.writeAsLeader(1, rand.New(rand.NewPCG(uint64(arg), 13)))
	c.replicate()
	if !h.serves() || len(h.batches) == 0 || h.batches[len(h.batches)-1].first < h.start {
		return
	}
	segments := h.process.partition().Log().Segments()
	active, last := segments[len(segments)-1], h.batches[len(h.batches)-1]
	if active.Bytes == 0 || !c.risk(h, true) {
		return
	}
	must(h.process.partition().Log().Flush())
	c.end(h, false)
	h.flipLastByte(fmt.Sprintf("data/t-0/%020d.log", active.BaseOffset))
	h.erase(h.batches[:len(h.batches)-1], last.first)
	c.cutAllPower(h, 0) // nobody returns
	c.start(h)
	c.start(other)
	c.tally[metDoubt] = c.tally[metDoubt] || h.inDoubt()
	c.awaitElection(h, 0)
}

// flipLastByte damages a segment of a log that was fsynced in place, so that the journal has none of its records.
func (h *host) flipLastByte(segment string) {
	for _, dir := range []string{"data/", "data/t-0/"} {
		files, err := h.disk.ReadDir(dir)
		must(err)
		for _, f := range files {
			if name := dir + f.Name(); strings.HasPrefix(f.Name(), ".quire-journal-") {
				must(h.disk.Remove(name))
			} else if strings.HasSuffix(name, ".log") {
				content, err := vfs.ReadFile(h.disk, name)
				if must(err); name == segment {
					content[len(content)-1] ^= 1
				}
				must(vfs.WriteFile(h.disk, name, content))
			}
		}
		must(h.disk.SyncDir(dir))
	}
}

func (h *host) inDoubt() bool { return h.serves() && h.process.partition().Log().InDoubt() }

// checkSetAside checks that h has a copy of a batch that it has truncated, and that an election with a recorded loss has dropped.
func (c *cluster) checkSetAside(h *host, b batch) {
	if h.failing.Load() || h.powerIsGone() {
		return
	}
	leftovers, err := h.process.logs.Leftovers()
	must(err)
	var kept []batch
	for _, l := range leftovers {
		for at, more := (private.TailPosition{}), l.IsTail(); more; {
			var rest []byte
			rest, at, err = l.ReadTail(at)
			must(err)
			for more = len(rest) > 0; len(rest) > 0; {
				first, err := record.FirstBatch(rest)
				must(err)
				kept, rest = append(kept, summarize(first)), rest[len(first):]
			}
		}
	}
	if !slices.Contains(kept, b) {
		violated("replica I23: broker %d has destroyed the acknowledged offset %d", h.id, b.first)
	}
	c.tally[metSetAside] = true
}
