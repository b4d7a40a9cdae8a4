package node

import (
	"fmt"
	"log/slog"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica/lossreport"
	"github.com/quire-log/quire/internal/storage"
)

// lossReports keep the losses of records that this broker finds until the controller has them.
type lossReports struct {
	*lossreport.Reporter
	id    int32
	image func() *metadata.Image
	log   *slog.Logger
}

// openLosses precedes the opening of the logs, which is when most losses are found. Only Run needs toController.
func (s *store) openLosses(image func() *metadata.Image, toController *controller.Client) (*lossReports, error) {
	dirs, metadataDir, err := s.cfg.directories()
	if err != nil {
		return nil, err
	}
	reporter := lossreport.Open(lossreport.Options{
		FS: s.fs, Dirs: withMetadataDir(dirs, metadataDir), Send: toController.ReportLosses, Log: s.loggers.named(loggerReplica),
		Stored: func(id string) bool { return s.metadata.committed().HasLoss(id) },
	})
	return &lossReports{Reporter: reporter, id: s.id, image: image, log: s.log}, nil
}

// lossCauses are the storage events which say that one replica has lost records.
var lossCauses = map[storage.EventKind]metadata.LossCause{
	storage.EventLogShorter:     metadata.LossLogShorter,
	storage.EventLogMissing:     metadata.LossLogMissing,
	storage.EventJournalDamaged: metadata.LossJournalDamaged,
}

// reportLossOf reports the loss that an event shows, if the partition has no other replica. Otherwise the election knows whether
// one of them has the records. It waits for an fsync on purpose: once the log takes writes, its files no longer show the loss.
func (r *lossReports) reportLossOf(e storage.Event) {
	cause, isLoss := lossCauses[e.Kind]
	if !isLoss {
		return
	}
	t := r.image().Topic(e.Partition.Topic)
	if t == nil || int(e.Partition.Partition) >= len(t.Partitions) {
		return
	}
	p := t.Partitions[e.Partition.Partition]
	if len(p.Replicas) > 1 {
		return
	}
	l := metadata.Loss{
		Topic: t.Name, TopicID: t.ID.String(), Partition: e.Partition.Partition, From: e.Offset, To: metadata.UnknownOffset,
		Epoch: p.LeaderEpoch, Cause: cause, Detail: fmt.Sprintf("on broker %d, the only replica: %s", r.id, e.Cause),
	}
	if e.End > e.Offset {
		l.To, l.Certain = e.End, true
	}
	if err := r.Report(l); err != nil {
		r.log.Error("a loss of records is forgotten if this node stops before the controller has it", "error", err)
	}
}
