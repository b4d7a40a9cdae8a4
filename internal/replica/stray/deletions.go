package stray

import (
	"slices"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// deletionsMax bounds the deletions that a node remembers. The directories of an older one need other evidence.
const deletionsMax = 100_000

// wholeTopic stands for all partitions.
const wholeTopic = -1

type deletion struct {
	topic     kmeta.UUID
	partition int32
}

// A removal describes how this node's replica was taken from a partition.
type removal struct {
	epoch  metadata.Epoch // the last leader epoch in which this node had the replica
	inSync bool
	// spare means that damage to one of the remaining replicas cannot make this one the only intact copy.
	spare bool
}

// isSpare holds if two replicas in sync remain. It also holds for a new copy whose move was cancelled, and for the only source of the
// remaining replicas, which checked every batch as they copied it. After a loss, a replica out of sync may have the lost records.
func isSpare(node int32, was, is *metadata.Partition, hasLoss bool) bool {
	if hasLoss && !slices.Contains(was.ISR, node) {
		return false
	}
	sources := slices.DeleteFunc(slices.Clone(was.Replicas), func(id int32) bool { return slices.Contains(was.Adding, id) })
	return len(is.ISR) > 1 || slices.Contains(was.Adding, node) || slices.Equal(sources, []int32{node})
}

// Deletions are the deletions of topics, and of its own replicas, that this node has replayed from the metadata log. What is only
// missing from a snapshot is not among them: the snapshot may be from before its creation. The zero value is ready.
type Deletions struct {
	mu       lock.Mutex
	removals map[deletion]removal
	order    []deletion // oldest first
}

// Replayed takes the change of one committed batch.
func (d *Deletions) Replayed(node int32, delta *metadata.Delta) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range delta.Deleted {
		d.add(deletion{t.ID, wholeTopic}, removal{})
	}
	for _, c := range delta.Changed {
		before := delta.Before.TopicByID(c.Topic.ID)
		if before == nil || int(c.Partition) >= len(before.Partitions) {
			continue
		}
		was, is := before.Partitions[c.Partition], c.Topic.Partitions[c.Partition]
		if slices.Contains(was.Replicas, node) && !slices.Contains(is.Replicas, node) {
			spare := isSpare(node, was, is, delta.After.HasNewLoss(c.Topic.ID.String(), c.Partition))
			r := removal{epoch: was.LeaderEpoch, inSync: slices.Contains(was.ISR, node), spare: spare}
			d.add(deletion{c.Topic.ID, c.Partition}, r)
		}
	}
}

func (d *Deletions) add(key deletion, r removal) {
	if d.removals == nil {
		d.removals = map[deletion]removal{}
	}
	if _, known := d.removals[key]; !known {
		d.order = append(d.order, key)
	}
	d.removals[key] = r
	if len(d.order) > deletionsMax {
		delete(d.removals, d.order[0])
		d.order = d.order[1:]
	}
}

func (d *Deletions) hasTopic(topic kmeta.UUID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, deleted := d.removals[deletion{topic, wholeTopic}]
	return deleted
}

// removalOf returns the removal of the replica that this node had in a leader epoch, if there was one.
func (d *Deletions) removalOf(topic kmeta.UUID, partition int32, epoch metadata.Epoch) (removal, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r, removed := d.removals[deletion{topic, partition}]
	return r, removed && epoch <= r.epoch
}

// Disposable reports whether the replica that this node had in a leader epoch can be deleted without a comparison: its topic
// was deleted, or it was removed as a spare. keeps I5
func (d *Deletions) Disposable(topic kmeta.UUID, partition int32, epoch metadata.Epoch) bool {
	r, removed := d.removalOf(topic, partition, epoch)
	return d.hasTopic(topic) || (removed && r.spare)
}
