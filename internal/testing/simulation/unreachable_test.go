package simulation

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// severalSessions is long enough for each of three controllers to let a broker's session expire in turn.
const severalSessions = 30 * time.Second

// launchWithCertificates starts a combined node for each lifetime, with mutual TLS on the controller listener.
// Node 1 is the active controller.
func (c *cluster) launchWithCertificates(lifetimes ...time.Duration) {
	ca, err := certgen.NewAuthority("authority", slices.Max(lifetimes)+time.Hour)
	c.must(err)
	for i, lifetime := range lifetimes {
		id := int32(i + 1)
		own, err := ca.Issue("node", lifetime, fmt.Sprint("10.0.0.", id))
		c.must(err)
		c.add(id, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL", "ssl.client.auth=required",
			"ssl.keystore.type=PEM", "ssl.keystore.key="+own.KeyPEM, "ssl.keystore.certificate.chain="+own.CertPEM,
			"ssl.truststore.type=PEM", "ssl.truststore.certificates="+ca.CertPEM)
	}
	c.heal()
	c.await("node 1 is the active controller", func() bool {
		if c.controller() != 1 {
			c.stop(c.controller())
			c.heal()
		}
		return c.controller() == 1
	})
}

// launchSeparate starts the controllers 1 to 3, and the brokers 4 to 6.
func (c *cluster) launchSeparate() (brokers []int32) {
	for id := int32(1); id <= 3; id++ {
		c.add(id, "process.roles=controller")
		c.add(id + 3)
	}
	c.heal()
	return []int32{4, 5, 6}
}

func (c *cluster) changeMetadataVia(broker int32) error {
	return c.configureVia(route{c, broker}, kmsg.ConfigResourceType(metadata.GroupResource), "g", "consumer.session.timeout.ms", "50000")
}

// expectUnfenced watches the brokers for severalSessions.
func (c *cluster) expectUnfenced(brokers ...int32) {
	c.t.Helper()
	for began := time.Now(); time.Since(began) < severalSessions; time.Sleep(100 * time.Millisecond) {
		for _, id := range brokers {
			if c.image().Broker(id).Fenced {
				c.t.Fatalf("LIVENESS: controller %d fenced broker %d after %v", c.controller(), id, time.Since(began))
			}
		}
	}
}

// The voters' connections outlive the certificate. A broker needs a new one when two of its requests overlap.
func TestControllerWithAnExpiredCertificateYields(t *testing.T) {
	guardtest.Require(t, guard.ControllerYield)
	guardtest.Expect(t, guardtest.Unresponsive...)
	simulate(t, 1, func(c *cluster) {
		expiry := time.Now().Add(2 * time.Minute)
		c.launchWithCertificates(time.Until(expiry), time.Hour, time.Hour)
		time.Sleep(time.Until(expiry) + time.Second)
		var load sync.WaitGroup
		defer load.Wait()
		for _, broker := range []int32{2, 2, 2, 2, 3, 3, 3, 3} {
			load.Go(func() {
				for range 20 {
					if err := c.changeMetadataVia(broker); err != nil {
						c.t.Errorf("a change through broker %d: %v", broker, err)
						return
					}
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
		c.expectUnfenced(2, 3)
	})
}

// Every broker would need a new connection to another controller, and get none.
func TestControllerStaysWhenAllCertificatesExpire(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		const lifetime = 2 * time.Minute
		expiry := time.Now().Add(lifetime)
		c.launchWithCertificates(lifetime, lifetime+2*time.Second, lifetime+4*time.Second)
		epoch := c.node(1).Quorum().Epoch
		time.Sleep(time.Until(expiry))
		c.expectUnfenced(1, 2, 3)
		if now := c.node(1).Quorum().Epoch; now != epoch {
			c.t.Errorf("the quorum went from epoch %d to %d", epoch, now)
		}
	})
}

func TestControllerThatBrokersCannotReachYields(t *testing.T) {
	for name, lost := range map[string]func(packet) bool{
		"all packets":     func(packet) bool { return true },
		"only heartbeats": func(p packet) bool { return p.key == kmsg.BrokerHeartbeat },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, func(c *cluster) {
				brokers := c.launchSeparate()
				active := c.controller()
				defer c.net.hold(func(p packet) bool {
					between := (p.from == active && slices.Contains(brokers, p.to)) || (p.to == active && slices.Contains(brokers, p.from))
					return between && lost(p)
				})()
				c.expectUnfenced(brokers...)
				c.must(c.changeMetadataVia(brokers[0]))
			})
		})
	}
}

func TestBrokersThatReachNoControllerCauseNoElection(t *testing.T) {
	for count := 1; count <= 3; count++ {
		t.Run(fmt.Sprint(count), func(t *testing.T) {
			simulate(t, 1, func(c *cluster) {
				frozen := c.launchSeparate()[:count]
				epoch := c.node(1).Quorum().Epoch
				for _, id := range frozen {
					defer c.net.freeze(id)()
				}
				c.awaitWithin(10*time.Second, "the frozen brokers are fenced", func() bool {
					return !slices.ContainsFunc(frozen, func(id int32) bool { return !c.image().Broker(id).Fenced })
				})
				if now := c.node(1).Quorum().Epoch; now != epoch {
					c.t.Errorf("the quorum went from epoch %d to %d", epoch, now)
				}
			})
		})
	}
}

func TestBrokersWhoseHeartbeatsReachNoControllerAreFenced(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		brokers := c.launchSeparate()
		epoch := c.node(1).Quorum().Epoch
		defer c.net.hold(func(p packet) bool { return p.key == kmsg.BrokerHeartbeat })()
		c.await("the brokers are fenced", func() bool {
			return !slices.ContainsFunc(brokers, func(id int32) bool { return !c.image().Broker(id).Fenced })
		})
		if now := c.node(1).Quorum().Epoch; now != epoch+2 {
			c.t.Errorf("the quorum went from epoch %d to %d, want one election for each other voter", epoch, now)
		}
	})
}
