package simulation

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/private"
)

// shows expects the words in an admin route's response, asked over a broker's Kafka listener.
func (c *cluster) shows(id int32, target string, words ...string) {
	c.t.Helper()
	req := &private.Message{APIKey: private.AdminKey, Body: []byte(target)}
	body, status, err := private.ReadAdminResponse(c.hosts[id].clients.Load().Request(c.t.Context(), address(id, brokerPort), req))
	c.must(err)
	c.contains(fmt.Sprintf("status %d %s", status, body), words...)
}

func (c *cluster) contains(text string, words ...string) {
	c.t.Helper()
	for _, w := range words {
		if !strings.Contains(text, w) {
			c.t.Fatalf("%q is not in %s", w, text)
		}
	}
}

func TestExplainLeaderNamesCauses(t *testing.T) {
	for cause, fault := range map[string]func(*cluster){
		"broker 2 stopped leading (" + history.Fenced: func(c *cluster) { c.kill(A) },
		history.ControlledShutdown:                    func(c *cluster) { c.stop(B) },
		history.UncleanRestart:                        func(c *cluster) { c.kill(B); c.start(B) },
		history.Reassigned:                            func(c *cluster) { c.must(c.reassign("t", A, C)) },
		history.Lag: func(c *cluster) {
			defer c.starve(A, B)()
			c.putAs(acksOne, "y", "z")
			c.awaitISR(A, A, C)
			c.shows(C, "/explain/leader?topic=t", `"lag": 2`, "behind the leader")
			c.shows(A, "/metrics", "quire_follower_lag_max_offsets 2", "quire_isr_shrinks_total 1", "quire_under_replicated_partitions 1")
		},
		history.Disk: func(c *cluster) {
			c.failEvery(A, syscall.ENOSPC, func(op, name string) bool { return op == "write" && strings.Contains(name, "/t-0/") })
			c.expectError(errorOf(c.produce(A, "t", plain, "y")), kerr.KafkaStorageError)
		},
		"preferred leader election": func(c *cluster) { c.stop(A); c.heal(); c.awaitISR(A, A, B, C) },
		"first eligible replica":    func(c *cluster) { c.stop(C, B, A); c.start(A); c.start(C) },
	} {
		t.Run(cause, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.put("x")
				fault(c)
				time.Sleep(3 * time.Second)
				c.shows(C, "/explain/leader?topic=t&partition=0", cause, "the partition was created")
			}, "leader.imbalance.check.interval.seconds=10")
		})
	}
}

func TestHealthAsTheClusterFails(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(3)
		c.heal()
		for topic, replicas := range map[string][]int32{"t": {1, 2, 3}, "pair": {1, 3}, "lone": {3}} {
			c.must(c.create(topic, replicas))
		}
		time.Sleep(10 * time.Second)
		for _, id := range c.ids() {
			c.shows(id, "/health", "status 200 []")
			c.shows(id, "/readyz", "status 200")
		}
		c.kill(3)
		time.Sleep(15 * time.Second)
		for _, id := range []int32{1, 2} {
			c.shows(id, "/health", "broker 3 is down", "voter 3 is down", "under-replicated (broker 3: down)",
				"below min.insync.replicas", "offline, without", "start broker 3")
		}
		c.shows(1, "/metrics", "quire_fenced_brokers 1", "quire_offline_partitions 1", "quire_under_min_isr_partitions 1", "quire_leader_partitions 2")
		c.shows(c.controller(), "/metrics", "quire_active_controller 1")
		c.shows(2, "/explain/retention?topic=lone", "the partition is offline")
		c.kill(1)
		time.Sleep(15 * time.Second)
		c.shows(2, "/health", "start a majority", "broker 1 is down: it does not answer node 2")
		c.shows(2, "/explain/leader?topic=t", "no report from the leader", history.Fenced)
		c.shows(2, "/groups/lag", `"complete": false`)
		c.shows(2, "/readyz", "status 200") // no controller is left that could fence it
		c.shows(2, "%zz\x00", "status 400")
		c.shows(2, "/explain/leader?topic=t&partition=0,7", "status 404")
	})
}

func TestBrokerIsReadyWhileItServes(t *testing.T) {
	scenario(t, func(c *cluster) {
		thaw := c.net.freeze(1)
		time.Sleep(10 * time.Second)
		c.shows(A, "/readyz", "status 200")
		c.must(errorOf(c.produce(A, "t", plain, "x")))
		thaw()
		time.Sleep(10 * time.Second)
		c.heal()
		c.must(c.create("u", []int32{A, B, C}))
		rejoin := c.net.isolate(A)
		time.Sleep(10 * time.Second)
		c.shows(A, "/readyz", "status 503", "fenced")
		rejoin()
		time.Sleep(10 * time.Second)
		c.shows(A, "/readyz", "status 200")
	})
}

func TestControllerAnswersForTheBrokers(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.stop(1)
		c.hosts[1].properties["admin.listener"], c.hosts[1].properties["log.retention.ms"] = address(1, brokerPort), "1"
		c.heal()
		c.put("x", "y", "z")
		c.createCoordinators()
		c.await("an offset is committed", func() bool { return c.commit(c.leader("__consumer_offsets"), "g", "t", 1) == nil })
		web := http.Client{Transport: &http.Transport{DialContext: c.dialer.Dial, DisableKeepAlives: true}}
		for target, want := range map[string]string{
			"/readyz": "ok", "/health": "[]", "/metrics": "quire_active_controller 1", "/groups/lag?group=g": `"records": 2`,
			"/explain/retention?topic=t": `"logEndOffset": 3`, "/explain/leader?topic=t": `"lastFetch"`, "/explain/config?topic=t&key=retention.ms": `"value": "604800000"`,
		} {
			resp, err := web.Get("http://" + address(1, brokerPort) + target)
			c.must(err)
			body, err := io.ReadAll(resp.Body)
			c.must(errors.Join(err, resp.Body.Close()))
			c.contains(string(body), want)
		}
	})
}
