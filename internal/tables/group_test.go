package tables_test

import (
	"context"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/tables"
)

// movingCoordinator has two brokers. During their first listing the group moves from broker 2 to broker 1, so neither lists it.
// Broker 1 learns of the move only when it is asked for its metadata the third time since.
type movingCoordinator struct {
	mu       sync.Mutex
	listings int
	askedOld int
}

func (m *movingCoordinator) Request(_ context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch kmsg.Key(req.Key()) {
	case kmsg.Metadata:
		p := kmsg.MetadataResponseTopicPartition{Leader: 2}
		if m.listings > 0 && address == "one:1" {
			m.askedOld++
		}
		if m.listings > 0 && (address == "two:1" || m.askedOld >= 3) {
			p.Leader, p.LeaderEpoch = 1, 1
		}
		return &kmsg.MetadataResponse{
			Brokers: []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "one", Port: 1}, {NodeID: 2, Host: "two", Port: 1}},
			Topics:  []kmsg.MetadataResponseTopic{{Topic: new("__consumer_offsets"), Partitions: []kmsg.MetadataResponseTopicPartition{p}}},
		}, nil
	case kmsg.ListGroups:
		m.listings++
		if address == "one:1" && m.askedOld >= 3 {
			return &kmsg.ListGroupsResponse{Groups: []kmsg.ListGroupsResponseGroup{{Group: tables.GroupPrefix + "a"}}}, nil
		}
	case kmsg.OffsetFetch:
		offsets := []kmsg.OffsetFetchResponseTopicPartition{{Metadata: new(`{"location":"/tables"}`)}}
		return &kmsg.OffsetFetchResponse{Topics: []kmsg.OffsetFetchResponseTopic{{Topic: "t", Partitions: offsets}}}, nil
	}
	return req.ResponseKind(), nil
}

func TestATableIsFoundWhileItsCoordinatorMoves(t *testing.T) {
	found, err := tables.Find(t.Context(), &client.Direct{Pool: &movingCoordinator{}, Seeds: []string{"one:1"}}, []string{"t"})
	if err != nil || len(found["t"]) != 1 || found["t"][0].Location != "/tables" {
		t.Errorf("got %v and %v, want the table in /tables", found, err)
	}
}
