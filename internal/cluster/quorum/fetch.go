package quorum

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
)

const metadataTopic = "__cluster_metadata"

var metadataTopicID = kmeta.UUID{15: 1}

// metadataFetchTopics returns the topics of a Fetch request for the metadata log.
func metadataFetchTopics(p kmsg.FetchRequestTopicPartition) []kmsg.FetchRequestTopic {
	return []kmsg.FetchRequestTopic{{Topic: metadataTopic, TopicID: metadataTopicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
}

// fetchesOnlyMetadata reports whether a Fetch request is for the metadata log and nothing else.
func fetchesOnlyMetadata(req *kmsg.FetchRequest) bool {
	if len(req.Topics) != 1 {
		return false
	}
	t := &req.Topics[0]
	isMetadataTopic := t.TopicID == metadataTopicID || t.Topic == metadataTopic
	return isMetadataTopic && len(t.Partitions) == 1 && t.Partitions[0].Partition == 0
}

func (q *Quorum) isOtherCluster(clusterID *string) bool {
	return clusterID != nil && *clusterID != q.o.ClusterID
}

// leaderCode returns 0 if this node is the leader of epoch, and otherwise the error code for a fetch in that epoch.
func (q *Quorum) leaderCode(s Status, epoch int32) int16 {
	switch {
	case Epoch(epoch) < s.Epoch:
		return kerr.FencedLeaderEpoch.Code
	case Epoch(epoch) > s.Epoch:
		return kerr.UnknownLeaderEpoch.Code
	case s.Leader != q.o.NodeID:
		// s.Active is not required: the leader's first commit may depend on a voter that has to fetch a snapshot first.
		return kerr.NotLeaderForPartition.Code
	}
	return 0
}

// Fetch serves the metadata log to an observer. It sends committed records only.
func (q *Quorum) Fetch(ctx context.Context, req *kmsg.FetchRequest) *kmsg.FetchResponse {
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	if q.isOtherCluster(req.ClusterID) {
		resp.ErrorCode = kerr.InconsistentClusterID.Code
		return resp
	}
	if !fetchesOnlyMetadata(req) {
		resp.ErrorCode = kerr.InvalidRequest.Code
		return resp
	}
	r := kmsg.NewFetchResponseTopicPartition()
	r.HighWatermark, r.RecordBatches = -1, []byte{}
	s := q.fetchPartition(ctx, req, &r)
	r.CurrentLeader.LeaderID, r.CurrentLeader.LeaderEpoch = s.Leader, int32(s.Epoch)
	if host, port, err := net.SplitHostPort(s.LeaderAddress); err == nil && req.Version >= 16 {
		if n, err := strconv.ParseUint(port, 10, 16); err == nil {
			resp.Brokers = []kmsg.FetchResponseBroker{{NodeID: s.Leader, Host: host, Port: int32(n)}}
		}
	}
	resp.Topics = []kmsg.FetchResponseTopic{
		{Topic: metadataTopic, TopicID: metadataTopicID, Partitions: []kmsg.FetchResponseTopicPartition{r}},
	}
	return resp
}

// fetchPartition fills in the response r, and returns the status on which the response is based.
func (q *Quorum) fetchPartition(ctx context.Context, req *kmsg.FetchRequest, r *kmsg.FetchResponseTopicPartition) Status {
	p := &req.Topics[0].Partitions[0]
	from, last := Offset(p.FetchOffset), Epoch(p.LastFetchedEpoch)
	s := q.status.Load()
	if r.ErrorCode = q.leaderCode(s, p.CurrentLeaderEpoch); r.ErrorCode != 0 {
		return s
	}
	if from < 0 || last < 0 || last > s.Epoch || req.MaxWaitMillis < 0 {
		r.ErrorCode = kerr.InvalidRequest.Code
		return s
	}
	base := q.log.Base()
	r.LogStartOffset = int64(base.End)
	beforeBase := from < base.End || last < base.Epoch
	divergesAtBase := from > 0 && from == base.End && last != base.Epoch
	if beforeBase || divergesAtBase {
		newest := q.log.NewestSnapshot()
		r.SnapshotID.EndOffset, r.SnapshotID.Epoch = int64(newest.End), int32(newest.Epoch)
		return s
	}
	if epoch, end := q.log.EndOfEpoch(last); from > 0 && (epoch != last || end < from) {
		r.DivergingEpoch.Epoch, r.DivergingEpoch.EndOffset = int32(epoch), int64(end)
		return s
	}
	id := req.ReplicaState.ID
	if req.Version < 15 {
		id = req.ReplicaID
	}
	q.observers.recordFetch(replicaKey{id, p.ReplicaDirectoryID}, from, s.HighWatermark)
	known := s.HighWatermark
	if p.HighWatermark != math.MaxInt64 {
		known = Offset(p.HighWatermark)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(req.MaxWaitMillis)*time.Millisecond)
	defer cancel()
	// A timeout is no error: the response then has no records.
	s, _ = q.status.Await(ctx, func(s Status) bool {
		hasNews := s.Active && s.HighWatermark > min(from, known)
		return q.leaderCode(s, p.CurrentLeaderEpoch) != 0 || hasNews
	})
	if r.ErrorCode = q.leaderCode(s, p.CurrentLeaderEpoch); r.ErrorCode != 0 || !s.Active {
		return s
	}
	r.HighWatermark = int64(s.HighWatermark)
	if from >= s.HighWatermark {
		return s
	}
	batches, err := q.log.Read(from, s.HighWatermark)
	if err != nil && !errors.Is(err, metalog.ErrCompacted) {
		r.ErrorCode = kerr.KafkaStorageError.Code
		q.driveAndLog(func() error { return q.diskFailed(err) })
	}
	for _, b := range batches {
		r.RecordBatches = append(r.RecordBatches, b...)
	}
	return s
}

// FetchSnapshot serves a part of a snapshot file.
func (q *Quorum) FetchSnapshot(_ context.Context, req *kmsg.FetchSnapshotRequest) *kmsg.FetchSnapshotResponse {
	resp := req.ResponseKind().(*kmsg.FetchSnapshotResponse)
	if q.isOtherCluster(req.ClusterID) {
		resp.ErrorCode = kerr.InconsistentClusterID.Code
		return resp
	}
	if len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 {
		resp.ErrorCode = kerr.InvalidRequest.Code
		return resp
	}
	p, s := &req.Topics[0].Partitions[0], q.status.Load()
	r := kmsg.NewFetchSnapshotResponseTopicPartition()
	r.Partition, r.Position = p.Partition, p.Position
	r.SnapshotID.EndOffset, r.SnapshotID.Epoch = p.SnapshotID.EndOffset, p.SnapshotID.Epoch
	r.CurrentLeader.LeaderID, r.CurrentLeader.LeaderEpoch = s.Leader, int32(s.Epoch)
	if req.Topics[0].Topic != metadataTopic || p.Partition != 0 {
		r.ErrorCode = kerr.UnknownTopicOrPartition.Code
	} else if r.ErrorCode = q.leaderCode(s, p.CurrentLeaderEpoch); r.ErrorCode == 0 {
		id := metalog.SnapshotID{End: Offset(p.SnapshotID.EndOffset), Epoch: Epoch(p.SnapshotID.Epoch)}
		var err error
		r.Bytes, r.Size, err = q.log.ReadSnapshot(id, p.Position, int64(min(max(req.MaxBytes, 1), metalog.BatchBytesMax)))
		switch {
		case errors.Is(err, fs.ErrNotExist) || id.End == 0:
			r.ErrorCode, r.Bytes = kerr.SnapshotNotFound.Code, nil
		case err != nil:
			q.o.Logger.Error("cannot read a metadata snapshot", "file", id.Name(), "error", err)
			r.ErrorCode, r.Bytes = kerr.KafkaStorageError.Code, nil
		case len(r.Bytes) == 0:
			r.ErrorCode = kerr.PositionOutOfRange.Code
		}
	}
	resp.Topics = []kmsg.FetchSnapshotResponseTopic{{Topic: req.Topics[0].Topic, Partitions: []kmsg.FetchSnapshotResponseTopicPartition{r}}}
	return resp
}
