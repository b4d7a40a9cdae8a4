package replica

import (
	"fmt"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
)

// ReportLoss records that the partition has lost acknowledged records, and fills in the topic and the partition. Call it before the
// evidence is destroyed. It waits for at most one fsync, and mu may be held. Reporting the same loss again does nothing.
func (p *Partition) ReportLoss(l metadata.Loss) error {
	l.Topic, l.TopicID, l.Partition = p.tp.Topic, p.id.String(), p.tp.Partition
	return p.m.o.ReportLoss(l)
}

// noteDropped records that an election removed the committed offsets from from up to end. epoch tells them from other records
// at those offsets.
func (p *Partition) noteDropped(from, end Offset, epoch Epoch, cause string) {
	p.m.o.Events(storage.Event{
		Partition: p.tp, Kind: EventElectionDropped, Offset: from, End: end,
		Cause: fmt.Sprintf("the offsets %d to %d are gone: %s", from, end-1, cause),
	})
	err := p.ReportLoss(metadata.Loss{
		From: from, To: end, Epoch: epoch, Cause: metadata.LossTruncation, Certain: true,
		Detail: fmt.Sprintf("on broker %d: %s", p.nodeID, cause),
	})
	if err != nil {
		p.m.o.Log.Error("a loss of records is forgotten if this node stops before the controller has it", "error", err)
	}
}
