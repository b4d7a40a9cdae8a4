package simulation

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
)

// A broker removes a replica before it shows clients the metadata that says why. A slow disk stretches the time between the two.
func TestAFetchTellsAMovedReplicaFromADeletedTopic(t *testing.T) {
	const byName, byID = 12, 13
	move := func(c *cluster) error { return c.reassign("t", B, C) }
	remove := func(c *cluster) error {
		req := &kmsg.DeleteTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("t")}}}
		return errorOf(req.RequestWith(c.t.Context(), route{c, B}))
	}
	for _, tt := range []struct {
		name    string
		change  func(*cluster) error
		version int16
		want    *kerr.Error
	}{
		{"moved", move, byName, kerr.NotLeaderForPartition},
		{"moved", move, byID, kerr.NotLeaderForPartition},
		{"deleted", remove, byName, kerr.UnknownTopicOrPartition},
		{"deleted", remove, byID, kerr.UnknownTopicID},
	} {
		t.Run(fmt.Sprint(tt.name, "/version ", tt.version), func(t *testing.T) {
			scenario(t, func(c *cluster) {
				req := kmsg.NewPtrFetchRequest()
				req.MinBytes, req.MaxWaitMillis = 1, 1000
				partitions := []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}
				req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", TopicID: c.topicID("t"), Partitions: partitions}}
				fetch := func() error {
					resp, err := route{c, A}.Request(c.t.Context(), client.UpTo{Request: req, Version: tt.version})
					if err != nil {
						return err
					}
					return kerr.ErrorForCode(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode)
				}

				defer c.slowDown(100*time.Millisecond, A)()
				waiting := background(fetch)
				changed := background(func() error { return tt.change(c) })
				c.await("A has removed its replica", func() bool { return c.replica(A, "t") == nil })
				for _, err := range []error{<-waiting, fetch()} {
					if !errors.Is(err, tt.want) {
						c.t.Errorf("a fetch got %v, and not %s", err, tt.want.Message)
					}
				}
				c.must(<-changed)
			})
		})
	}
}
