package replica

import "github.com/quire-log/quire/internal/metadata"

// ReportLoss records that the partition has lost acknowledged records, and fills in the topic and the partition. Call it before the
// evidence is destroyed. It waits for at most one fsync, and mu may be held. Reporting the same loss again does nothing.
func (p *Partition) ReportLoss(l metadata.Loss) error {
	l.Topic, l.TopicID, l.Partition = p.tp.Topic, p.id.String(), p.tp.Partition
	return p.m.o.ReportLoss(l)
}
