package replica

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/storage"
)

// A RemoteStarter finds the state with which a follower can fetch from a leader. It calls localStart, which asks the leader
// where its local log starts, as late as it can: the start is useless once the leader has deleted that segment.
type RemoteStarter func(
	ctx context.Context, p *Partition, localStart func() (Offset, error), leaderHas func(Epoch, Offset) (bool, error),
) (storage.RemoteStart, error)

// remoteStartsMax bounds the lookups that a broker runs at once.
const remoteStartsMax = 16

// remotePollMin is the shortest wait of a fetch while a lookup is under way.
const remotePollMin = 5 * time.Millisecond

// A remoteLookup follows OFFSET_MOVED_TO_TIERED_STORAGE. It runs beside the fetcher, so that a slow object store holds up no
// other partition. Its own partition is not fetched meanwhile.
type remoteLookup struct {
	began bool
	since time.Time // when it was queued, and later when it began
	done  atomic.Bool
	start storage.RemoteStart
	err   error
}

// poll is how long a fetch may wait before the fetcher looks at l again. It grows, so that a stalled store causes few fetches.
func (l *remoteLookup) poll() time.Duration { return max(time.Since(l.since)/4, remotePollMin) }

// skipRemote begins the queued lookups for which there is room, and applies those that have ended.
func (f *fetcher) skipRemote() {
	var ended []*fetchItem
	for _, item := range f.due {
		switch l := item.remote; {
		case l == nil:
		case !l.began:
			f.beginLookup(item)
		case l.done.Load():
			ended = append(ended, item)
		}
	}
	for some := range slices.Chunk(ended, parallelTruncations) {
		var starts sync.WaitGroup
		for _, item := range some {
			starts.Go(func() {
				if err := item.p.startAfterRemote(item.sent, item.remote); err != nil {
					f.pause(item, err)
				}
				item.remote = nil
			})
		}
		starts.Wait()
		f.link.noteStored()
	}
}

func (f *fetcher) beginLookup(item *fetchItem) {
	running := f.m.remoteStarts.Load()
	if running >= remoteStartsMax || !f.m.remoteStarts.CompareAndSwap(running, running+1) {
		return
	}
	l, asked := item.remote, &fetchItem{p: item.p, sent: item.sent}
	l.began, l.since = true, time.Now()
	f.m.background.Go(func() {
		defer l.done.Store(true)
		defer f.m.remoteStarts.Add(-1)
		l.start, l.err = f.lookUpRemoteStart(f.m.ctx, asked)
	})
}

func (p *Partition) startAfterRemote(asked position, l *remoteLookup) error {
	if l.err != nil {
		return l.err
	}
	return p.asFollower(asked, func(log *storage.Log) error {
		if l.start.LocalStart <= asked.end {
			return errOutdated
		}
		if err := p.checkStartCommitted(l.start.LogStart); err != nil {
			return err
		}
		if err := log.StartAfterRemote(l.start); err != nil {
			return err
		}
		p.raiseHighWatermark(l.start.LocalStart)
		return nil
	})
}

func (f *fetcher) lookUpRemoteStart(ctx context.Context, item *fetchItem) (storage.RemoteStart, error) {
	logStart, err := f.listOffset(ctx, item, earliestOffset)
	if err != nil {
		return storage.RemoteStart{}, err
	}
	localStart := func() (Offset, error) { return f.listOffset(ctx, item, earliestLocalOffset) }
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
