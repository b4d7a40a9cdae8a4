package controller

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// AssignReplicasToDirs records the log directory of each of a broker's replicas. A replica in a directory that is not online leaves the
// ISR and the ELR, and cannot lead.
func (c *Controller) AssignReplicasToDirs(ctx context.Context, r *kmsg.AssignReplicasToDirsRequest) *kmsg.AssignReplicasToDirsResponse {
	resp := r.ResponseKind().(*kmsg.AssignReplicasToDirsResponse)
	err := c.write(ctx, func(d draft) (recs []kmeta.Record, err error) {
		b, err := registeredBroker(d.img, r.BrokerID, r.BrokerEpoch)
		if err != nil {
			return nil, err
		}
		e, seen := c.election(d.img), map[*metadata.Partition]bool{}
		for _, dir := range r.Directories {
			rd := kmsg.AssignReplicasToDirsResponseDirectory{ID: dir.ID}
			for _, t := range dir.Topics {
				rt := kmsg.AssignReplicasToDirsResponseDirectoryTopic{TopicID: t.TopicID}
				for _, p := range t.Partitions {
					rp := kmsg.AssignReplicasToDirsResponseDirectoryTopicPartition{Partition: p.Partition}
					if ch, refused := e.changeByID(t.TopicID, p.Partition, seen); refused != nil {
						rp.ErrorCode = refused.Code
					} else if !slices.Contains(ch.replicas, b.ID) {
						rp.ErrorCode = kerr.NotLeaderForPartition.Code
					} else if rec := ch.moveTo(b, dir.ID); rec != nil {
						recs = append(recs, rec)
					}
					rt.Partitions = append(rt.Partitions, rp)
				}
				rd.Topics = append(rd.Topics, rt)
			}
			resp.Directories = append(resp.Directories, rd)
		}
		return recs, nil
	})
	resp.ErrorCode = errorCode(err)
	if err != nil {
		resp.Directories = nil
	}
	return resp
}

// moveTo returns the record that assigns a broker's replica to a log directory, or nil if nothing changes.
func (ch *partitionChange) moveTo(b *metadata.Broker, directory kmeta.UUID) *kmeta.PartitionChangeRecord {
	if directory == kmeta.LostDirectory && ch.leadsDespiteLoss(b.ID) {
		// No other replica can lead. A new leader epoch lets consumers detect that records are lost.
		rec := ch.emptyRecord()
		rec.Leader = b.ID
		return rec
	}
	ch.moved = map[int32]kmeta.UUID{b.ID: directory}
	if !b.HasOnline(directory) {
		ch.remove(b.ID, true)
	}
	return ch.record()
}

// failDirectories handles the offline directories of a heartbeat, by which Java brokers report a failed disk.
func (c *Controller) failDirectories(img *metadata.Image, b *metadata.Broker, offline []kmeta.UUID) []kmeta.Record {
	e := c.election(img)
	delete(e.active, b.ID)
	recs := e.changes(func(p *metadata.Partition) bool {
		return slices.Contains(p.Replicas, b.ID) && slices.Contains(offline, p.Directory(b.ID))
	}, func(ch *partitionChange) { ch.remove(b.ID, true) })
	return append(recs, &kmeta.BrokerRegistrationChangeRecord{
		BrokerID: b.ID, BrokerEpoch: b.Epoch, LogDirs: excluding(b.Directories, offline),
	})
}
