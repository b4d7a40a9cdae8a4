package replica

import (
	"fmt"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
)

// Mirror says whether the topic is a copy that a mirror writes, or has moved to another cluster.
func (p *Partition) Mirror() private.MirrorState { return p.state.Load().mirror }

// A ReadOnlyError refuses a write to a topic that a mirror has made read-only.
type ReadOnlyError struct {
	Topic string
	State private.MirrorState
}

func (e *ReadOnlyError) Error() string {
	if e.State == private.Moved {
		return fmt.Sprintf("Topic %s is read-only, because it has moved to another cluster. "+
			"Write to that cluster, which quire mirror status names.", e.Topic)
	}
	return fmt.Sprintf("Topic %s is a read-only mirror. Write to its source, or open it with quire mirror promote "+
		"(or quire mirror failover, if the source is lost).", e.Topic)
}

// checkWritable refuses all appends to a copy, and those of clients to a moved topic.
func (p *Partition) checkWritable(s *state, o storage.AppendOptions) error {
	if s.mirror.IsCopy() || (s.mirror.ReadOnly() && o.Origin == storage.FromClient) {
		return &ReadOnlyError{p.tp.Topic, s.mirror}
	}
	return nil
}
