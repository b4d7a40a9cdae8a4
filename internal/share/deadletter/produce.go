package deadletter

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// leaderCheckInterval is how often a write to another broker checks that the broker still leads the partition.
const leaderCheckInterval = 100 * time.Millisecond

// produce writes a batch with acks=all to the partition that Kafka would choose. keeps I1
func (x *write) produce(ctx context.Context, batch record.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	partition := x.source.TopicPartition().Partition % int32(len(x.topic.Partitions))
	leader := x.topic.Partitions[partition].Leader
	switch {
	case leader < 0:
		return kerr.LeaderNotAvailable
	case leader == x.options.NodeID && !x.needsPrincipal():
		return x.append(ctx, partition, batch)
	}
	watcher.Go(func() { // so that a silent broker costs no more than its failover
		for timing.Sleep(ctx, leaderCheckInterval) {
			if t := x.options.Image().TopicByID(x.topic.ID); t == nil || t.Partitions[partition].Leader != leader {
				cancel()
			}
		}
	})
	resp, err := x.options.Brokers.Request(ctx, leader, &kmsg.ProduceRequest{
		Acks: -1, TimeoutMillis: int32(requestTimeout.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{
			Topic: x.topic.Name, TopicID: x.topic.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}},
		}},
	})
	if err != nil {
		return fmt.Errorf("broker %d: %w", leader, err)
	}
	for _, t := range resp.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			return produceError(kerr.ErrorForCode(p.ErrorCode), p.ErrorMessage)
		}
	}
	return fmt.Errorf("broker %d answered for no partition", leader)
}

// produceError leaves out why a record is invalid. That reason may quote the record, and this error goes into findings and the log.
func produceError(code error, message *string) error {
	if errors.Is(code, kerr.InvalidRecord) {
		return code
	}
	return described(code, message)
}

// needsPrincipal reports whether a write to this broker must be a request too, so that the ACLs decide the same for every leader.
// A single broker may have no credentials of its own.
func (x *write) needsPrincipal() bool {
	for b := range x.options.Image().Brokers() {
		if b.ID != x.options.NodeID {
			return x.options.Authorizes
		}
	}
	return false
}

// append is produce on this broker, which need not be able to dial itself.
func (x *write) append(ctx context.Context, partition int32, batch record.Batch) error {
	p := x.options.Replica(x.topic.ID, partition)
	if p == nil {
		return kerr.NotLeaderForPartition
	}
	_, epoch := p.Leader()
	a, err := p.AppendInEpoch(epoch, batch, -1, storage.AppendOptions{Origin: storage.FromClient})
	if err != nil {
		return produceError(kerr.ErrorForCode(x.options.Code(err)), new(err.Error()))
	}
	return p.AwaitCommit(ctx, epoch, a.LastOffset+1)
}
