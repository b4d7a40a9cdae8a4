package tiered

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// CheckReadable fails if this broker's replicas of MetadataTopic show that one of its logs has records which only a Kafka plug-in
// can read. Where the broker has no such replica, it is the fetch of those records that fails.
func CheckReadable(replicas *replica.Manager) error {
	var topics []string
	for _, p := range replicas.Partitions() {
		log := p.Log()
		if log == nil || p.TopicPartition().Topic != MetadataTopic {
			continue
		}
		c := newCatalog(nil, -1)
		for c.next = log.StartOffset(); c.next < log.EndOffset(); {
			before := c.next
			// A replica that cannot be read proves nothing here. The tasks that need it report the error.
			if batches, err := readLog(log, c.next, log.EndOffset()); err != nil || c.replay(batches) != nil || c.next == before {
				break
			}
		}
		for id, remote := range c.partitions {
			if own := replicas.PartitionByID(id.topicID, id.Partition); own != nil && own.Log() != nil && remote.needsPlugin(own.Log()) {
				topics = append(topics, id.Topic)
			}
		}
	}
	if slices.Sort(topics); len(topics) > 0 {
		return fmt.Errorf("a Kafka plug-in wrote the remote segments of these topics, and Quire cannot read them: %s. "+
			"Under Kafka, copy their records to other topics, or set remote.storage.enable=false and remote.log.delete.on.disable=true to give up the remote ones",
			strings.Join(slices.Compact(topics), ", "))
	}
	return nil
}

// needsPlugin reports whether a plug-in's segment has offsets of a log that are neither local nor copied by Quire.
func (p *remotePartition) needsPlugin(log *storage.Log) bool {
	readable := log.LocalStartOffset()
	if own := p.list(func(s segment) bool { return s.state == copyFinished }); len(own) > 0 {
		readable = min(readable, own[0].Base)
	}
	start := max(log.StartOffset(), p.deleted.End(log.Epochs()))
	for _, s := range p.segments {
		if s.state == copyFinished && max(s.Base, start) < min(s.End, readable) {
			return true
		}
	}
	return false
}
