package copying

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/transfer"
)

// CheckReached returns a transient error until the copies have all batches below the ends, and are known to equal their source.
func (c *Copier) CheckReached(ends transfer.Offsets) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, tp := range client.SortedPartitions(ends) {
		switch p := c.partition(tp); {
		case p != nil && p.stopped() && (p.marks.Differs == "" || p.compared):
			return ErrStopped(tp.Topic, p.topic.withFinding().Finding)
		case err != nil:
		case p == nil:
			mirror.Signal(c.refreshDue)
			err = client.Transientf("%s is not being copied yet. %s", tp, strings.Join(c.currentWarnings(), " "))
		case p.failure != nil:
			err = client.Transient(p.failure)
		case !p.live() || p.end < ends[tp] || p.stream.startAfter(p.end) > 0:
			err = client.Transientf("%s is %d offsets behind", tp, max(ends[tp]-p.end, 0))
		case p.marks.Unchecked:
			mirror.Signal(c.examineDue)
			err = client.Transientf("%s is being compared with its source. %s", tp, strings.Join(c.currentWarnings(), " "))
		}
	}
	return err
}

// FindBeyond returns a partition to which a write may have reached beyond its end.
func (c *Copier) FindBeyond(ends transfer.Offsets) (_ client.TopicPartition, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.partitions {
		if p.sentEnd > ends[p.TopicPartition] {
			return p.TopicPartition, true
		}
	}
	return client.TopicPartition{}, false
}

// LastingWarnings returns those about rights, and the findings of some topics.
func (c *Copier) LastingWarnings(topics []string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := slices.Clone(c.warnings["security"].texts)
	for _, name := range topics {
		if t := c.topics[name]; t != nil && t.withFinding().Finding != "" {
			all = append(all, fmt.Sprintf("Topic %s: %s.", name, t.withFinding().Finding))
		}
	}
	return all
}

func ErrStopped(topic, reason string) error {
	return fmt.Errorf("the mirror of topic %s has stopped, so it cannot be promoted: %s. "+
		"Open the copy as it is with quire mirror failover %[1]s, or delete it", topic, reason)
}
