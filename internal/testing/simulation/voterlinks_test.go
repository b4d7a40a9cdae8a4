package simulation

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestRenewedLoginsCauseNoElection(t *testing.T) {
	const login = `org.apache.kafka.common.security.plain.PlainLoginModule required username="n" password="p" user_n="p";`
	simulate(t, 1, func(c *cluster) {
		c.launch(3, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
			"sasl.mechanism.controller.protocol=PLAIN", "listener.name.controller.plain.sasl.jaas.config="+login,
			"connections.max.reauth.ms=5000")
		c.net.setRoundTrip(60 * time.Millisecond) // a login then takes long enough to be noticed
		leader, began := c.controller(), time.Now()
		c.awaitWithin(time.Minute, "several sessions have ended", func() bool {
			for _, id := range c.ids() {
				if known := c.node(id).Quorum().Leader; known != leader {
					c.t.Fatalf("after %v, the leader of voter %d is %d, not %d", time.Since(began), id, known, leader)
				}
			}
			return time.Since(began) > 20*time.Second
		})
	})
}

func TestALeaderKeepsItsWorkingAddress(t *testing.T) {
	for name, wrong := range map[string]func(id int32) string{
		"closed port":  func(id int32) string { return address(id, controllerPort+5) },
		"another node": func(id int32) string { return address(id%3+1, controllerPort) },
	} {
		simulate(t, 1, func(c *cluster) {
			c.launch(3)
			c.await("the quorum is dynamic", func() bool { return c.upgradeKRaft() == nil })
			for _, id := range c.ids() {
				c.stop(id)
				c.hosts[id].properties["advertised.listeners"] = "PLAINTEXT://" + address(id, brokerPort) + ",CONTROLLER://" + wrong(id)
				c.start(id)
			}
			began := time.Now()
			c.awaitWithin(time.Minute, "the leader has tried its address", func() bool { return time.Since(began) > 20*time.Second })
			for _, id := range c.ids() {
				if listed := c.node(id).Quorum().Voters.Address(id); listed != address(id, controllerPort) {
					c.t.Errorf("%s: voter %d is listed at %s", name, id, listed)
				}
			}
		})
	}
}

func TestAResetMovesNoLinkFromAnAddressThatWorks(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(3)
		var dialled atomic.Int32
		for _, id := range c.ids() {
			c.stop(id)
			other := address(id, controllerPort+5)
			c.hosts[id].properties["advertised.listeners"] = "PLAINTEXT://" + address(id, brokerPort) + ",CONTROLLER://" + other
			c.start(id)
		}
		time.Sleep(time.Minute)
		l := must.Get(c.net.listen("tcp", address(c.controller(), controllerPort+5)))
		defer l.Close()
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				dialled.Add(1)
				c.must(conn.Close())
			}
		}()
		c.net.reset(c.controller())
		if time.Sleep(5 * time.Second); dialled.Load() > 0 {
			c.t.Errorf("the voters have tried the leader's other address %d times", dialled.Load())
		}
	})
}
