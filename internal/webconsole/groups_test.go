package webconsole_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestARunningGroupIsResetOnRequest(t *testing.T) {
	t.Run("classic", func(t *testing.T) { resetRunningGroup(t, kgo.HeartbeatInterval(100*time.Millisecond)) })
	t.Run("consumer", func(t *testing.T) { resetRunningGroup(t, kgo.ServerSideBalancer()) })
}

func resetRunningGroup(t *testing.T, protocol kgo.Opt) {
	n, c := start(t, quiretest.With("group.consumer.min.heartbeat.interval.ms", "100"),
		quiretest.With("group.consumer.heartbeat.interval.ms", "100"))
	c.want(`POST /topics {"name":"t"}`, 200, "")
	c.await(`POST /topics/t/partitions/0/records {}`, 200, "")
	member := kafka(t, n.Addr(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), protocol)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	awaitRecord := func() {
		for member.PollFetches(ctx).NumRecords() == 0 { // a poll also reports the member's removal
			must.Succeed(t, ctx.Err())
		}
	}
	awaitRecord()
	c.await("GET /groups/g/reset", 200, `"current":-1`)
	must.Succeed(t, member.CommitUncommittedOffsets(ctx))
	const rewind = ` {"offsets":[{"topic":"t","partition":0,"offset":0}]}`
	c.want("PUT /groups/g/offsets"+rewind, 409, "has members")
	c.want("PUT /groups/g/offsets?removeMembers=true"+rewind, 200, `"removedMembers":`)
	awaitRecord()
}
