package node

import (
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica/lossreport"
	"github.com/quire-log/quire/internal/storage"
)

// startLossReports runs before the logs are opened, which is when most losses are found.
func (n *Node) startLossReports() error {
	dirs, metadataDir, err := n.directories()
	if err != nil {
		return err
	}
	if !slices.Contains(dirs, metadataDir) {
		dirs = append(dirs, metadataDir)
	}
	n.losses = lossreport.Open(lossreport.Options{
		FS: n.options.FS, Dirs: dirs, Send: n.toController.ReportLosses, Log: n.loggers.named(loggerReplica),
		Stored: func(id string) bool { return n.metadataLog.Image().HasLoss(id) },
	})
	n.background.Go(func() { n.losses.Run(n.running) })
	return nil
}

// lossCauses are the storage events which say that one replica has lost records.
var lossCauses = map[storage.EventKind]metadata.LossCause{
	storage.EventLogShorter:     metadata.LossLogShorter,
	storage.EventLogMissing:     metadata.LossLogMissing,
	storage.EventJournalDamaged: metadata.LossJournalDamaged,
}

// reportLossOf reports the loss that an event shows, if the partition has no other replica. Otherwise the election knows whether
// one of them has the records.
func (n *Node) reportLossOf(e storage.Event) {
	cause, isLoss := lossCauses[e.Kind]
	img := n.newest.Load()
	if !isLoss || img == nil {
		return
	}
	t := img.Topic(e.Partition.Topic)
	if t == nil || int(e.Partition.Partition) >= len(t.Partitions) {
		return
	}
	p := t.Partitions[e.Partition.Partition]
	if len(p.Replicas) > 1 {
		return
	}
	l := metadata.Loss{
		Topic: t.Name, TopicID: t.ID.String(), Partition: e.Partition.Partition, From: e.Offset, To: metadata.UnknownOffset,
		Epoch: p.LeaderEpoch, Cause: cause, Detail: fmt.Sprintf("on broker %d, the only replica: %s", n.id, e.Cause),
	}
	if e.End > e.Offset {
		l.To, l.Certain = e.End, true
	}
	if err := n.losses.Report(l); err != nil {
		n.log.Error("a loss of records is forgotten if this node stops before the controller has it", "error", err)
	}
}
