package node

import (
	"fmt"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica/lossreport"
	"github.com/quire-log/quire/internal/storage"
)

// startLossReports runs before the logs are opened, which is when most losses are found.
func (b *brokerRole) startLossReports() error {
	if err := b.openLossReports(); err != nil {
		return err
	}
	b.run(b.losses.Run)
	return nil
}

func (b *brokerRole) openLossReports() error {
	dirs, metadataDir, err := b.cfg.directories()
	if err != nil {
		return err
	}
	dirs = withMetadataDir(dirs, metadataDir)
	b.losses = lossreport.Open(lossreport.Options{
		FS: b.fs, Dirs: dirs, Send: b.quorum.toController.ReportLosses, Log: b.loggers.named(loggerReplica),
		Stored: func(id string) bool { return b.quorum.metadataLog.Image().HasLoss(id) },
	})
	return nil
}

// lossCauses are the storage events which say that one replica has lost records.
var lossCauses = map[storage.EventKind]metadata.LossCause{
	storage.EventLogShorter:     metadata.LossLogShorter,
	storage.EventLogMissing:     metadata.LossLogMissing,
	storage.EventJournalDamaged: metadata.LossJournalDamaged,
}

// reportLossOf reports the loss that an event shows, if the partition has no other replica. Otherwise the election knows whether
// one of them has the records. It waits for an fsync on purpose: once the log takes writes, its files no longer show the loss.
func (b *brokerRole) reportLossOf(e storage.Event) {
	cause, isLoss := lossCauses[e.Kind]
	img := b.newest.Load()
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
		Epoch: p.LeaderEpoch, Cause: cause, Detail: fmt.Sprintf("on broker %d, the only replica: %s", b.id, e.Cause),
	}
	if e.End > e.Offset {
		l.To, l.Certain = e.End, true
	}
	if err := b.losses.Report(l); err != nil {
		b.log.Error("a loss of records is forgotten if this node stops before the controller has it", "error", err)
	}
}
