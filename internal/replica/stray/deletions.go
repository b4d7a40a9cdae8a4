package stray

import (
	"slices"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/metadata"
)

// deletionsMax bounds the deletions that a node remembers. The directories of an older one need other evidence.
const deletionsMax = 100_000

// wholeTopic stands for all partitions.
const wholeTopic = -1

type deletion struct {
	topic     metadata.UUID
	partition int32
}

// Deletions are the deletions of topics, and of its own replicas, that this node has replayed from the metadata log. What is only
// missing from a snapshot is not among them: the snapshot may be from before its creation. The zero value is ready.
type Deletions struct {
	mu     lock.Mutex
	epochs map[deletion]metadata.Epoch // the last leader epoch in which this node had the replica
	order  []deletion                  // oldest first
}

// Replayed takes the change of one committed batch.
func (d *Deletions) Replayed(node int32, delta *metadata.Delta) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range delta.Deleted {
		d.add(deletion{t.ID, wholeTopic}, 0)
	}
	for _, c := range delta.Changed {
		before := delta.Before.TopicByID(c.Topic.ID)
		if before == nil || int(c.Partition) >= len(before.Partitions) {
			continue
		}
		was, is := before.Partitions[c.Partition], c.Topic.Partitions[c.Partition]
		if slices.Contains(was.Replicas, node) && !slices.Contains(is.Replicas, node) {
			d.add(deletion{c.Topic.ID, c.Partition}, was.LeaderEpoch)
		}
	}
}

func (d *Deletions) add(key deletion, epoch metadata.Epoch) {
	if d.epochs == nil {
		d.epochs = map[deletion]metadata.Epoch{}
	}
	if _, known := d.epochs[key]; !known {
		d.order = append(d.order, key)
	}
	d.epochs[key] = epoch
	if len(d.order) > deletionsMax {
		delete(d.epochs, d.order[0])
		d.order = d.order[1:]
	}
}

func (d *Deletions) hasTopic(topic metadata.UUID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, deleted := d.epochs[deletion{topic, wholeTopic}]
	return deleted
}

// HasReplica reports whether the replica that this node had in a leader epoch was deleted, alone or with its topic.
func (d *Deletions) HasReplica(topic metadata.UUID, partition int32, epoch metadata.Epoch) bool {
	if d.hasTopic(topic) {
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	last, deleted := d.epochs[deletion{topic, partition}]
	return deleted && epoch <= last
}
