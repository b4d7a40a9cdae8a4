package simulation

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (c *cluster) moveReplica(id int32, topic, dir string) error {
	resp, err := (&kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
		{Dir: dir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic, Partitions: []int32{0}}}},
	}}).RequestWith(c.t.Context(), route{c, id})
	c.must(err)
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// placement returns the directories of a replica and of its future log.
func (c *cluster) placement(id int32, topic string) (dirs struct{ current, future string }) {
	resp, err := (&kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: topic, Partitions: []int32{0}}}}).RequestWith(c.t.Context(), route{c, id})
	c.must(err)
	for _, d := range resp.Dirs {
		if len(d.Topics) > 0 && d.Topics[0].Partitions[0].IsFuture {
			dirs.future = d.Dir
		} else if len(d.Topics) > 0 {
			dirs.current = d.Dir
		}
	}
	return dirs
}

func TestLogMoveIsThrottledQueuedAndCancelled(t *testing.T) {
	const rateKey = "replica.alter.log.dirs.io.max.bytes.per.second"
	scenario(t, func(c *cluster) {
		values := c.putLarge()
		c.must(c.create("u", []int32{A}))
		c.must(c.configure(kmsg.ConfigResourceTypeBroker, "", rateKey, "1000"))
		time.Sleep(time.Second)
		from, to, recorded := c.placement(A, "t").current, c.placement(A, "u").current, c.partition("t").Directory(A)
		expect := func(topic, current, future string) {
			c.t.Helper()
			time.Sleep(5 * time.Second)
			if got := c.placement(A, topic); got.current != current || got.future != future {
				c.t.Fatalf("%s is in %+v, want %q and %q", topic, got, current, future)
			}
		}
		c.expectError(c.moveReplica(A, "t", "/elsewhere"), kerr.LogDirNotFound)
		c.expectError(c.moveReplica(A, "none", to), kerr.UnknownTopicOrPartition)
		c.expectError(c.moveReplica(B, "u", to), kerr.ReplicaNotAvailable)
		c.expectError(c.moveReplica(A, strings.Repeat("n", 249), to), kerr.InvalidTopicException)

		c.must(c.moveReplica(A, "t", to))
		expect("t", from, to)
		c.must(c.moveReplica(A, "u", from))
		expect("u", to, from) // the only worker is busy
		c.must(c.moveReplica(A, "t", from))
		expect("t", from, "")
		expect("u", from, "")

		c.must(c.moveReplica(A, "t", to))
		c.put("meanwhile")
		c.must(c.configure(kmsg.ConfigResourceTypeBroker, "", rateKey, "1000000"))
		expect("t", to, "")
		if c.partition("t").Directory(A) == recorded {
			c.t.Fatal("the controller was not told")
		}
		c.cutPower(A)
		c.expect(append(values, "meanwhile")...)
		expect("t", to, "")
	}, "log.dirs=data,more", "num.replica.alter.log.dirs.threads=1")
}
