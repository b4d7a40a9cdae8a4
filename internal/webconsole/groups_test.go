package webconsole_test

import (
	"context"
	"fmt"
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

func TestAResetLeavesThePartitionsWithoutAChange(t *testing.T) {
	n, c := start(t)
	c.want(`POST /topics {"name":"t","partitions":2}`, 200, "")
	commit(t, kafka(t, n.Addr()), "g", "t", 2)
	row := func(partition, current, offset int) string {
		return fmt.Sprintf(`{"topic":"t","partition":%d,"current":%d,"offset":%d}`, partition, current, offset)
	}
	for i, route := range []string{"PUT /groups/g/offsets", "PUT /groups/g/offsets?removeMembers=true"} {
		c.want(route+` {"offsets":[{"topic":"t","partition":0,"offset":205}]}`, 200, "")
		c.want(route+` {"offsets":[`+row(0, 5, 5)+","+row(1, i, i+1)+`]}`, 200, "")
		c.want(route+` {"offsets":[`+row(0, 5, 6)+`]}`, 200, "t-0 stays at offset 205")
		c.want(route+` {"offsets":[`+row(0, 300, 301)+`]}`, 409, "preview it again")
		c.want("GET /groups/g", 200, `"partition":0,"committed":205`)
		c.want("GET /groups/g", 200, fmt.Sprint(`"partition":1,"committed":`, i+1))
	}
	c.want(`POST /topics/t/delete-records {"topicId":"other","partitions":[{"partition":0,"before":0}]}`, 409, "created again")
}
