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

// expectedLog returns what the metadata says of a log, or nil if it has no limits.
func (b *session) expectedLog(tp storage.TopicPartition, id kmeta.UUID) *logfile.Expected {
	return replica.ExpectedLog(b.quorum.metadataLog.Image(), tp, id)
}

func (b *session) rules(img *metadata.Image) metadata.Rules {
	return img.Rules(b.quorum.Status().Load().Voters.IDs())
}

// applyWaitMax is how long a proposer of limits waits for the replicas to apply them.
const applyWaitMax = 2 * time.Second

// proposeLimits is replica.Options.ProposeLimits.
func (b *session) proposeLimits(ctx context.Context, req *private.LimitsRequest) error {
	if len(req.Proposals) == 0 && b.logs.MetadataLacksSpace() { // the controller would accept that, because it writes nothing
		return errors.New("the disk of the metadata log is full")
	}
	resp, err := b.sendLimits(ctx, req)
	if err != nil {
		return err
	}
	hasResult := func(img *metadata.Image) bool { return img.Offset() >= resp.Offset }
	if _, err := b.quorum.metadataLog.State().Await(ctx, func(s metalog.State) bool { return hasResult(s.Image) }); err != nil {
		return fmt.Errorf("this broker's metadata has not reached offset %d: %w", resp.Offset, err)
	}
	applying, cancel := context.WithTimeout(ctx, applyWaitMax)
	defer cancel()
	if _, err := b.published.Await(applying, hasResult); err != nil {
		return ctx.Err() // the proposer's next attempt finds its deletion permitted
	}
	return nil
}

// sendLimits asks the controller, and once more if this node's full disk may have been in the way.
func (b *session) sendLimits(ctx context.Context, req *private.LimitsRequest) (private.LimitsResponse, error) {
	resp, err := b.toController.SendLimits(ctx, req)
	if err != nil && b.logs.MakeRoomForMetadata() {
		return b.toController.SendLimits(ctx, req)
	}
	return resp, err
}

// reportLow is logdir.Owner.ReportLow.
func (b *replicaSet) reportLow(ctx context.Context, low []private.LowDirectory) {
	ctx, cancel := context.WithTimeout(ctx, private.LowReportLifetime)
	defer cancel()
	req := &private.LimitsRequest{Broker: b.id, BrokerEpoch: b.lifecycle.Epoch(), Low: low, WantStarts: b.quorum.Status().Load().Stalled}
	resp, err := b.sendLimits(ctx, req)
	if err != nil {
		b.log.Debug("cannot report a nearly full disk to the controller", "error", err)
	} else if err := b.replicas.ApplyLowAnswer(&resp); err != nil {
		b.log.Error("cannot apply the log start offsets from the controller", "error", err)
	}
}

// othersTakeWrites is logdir.Owner.OthersTakeWrites.
func (b *replicaSet) othersTakeWrites(tp storage.TopicPartition) bool {
	return b.replicas.OthersTakeWrites(tp, b.quorum.mayBeOutdated(b.image()))
}
