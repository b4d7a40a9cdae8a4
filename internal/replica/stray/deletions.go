package stray

import (
	"slices"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/metadata"
)

// deletionsMax bounds the deleted topics that a node remembers. The directories of an older one wait for an operator.
const deletionsMax = 100_000

// Deletions are the topics whose deletion this node has replayed from the metadata log. A topic that is only missing from a
// snapshot is not among them: the snapshot may be from before its creation. The zero value is ready.
type Deletions struct {
	mu     lock.Mutex
	topics []metadata.UUID // oldest first
}

// Replayed takes the change of one committed batch.
func (d *Deletions) Replayed(delta *metadata.Delta) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range delta.Deleted {
		d.topics = append(d.topics, t.ID)
	}
	d.topics = d.topics[max(len(d.topics)-deletionsMax, 0):]
}

func (d *Deletions) has(topic metadata.UUID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Contains(d.topics, topic)
}
