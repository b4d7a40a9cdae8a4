package replica

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/storage"
)

// A RemoteStarter finds the state with which a follower can fetch from a leader whose local log starts at localStart.
type RemoteStarter func(
	ctx context.Context, p *Partition, localStart Offset, leaderHas func(Epoch, Offset) (bool, error),
) (storage.RemoteStart, error)

// remoteStartsMax bounds the lookups that a broker runs at once.
const remoteStartsMax = 16

// A remoteLookup runs beside the fetcher, so that a slow object store holds up no other partition.
type remoteLookup struct {
	asked position
	done  atomic.Bool
	start storage.RemoteStart
	err   error
}

// skipRemote handles OFFSET_MOVED_TO_TIERED_STORAGE. The first call starts a lookup, and a later one applies it.
func (f *fetcher) skipRemote(item *fetchItem) error {
	switch l := item.remote; {
	case l != nil && l.done.Load():
		item.remote = nil
		if l.err != nil {
			return l.err
		}
		return item.p.asFollower(l.asked, func(log *storage.Log) error {
			if l.start.LocalStart <= l.asked.end {
				return errOutdated
			}
			if err := item.p.checkStartCommitted(l.start.LogStart); err != nil {
				return err
			}
			if err := log.StartAfterRemote(l.start); err != nil {
				return err
			}
			item.p.raiseHighWatermark(l.start.LocalStart)
			return nil
		})
	case l == nil && f.m.remoteStarts.Load() < remoteStartsMax:
		l, asked := &remoteLookup{asked: item.sent}, &fetchItem{p: item.p, sent: item.sent}
		item.remote = l
		f.m.remoteStarts.Add(1)
		f.m.background.Go(func() {
			defer f.m.remoteStarts.Add(-1)
			defer l.done.Store(true)
			l.start, l.err = f.lookUpRemoteStart(f.m.ctx, asked)
		})
	}
	return storage.ErrRemotePending
}

func (f *fetcher) lookUpRemoteStart(ctx context.Context, item *fetchItem) (storage.RemoteStart, error) {
	logStart, startErr := f.listOffset(ctx, item, earliestOffset)
	localStart, localErr := f.listOffset(ctx, item, earliestLocalOffset)
	if err := errors.Join(startErr, localErr); err != nil {
		return storage.RemoteStart{}, err
	}
	start, err := f.m.o.RemoteStart(ctx, item.p, localStart, func(epoch Epoch, end Offset) (bool, error) {
		resp, err := f.m.network.Request(ctx, f.key.leader, &kmsg.OffsetForLeaderEpochRequest{
			ReplicaID: f.m.o.NodeID,
			Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
				Topic: item.p.tp.Topic,
				Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
					{Partition: item.p.tp.Partition, CurrentLeaderEpoch: int32(item.sent.leaderEpoch), LeaderEpoch: int32(epoch)},
				},
			}},
		})
		if err != nil {
			return false, err
		}
		topics := resp.(*kmsg.OffsetForLeaderEpochResponse).Topics
		if len(topics) == 0 || len(topics[0].Partitions) == 0 {
			return false, errors.New("the OffsetForLeaderEpoch response has no partition")
		}
		p := topics[0].Partitions[0]
		reachesEnd := Epoch(p.LeaderEpoch) == epoch && Offset(p.EndOffset) >= end
		return epoch < 0 || reachesEnd, kerr.ErrorForCode(p.ErrorCode)
	})
	start.LogStart = logStart
	return start, err
}
