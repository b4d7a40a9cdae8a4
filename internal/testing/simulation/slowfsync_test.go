package simulation

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A follower waits for its fsync before it fetches a durable partition again. Topics without fsync must not wait with it, also if the
// other topic has become durable only now.
func TestASlowFsyncOfAFollowerDelaysOnlyDurableTopics(t *testing.T) {
	const fsyncTime = time.Second
	scenario(t, func(c *cluster) {
		write := func(topic string) time.Duration {
			began := time.Now()
			_, err := c.produce(A, topic, plain, "value")
			c.must(err)
			return time.Since(began)
		}
		c.must(c.create("durable", []int32{A, B, C}))
		c.heal()
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "durable", "flush.messages", "1"))
		c.await("B has the setting", func() bool { return c.replica(B, "durable").Log().Durable() })
		for range 3 {
			write("durable")
			write("t")
		}
		defer c.slowDown(fsyncTime, B)()
		durable := make(chan error)
		began := time.Now()
		go func() {
			_, err := c.produce(A, "durable", plain, "slow")
			durable <- err
		}()
		time.Sleep(fsyncTime / 10)
		plain := write("t")
		c.must(<-durable)
		if took := time.Since(began); plain > fsyncTime/4 || took < fsyncTime {
			c.t.Errorf("with fsyncs of %v, a durable write took %v and another one %v", fsyncTime, took, plain)
		}
	})
}

// The record is in the log by then, so the retry after a timeout would store it twice.
func TestAWriteWithAcksOneOutwaitsItsTimeoutForTheFsync(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.voters = 1
		c.add(1, fsyncOn)
		c.heal()
		c.must(c.create("t", []int32{1}))
		c.put("x")
		defer c.slowDown(200*time.Millisecond, 1)()
		c.patience = 550 * time.Millisecond // the request's timeout is 50 ms
		c.must(errorOf(c.produce(1, "t", acksOne, "y")))
	})
}
