package transfer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
)

// A Log is a partition at its leader, in one leader epoch.
type Log struct {
	client.TopicPartition
	TopicID [16]byte // zero before Kafka 2.8
	Leader  string   // its address
	Epoch   int32
}

// LogIn returns a partition as a view shows it. Its error is transient.
func LogIn(v *client.View, p client.TopicPartition) (Log, error) {
	leader, epoch, err := v.Leader(p.Topic, p.Partition)
	if err != nil {
		return Log{}, err
	}
	return Log{p, v.Topics[p.Topic].TopicID, leader, epoch}, nil
}

// Position returns the arguments to fetch from an offset. They include the leader epoch, so any other leader refuses the fetch.
func (l Log) Position(offset int64) client.FetchPosition {
	return client.FetchPosition{TopicPartition: l.TopicPartition, TopicID: l.TopicID, LeaderEpoch: l.Epoch, Offset: offset}
}

// Offsets has an offset for each of some partitions.
type Offsets = map[client.TopicPartition]int64

// ByLeader groups items by the address of their leader, and keeps their order.
func ByLeader[T any](items []T, leaderOf func(T) string) (groups [][]T) {
	index := map[string]int{}
	for _, item := range items {
		i, known := index[leaderOf(item)]
		if !known {
			i = len(groups)
			index[leaderOf(item)] = i
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], item)
	}
	return groups
}

// ListOffsets returns an offset for each log, or fails.
func (c *Cluster) ListOffsets(ctx context.Context, logs []Log, b client.Bound) (Offsets, error) {
	var mu sync.Mutex
	all := make(Offsets, len(logs))
	return all, InParallel(ByLeader(logs, func(l Log) string { return l.Leader }), func(_ int, logs []Log) error {
		var partitions []client.TopicPartition
		epochs := map[client.TopicPartition]int32{}
		for _, l := range logs {
			partitions = append(partitions, l.TopicPartition)
			epochs[l.TopicPartition] = l.Epoch
		}
		offsets, err := c.At(logs[0].Leader).Bounds(ctx, partitions, b, epochs)
		mu.Lock()
		defer mu.Unlock()
		for i, offset := range offsets {
			all[partitions[i]] = offset
		}
		return RequestError(err, "reading the offsets")
	})
}

// ListOffset is ListOffsets for one log.
func (c *Cluster) ListOffset(ctx context.Context, l Log, b client.Bound) (int64, error) {
	offsets, err := c.ListOffsets(ctx, []Log{l}, b)
	return offsets[l.TopicPartition], err
}

// A Tail is a partition of a former main cluster, which has records that its successor lacks.
type Tail struct {
	From       *Cluster
	Log        Log
	Start, End int64
	Fork       int64 // the successor has had the records below it

	Successor [16]byte // the id of its topic
	CreatedMs int64    // when it became a copy
	OpenedMs  int64    // when it was opened to producers
}

// AdminAt returns a client.CoordinatorAdmin that sends each request once to one broker, whichever it is meant for.
func (c *Cluster) AdminAt(address string) *client.Admin {
	return client.CoordinatorAdmin(func(ctx context.Context, name string, req kmsg.Request) (kmsg.Response, error) {
		if routed, ok := req.(*client.BrokerRequest); ok {
			req = routed.Request
		}
		resp, err := c.At(address)(ctx, name, req)
		if produced, ok := resp.(*kmsg.ProduceResponse); ok {
			err = ObeyThrottle(ctx, time.Duration(produced.ThrottleMillis)*time.Millisecond)
		}
		return resp, err
	})
}

// ShowsGap reports whether offsets are missing inside a batch, or between the expected offset and the batch.
func ShowsGap(e record.Entry, expected int64, compacted bool) bool {
	base, end := int64(e.BaseOffset()), int64(e.LastOffset())+1
	if e.Magic() == 2 {
		return base > expected || int64(e.Batch().Count()) != end-base
	}
	// The header of a compressed message of format 0 or 1 has only its last offset, so a gap is assumed only in a compacted topic.
	return base > expected && (e.Codec() == record.None || compacted)
}

// IsInternal reports whether a topic holds the state of brokers or of a mirror, which belongs to one cluster.
func IsInternal(name string) bool {
	coordinatorTopics := []string{kmeta.OffsetsLog.String(), kmeta.TransactionsLog.String(), kmeta.SharesLog.String()}
	return slices.Contains(coordinatorTopics, name) || name == metadata.RemoteLogMetadataTopic || name == metadata.MirrorTopic
}
