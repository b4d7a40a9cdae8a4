package tiered

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// CheckReadable fails if one of this broker's logs has records that only a Kafka plug-in can read. It looks only at this broker's
// replicas of MetadataTopic. If the segments are recorded elsewhere, the fetch of those records fails instead.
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
			// An unreadable replica is not an error here. The tasks that need it report the error.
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
	if len(topics) > 0 {
		slices.Sort(topics)
		return fmt.Errorf("a Kafka plug-in wrote the remote segments of these topics, and Quire cannot read them: %s. "+
			"Under Kafka, copy their records to other topics, "+
			"or set remote.storage.enable=false and remote.log.delete.on.disable=true to give up the remote ones",
			strings.Join(slices.Compact(topics), ", "))
	}
	return nil
}

// needsPlugin reports whether a plug-in's segment has offsets of a log that are neither local nor copied by Quire.
func (p *remotePartition) needsPlugin(log *storage.Log) bool {
	readable := log.LocalStartOffset()
	if own := p.list(segment.isFinished); len(own) > 0 {
		readable = min(readable, own[0].Base)
	}
	start := max(log.StartOffset(), p.deleted.End(log.Epochs()))
	for _, s := range p.segments {
		if s.isFinished() && max(s.Base, start) < min(s.End, readable) {
			return true
		}
	}
	return false
}
