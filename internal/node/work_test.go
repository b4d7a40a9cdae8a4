package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/testing/kafkatest"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestOnlyRecordsForFollowersCountAsReplicated(t *testing.T) {
	onSite(t, func(s site) {
		leader, follower := s.start(1), s.start(2)
		topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: -1, ReplicationFactor: -1}
		replicas := []int32{leader.broker.id, follower.broker.id}
		topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
		create := &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 10_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
		s.await(func() bool { return call[*kmsg.CreateTopicsResponse](leader, create).Topics[0].ErrorCode == 0 })

		client := &dataClient{t: s.T, nc: must.Get(s.network.DialContext(s.Context(), "tcp", leader.Addr()))}
		defer client.nc.Close()
		batch := pack(s.T, nil, "value")
		produce := kafkatest.Produce(9, "t", [16]byte{}, -1, batch)
		s.await(func() bool { return client.ask(produce).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode == 0 })
		if got := fetchedBytes(client.ask(limitedFetch(1<<20, 1<<20, 0))); got != len(batch) {
			s.Fatalf("a consumer has fetched %d bytes, want %d", got, len(batch))
		}
		for n, want := range map[*Node]int{leader: len(batch), follower: 0} {
			if got := must.Get(n.services.work())[fitness.ReplicatedBytes]; got != int64(want) {
				s.Errorf("broker %d has replicated %d bytes, want %d", n.broker.id, got, want)
			}
		}
	})
}
