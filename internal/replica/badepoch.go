package replica

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// No checksum covers the leader epoch of a batch. If damage raises that of a log's last batch beyond the partition's, no leader can
// tell the replica where its log diverges.

// impossibleEpochStart returns the offset of the first batch with a leader epoch that the partition has not reached.
func impossibleEpochStart(log *storage.Log, leaderEpoch Epoch) (_ Offset, found bool) {
	for _, e := range log.Epochs() {
		if e.Epoch > leaderEpoch && e.StartOffset < log.EndOffset() {
			return e.StartOffset, true
		}
	}
	return 0, false
}

// replaceImpossibleEpoch truncates such batches if the leader has deleted them or has a sound one, and reports whether it did.
// If the leader has the same epoch there, it is the metadata that is too old, and the batches stay. keeps I20
func (f *fetcher) replaceImpossibleEpoch(ctx context.Context, item *fetchItem, leaderStart Offset) (replaced bool, _ error) {
	p, log := item.p, item.p.Log()
	if log == nil {
		return false, nil
	}
	start, found := impossibleEpochStart(log, item.sent.leaderEpoch)
	if !found {
		return false, nil
	}
	if leaderStart < item.sent.end {
		theirs, err := f.leadersBatchAt(ctx, item, max(start, leaderStart))
		if err != nil || theirs == nil || theirs.LeaderEpoch() > item.sent.leaderEpoch {
			return false, err
		}
	}
	return true, p.asFollower(item.sent, func(log *storage.Log) error {
		if err := log.StopVouching(); err != nil {
			return err
		}
		guard.LogCorrupt.Warn(p.m.o.Log, "a batch has a leader epoch that the partition never had, and is copied again from the leader",
			"partition", p.tp.String(), "offset", start)
		return p.truncate(log, start)
	})
}

// leadersBatchAt returns nil if the leader's log ends at offset or does not contain it.
func (f *fetcher) leadersBatchAt(ctx context.Context, item *fetchItem, offset Offset) (record.Entry, error) {
	ask := kmsg.NewFetchRequestTopicPartition()
	ask.Partition, ask.CurrentLeaderEpoch = item.p.tp.Partition, int32(item.sent.leaderEpoch)
	ask.FetchOffset, ask.PartitionMaxBytes = int64(offset), 1
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.ReplicaState.ID = DebuggingReplica, DebuggingReplica
	req.Topics = []kmsg.FetchRequestTopic{{Topic: item.p.tp.Topic, TopicID: item.p.id, Partitions: []kmsg.FetchRequestTopicPartition{ask}}}
	resp, err := f.m.network.Request(ctx, f.key.leader, req)
	if err != nil {
		return nil, err
	}
	topics := resp.(*kmsg.FetchResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return nil, fmt.Errorf("broker %d answered Fetch without the partition", f.key.leader)
	}
	r := topics[0].Partitions[0]
	if r.ErrorCode == kerr.OffsetOutOfRange.Code || (r.ErrorCode == 0 && len(r.RecordBatches) == 0) {
		return nil, nil
	}
	if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
		return nil, err
	}
	return record.FirstEntry(r.RecordBatches)
}
