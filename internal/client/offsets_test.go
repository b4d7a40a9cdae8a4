package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOffsetsAreAskedForAgainDuringAChangeOfLeader(t *testing.T) {
	partition := TopicPartition{"t", 0}
	for name, tt := range map[string]struct {
		first     *kerr.Error
		epochs    map[TopicPartition]int32
		asksAgain bool
	}{
		"the new leader has no offset yet":    {first: kerr.OffsetNotAvailable, asksAgain: true},
		"the leader has moved":                {first: kerr.NotLeaderForPartition, asksAgain: true},
		"only the former leader is to answer": {first: kerr.NotLeaderForPartition, epochs: map[TopicPartition]int32{partition: 3}},
		"the user has no right":               {first: kerr.TopicAuthorizationFailed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				code := tt.first.Code
				brokers := Requests(func(context.Context, string, kmsg.Request) (kmsg.Response, error) {
					answer := []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: code, Offset: 7}}
					code = 0
					return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: answer}}}, nil
				})
				offsets, err := brokers.Bounds(t.Context(), []TopicPartition{partition}, HighWatermark, tt.epochs)
				if tt.asksAgain && (err != nil || offsets[0] != 7) || !tt.asksAgain && !errors.Is(err, tt.first) {
					t.Errorf("got %v, %v", offsets, err)
				}
			})
		})
	}
}
