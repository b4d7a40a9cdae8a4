package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/cluster/metalog"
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
	return replica.ExpectedLog(b.quorum.metadataLog.Image(), tp, id)
}

func (b *brokerRole) keepsLimits(img *metadata.Image) bool {
	return img.KeepsLimits(b.quorum.Status().Load().Voters.IDs())
}

// applyWaitMax is how long a proposer of limits waits for the replicas to apply them.
const applyWaitMax = 2 * time.Second

// proposeLimits is replica.Options.ProposeLimits.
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
	hasResult := func(img *metadata.Image) bool { return img.Offset() >= offset }
	if _, err := b.quorum.metadataLog.State().Await(ctx, func(s metalog.State) bool { return hasResult(s.Image) }); err != nil {
		return fmt.Errorf("this broker's metadata has not reached offset %d: %w", offset, err)
	}
	applying, cancel := context.WithTimeout(ctx, applyWaitMax)
	defer cancel()
	if _, err := b.published.Await(applying, hasResult); err != nil {
		return ctx.Err() // the proposer's next attempt finds its deletion permitted
	}
	return nil
}
