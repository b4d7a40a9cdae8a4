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

// noteElectedWithout records that this replica leads without records that it knows to have been committed. mu is held.
func (p *Partition) noteElectedWithout(s *state) {
	l := metadata.Loss{From: s.log.EndOffset(), To: s.committedTo, Epoch: s.leaderEpoch, Election: s.leaderEpoch}
	if election, found := p.m.image.Load().ElectionLoss(p.id.String(), p.tp.Partition, s.log.Epochs().At(l.From-1), l.To); found {
		l.Election = election.Epoch
	}
	p.noteDropped(l, "they were committed, and this replica was elected although it had lost them")
}

// noteDropped records that an election removed committed records. l has their offsets and epochs.
func (p *Partition) noteDropped(l metadata.Loss, cause string) {
	p.m.o.Events(storage.Event{
		Partition: p.tp, Kind: EventElectionDropped, Offset: l.From, End: l.To,
		Cause: fmt.Sprintf("the offsets %d to %d are gone: %s", l.From, l.To-1, cause),
	})
	l.Certain = true
	p.reportTruncation(l, cause)
}

func (p *Partition) reportTruncation(l metadata.Loss, cause string) {
	l.Cause, l.Detail = metadata.LossTruncation, fmt.Sprintf("on broker %d: %s", p.nodeID, cause)
	if err := p.ReportLoss(l); err != nil {
		p.m.o.Log.Error("a loss of records is forgotten if this node stops before the controller has it", "error", err)
	}
}
