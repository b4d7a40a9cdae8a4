package quorum

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
)

const (
	// observerExpiry is how long DescribeQuorum lists an observer after its last fetch, as in Kafka.
	observerExpiry = 5 * time.Minute
	observersMax   = 10_000
)

// An observerTable tracks the progress of the nodes that fetch from this one.
type observerTable struct {
	mu       lock.Mutex
	progress map[replicaKey]progress
}

type progress struct {
	end, leaderEnd        Offset
	fetchedAt, caughtUpAt time.Time
}

// recordFetch records a fetch from offset end, at a time when the leader's high watermark was leaderEnd.
func (t *observerTable) recordFetch(key replicaKey, end, leaderEnd Offset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p, known := t.progress[key]
	if !known {
		t.expire()
		if key.id < 0 || len(t.progress) >= observersMax {
			return
		}
	}
	now := time.Now()
	if end >= leaderEnd {
		p.caughtUpAt = now
	} else if end >= p.leaderEnd {
		p.caughtUpAt = p.fetchedAt
	}
	p.end, p.leaderEnd, p.fetchedAt = end, leaderEnd, now
	t.progress[key] = p
}

func (t *observerTable) expire() {
	maps.DeleteFunc(t.progress, func(_ replicaKey, p progress) bool { return time.Since(p.fetchedAt) > observerExpiry })
}

func (t *observerTable) all() map[replicaKey]progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expire()
	return maps.Clone(t.progress)
}

type replicaState = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

func (p progress) describe(key replicaKey) replicaState {
	return replicaState{
		ReplicaID: key.id, ReplicaDirectoryID: key.directory, LogEndOffset: int64(p.end),
		LastFetchTimestamp: max(p.fetchedAt.UnixMilli(), -1), LastCaughtUpTimestamp: max(p.caughtUpAt.UnixMilli(), -1),
	}
}

// Describe answers DescribeQuorum, which succeeds only on the leader. It never waits for the disk.
func (q *Quorum) Describe(req *kmsg.DescribeQuorumRequest) *kmsg.DescribeQuorumResponse {
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	resp.ErrorMessage = new("") // Kafka's messages are empty here, not null
	onePartition := len(req.Topics) == 1 && len(req.Topics[0].Partitions) == 1
	known := onePartition && req.Topics[0].Topic == metadataTopic && req.Topics[0].Partitions[0].Partition == 0
	for _, t := range req.Topics {
		rt := kmsg.DescribeQuorumResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			r := kmsg.DescribeQuorumResponseTopicPartition{Partition: p.Partition, ErrorMessage: new("")}
			refusal := kerr.UnknownTopicOrPartition
			if known {
				refusal = q.describe(resp, &r)
			}
			if refusal != nil {
				r.ErrorCode, r.ErrorMessage = refusal.Code, new(refusal.Description)
			}
			rt.Partitions = append(rt.Partitions, r)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

func (q *Quorum) describe(resp *kmsg.DescribeQuorumResponse, r *kmsg.DescribeQuorumResponseTopicPartition) *kerr.Error {
	now, report := q.reportTime(), q.report.Load()
	s := report.status
	// The report is only as new as the last round of raft. A leader that has withdrawn since then shows it only in the status.
	if s.Leader != q.o.NodeID || q.status.Load().Leader != q.o.NodeID {
		return kerr.NotLeaderForPartition
	}
	r.LeaderID, r.LeaderEpoch, r.HighWatermark = s.Leader, int32(s.Epoch), int64(s.HighWatermark)
	for _, v := range s.Voters.Members {
		key, p := replicaKey{v.VoterID, v.VoterDirectoryID}, progress{end: -1}
		if key.id == q.o.NodeID {
			p = progress{end: s.End, fetchedAt: now, caughtUpAt: now}
		} else if follower, ok := report.followers[key.id]; ok {
			p = follower
		}
		if q.soleIn(s.Voters) { // a static voter has no directory id, but Kafka's standalone node shows one
			key = q.self()
		}
		r.CurrentVoters = append(r.CurrentVoters, p.describe(key))
		node := kmsg.DescribeQuorumResponseNode{NodeID: key.id}
		for _, e := range v.Endpoints {
			node.Listeners = append(node.Listeners, kmsg.DescribeQuorumResponseNodeListener{Name: e.Name, Host: e.Host, Port: e.Port})
		}
		resp.Nodes = append(resp.Nodes, node)
	}
	for key, p := range q.observers.all() {
		if !s.Voters.has(key) {
			r.Observers = append(r.Observers, p.describe(key))
		}
	}
	slices.SortFunc(r.Observers, func(a, b replicaState) int { return cmp.Compare(a.ReplicaID, b.ReplicaID) })
	return nil
}
