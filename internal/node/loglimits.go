package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A limitKeeper passes the questions of the logs on to the replicas, which are created after the log directories.
type limitKeeper struct{ b *brokerRole }

func (k limitKeeper) Committed(l *storage.Log) (storage.Limits, bool) {
	return k.b.replicas.Committed(l)
}

func (k limitKeeper) Permitted(l *storage.Log, want storage.Limits) storage.Limits {
	return k.b.replicas.Permitted(l, want)
}

func (k limitKeeper) CommitLimits(ctx context.Context) error { return k.b.replicas.CommitLimits(ctx) }

// expectedLog returns what the metadata says of a log, or nil if it has no limits.
func (b *brokerRole) expectedLog(tp storage.TopicPartition, id kmeta.UUID) *logfile.Expected {
	return replica.ExpectedLog(b.newest.Load(), tp, id)
}

func (b *brokerRole) keepsLimits(img *metadata.Image) bool {
	return img.KeepsLimits(b.quorum.Status().Load().Voters.IDs())
}

// proposeLimits returns when the replicas have applied the controller's decision.
func (b *brokerRole) proposeLimits(ctx context.Context, req *private.LimitsRequest) error {
	if room, err := b.logs.MakeRoomForMetadata(); err != nil {
		b.log.Warn("cannot release the reserve of the metadata directory", "error", err)
	} else if !room && len(req.Proposals) == 0 { // the controller would accept that, because it writes nothing
		return errors.New("the disk of the metadata log is full")
	}
	offset, err := b.quorum.toController.ProposeLimits(ctx, req)
	if err != nil {
		return err
	}
	if _, err := b.published.Await(ctx, func(img *metadata.Image) bool { return img.Offset() >= offset }); err != nil {
		return fmt.Errorf("this broker's metadata has not reached offset %d: %w", offset, err)
	}
	return nil
}
