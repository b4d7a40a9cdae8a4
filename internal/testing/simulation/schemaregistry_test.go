package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/seeds"
)

const schemasTopic = schemaregistry.Topic

// launchRegistries starts nodes 1 to n, each with a schema registry, and a cleaner that soon compacts and drops tombstones.
func (c *cluster) launchRegistries(n int32, settings ...string) {
	settings = append(settings, "log.cleaner.backoff.ms=500", "log.roll.ms=1000", "log.cleaner.delete.retention.ms=2000",
		"log.cleaner.min.cleanable.ratio=0.01", "group.initial.rebalance.delay.ms=0")
	for id := int32(1); id <= n; id++ {
		c.add(id, append(settings, "schema.registry.listener="+address(id, 8081))...)
	}
	c.heal()
}

// A registryAnswer has the status 0 if the node did not answer.
type registryAnswer struct {
	status      int
	text        string
	ID, Version int
	Schema      string
}

func (c *cluster) askRegistry(node int32, method, url, schema string) (a registryAnswer) {
	request := schemaregistry.Request{Method: method, URL: url}
	if schema != "" {
		request.Body = fmt.Appendf(nil, `{"schema":%q}`, schema)
	}
	response, err := schemaregistry.OverKafka(route{c, node})(c.t.Context(), request)
	if err != nil {
		return registryAnswer{text: err.Error()}
	}
	a.status, a.text = response.Status, string(response.Body)
	if strings.HasPrefix(a.text, "{") {
		if err := json.Unmarshal(response.Body, &a); err != nil {
			c.t.Errorf("%s %s: %v", method, url, err)
		}
	}
	return a
}

func (c *cluster) expectOfRegistry(node int32, method, url, schema string, status int, words ...string) registryAnswer {
	c.t.Helper()
	a := c.askRegistry(node, method, url, schema)
	if a.status != status {
		c.t.Fatalf("%s %s on node %d: status %d, want %d: %s", method, url, node, a.status, status, a.text)
	}
	c.contains(a.text, words...)
	return a
}

// numberedSchema returns schemas that differ, and that are all compatible with each other.
func numberedSchema(n int) string {
	return fmt.Sprintf(`{"type":"record","name":"R","doc":"%d","fields":[]}`, n)
}

// A registryHistory is what the clients of the registries were told.
type registryHistory struct {
	*cluster
	mu      lock.Mutex
	count   int
	schemas map[int]string // by id; an entry stays when its schema is deleted
	// kept has the schemas by the URL of their version. removed has the URLs of what was permanently deleted.
	kept    map[string]string
	removed []string
}

// Clients register and delete on all nodes, of which one has no replica, while nodes fail and the topic is compacted.
func TestSchemaRegistryHistories(t *testing.T) {
	bounds := seeds.Bounds{"power cut": seeds.AtLeast(0.4), "a new leader": seeds.AtLeast(0.5)}
	simulateSeeds(t, seeds.Plan{Default: 2, CI: 8, Long: 30, Failed: []uint64{3}}, bounds, runRegistryHistory)
}

func runRegistryHistory(c *cluster) {
	guardtest.Expect(c.t, guard.SkipRecord) // the registry lists a possible loss after a crash as a damaged record
	c.launchRegistries(4)
	c.createCoordinators()
	h := &registryHistory{cluster: c, schemas: map[int]string{}, kept: map[string]string{}}
	ctx, stop := context.WithCancel(c.t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for range 4 {
		random := rand.New(rand.NewPCG(c.random.Uint64(), 0))
		clients.Go(func() {
			for timing.Sleep(ctx, time.Duration(random.IntN(400))*time.Millisecond) {
				h.step(random)
			}
		})
	}
	c.await("the topic exists", func() bool { return c.leader(schemasTopic) > 0 })
	for round := range 4 {
		time.Sleep(time.Second)
		h.injectFault()
		c.heal()
		if round%2 == 0 {
			c.electPreferred()
		}
	}
	stop()
	clients.Wait()

	// The highest id is deleted and compacted away before all nodes forget what they knew.
	highest := c.expectOfRegistry(1, "POST", "/subjects/last/versions", numberedSchema(-1), http.StatusOK).ID
	c.expectOfRegistry(2, "DELETE", "/subjects/last", "", http.StatusOK)
	c.expectOfRegistry(3, "DELETE", "/subjects/last?permanent=true", "", http.StatusOK)
	c.awaitCompactionOf(`"SCHEMA","subject":"last"`)
	c.kill(c.ids()...)
	c.heal()
	if next := c.expectOfRegistry(4, "POST", "/subjects/next/versions", numberedSchema(-2), http.StatusOK).ID; next <= highest {
		c.t.Errorf("SAFETY: id %d is given after id %d", next, highest)
	}
	h.checkAll()
}

// awaitCompactionOf writes to the topic until none of its replicas has a key with a text.
func (c *cluster) awaitCompactionOf(text string) {
	c.await("compaction has removed "+text, func() bool {
		time.Sleep(time.Second)
		c.must(errorOf(c.produce(c.leader(schemasTopic), schemasTopic, plain, `{"keytype":"NOOP","magic":0}=`)))
		return !slices.ContainsFunc(c.partition(schemasTopic).Replicas, func(id int32) bool {
			return slices.ContainsFunc(c.logOf(id, schemasTopic), func(r stored) bool { return strings.Contains(r.key, text) })
		})
	})
}

func (h *registryHistory) injectFault() {
	leader := h.leader(schemasTopic)
	victim := leader
	if h.random.IntN(4) == 0 {
		victim = 1 + h.random.Int32N(4)
	}
	release := func() {}
	switch h.random.IntN(6) {
	case 0:
		h.kill(victim)
	case 1:
		h.cutPower(h.ids()...)
	case 2:
		release = h.net.freeze(victim)
	case 3:
		release = h.net.isolate(victim)
	case 4:
		h.kill(victim)
		h.wipe(victim)
	case 5:
		release = h.slowDown(hung, victim)
	}
	time.Sleep(time.Duration(h.random.IntN(8000)) * time.Millisecond)
	if now := h.leader(schemasTopic); now > 0 && now != leader {
		h.note("a new leader")
	}
	release()
}

// step registers a new schema, under a subject that all clients share or under one of its own, which it then deletes.
func (h *registryHistory) step(random *rand.Rand) {
	anyNode := func() int32 { return 1 + random.Int32N(4) }
	h.mu.Lock()
	h.count++
	schema, subject := numberedSchema(h.count), fmt.Sprint("/subjects/own-", h.count)
	h.mu.Unlock()
	isShared := random.IntN(2) == 0
	if isShared {
		subject = "/subjects/shared"
	}
	a := h.askRegistry(anyNode(), "POST", subject+"/versions", schema)
	if a.status != http.StatusOK {
		if a.status != 0 && a.status < http.StatusInternalServerError {
			h.t.Errorf("a valid schema is refused: %s", a.text)
		}
		return
	}
	byID, byVersion := fmt.Sprint("/schemas/ids/", a.ID), fmt.Sprintf("%s/versions/%d", subject, a.Version)
	h.acknowledged(a.ID, byVersion, schema, isShared)
	for _, url := range []string{byID, byVersion} {
		if found := h.askRegistry(anyNode(), "GET", url, ""); found.status == http.StatusNotFound {
			h.t.Errorf("SAFETY: %s is acknowledged, but another node does not find it", url)
		}
	}
	if isShared || h.askRegistry(anyNode(), "DELETE", subject, "").status != http.StatusOK {
		return
	}
	if h.askRegistry(anyNode(), "DELETE", subject+"?permanent=true", "").status == http.StatusOK {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.removed = append(h.removed, byID, byVersion+"?deleted=true")
	}
}

func (h *registryHistory) acknowledged(id int, versionURL, schema string, isKept bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if other := h.schemas[id]; other != "" {
		h.t.Errorf("SAFETY: id %d is given to %s and to %s", id, other, schema)
	}
	if other := h.kept[versionURL]; other != "" {
		h.t.Errorf("SAFETY: %s is given to %s and to %s", versionURL, other, schema)
	}
	h.schemas[id] = schema
	if isKept {
		h.kept[versionURL], h.kept[fmt.Sprint("/schemas/ids/", id)] = schema, schema
	}
}

func (h *registryHistory) checkAll() {
	if len(h.kept) < 10 || len(h.removed) < 10 {
		h.t.Errorf("LIVENESS: only %d schemas were kept and %d deleted", len(h.kept)/2, len(h.removed)/2)
	}
	for _, node := range h.ids() {
		for url, schema := range h.kept {
			if a := h.askRegistry(node, "GET", url, ""); a.Schema != schema {
				h.t.Errorf("SAFETY: %s on node %d is %s, want %s", url, node, a.text, schema)
			}
		}
		for _, url := range h.removed {
			h.expectOfRegistry(node, "GET", url, "", http.StatusNotFound)
		}
	}
}

func TestAKnownSchemaIsServedWithoutTheOtherNodes(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchRegistries(3)
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(1), http.StatusOK)
		time.Sleep(10 * time.Second) // each node reads the topic by itself
		survivor := c.leader(schemasTopic)%3 + 1
		c.cutPower(slices.DeleteFunc(c.ids(), func(id int32) bool { return id == survivor })...)
		began := time.Now()
		for range 10 {
			c.expectOfRegistry(survivor, "GET", "/schemas/ids/1", "", http.StatusOK)
		}
		if took := time.Since(began); took > time.Second {
			c.t.Errorf("ten lookups took %v", took)
		}
		if a := c.askRegistry(survivor, "GET", "/schemas/ids/2", ""); a.status == http.StatusNotFound {
			c.t.Error("a node that cannot read the topic says that a schema does not exist")
		}
	})
}

// The followers do not confirm the change in time, but it is stored when their disks answer again.
func TestASchemaChangeWithAnUnknownOutcomeIsAudited(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		var log bytes.Buffer
		c.log = slog.New(slog.NewMultiHandler(c.log.Handler(), slog.NewJSONHandler(&log, nil)))
		c.launchRegistries(3, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users=User:ANONYMOUS", "log.flush.interval.messages=1")
		c.expectOfRegistry(1, "POST", "/subjects/first/versions", numberedSchema(1), http.StatusOK)
		leader := c.leader(schemasTopic)
		restore := c.slowDown(hung, slices.DeleteFunc(c.ids(), func(id int32) bool { return id == leader })...)
		if a := c.askRegistry(leader, "POST", "/subjects/second/versions", numberedSchema(2)); a.status == http.StatusOK {
			c.t.Fatal("a change was acknowledged without the followers")
		}
		time.Sleep(20 * time.Second) // until the leader has given up too
		restore()
		c.heal()
		c.expectOfRegistry(leader, "GET", "/subjects/second/versions/1", "", http.StatusOK)
		c.kill(c.ids()...) // so that nothing writes to log
		c.contains(log.String(), `"event":"schema-unknown"`, "POST /subjects/second/versions")
	})
}

// The node that is cut off sees neither the deletion nor, after compaction, its tombstone.
func TestACopyThatMissedATombstoneIsReadAgain(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchRegistries(4)
		c.must(c.create(schemasTopic, []int32{1, 2, 3}, "cleanup.policy=compact"))
		c.expectOfRegistry(4, "POST", "/subjects/s/versions", numberedSchema(1), http.StatusOK)
		c.expectOfRegistry(4, "GET", "/subjects/s/versions/1", "", http.StatusOK)
		release := c.net.isolate(4)
		c.expectOfRegistry(1, "DELETE", "/subjects/s/versions/1", "", http.StatusOK)
		c.expectOfRegistry(1, "DELETE", "/subjects/s/versions/1?permanent=true", "", http.StatusOK)
		c.awaitCompactionOf(`"SCHEMA"`)
		release()
		c.heal()
		c.expectOfRegistry(4, "GET", "/subjects/s/versions/1?deleted=true", "", http.StatusNotFound)
	})
}

func TestTheFirstSchemaIsFoundOnANodeThatDoesNotKnowTheTopicYet(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchRegistries(4)
		c.expectOfRegistry(4, "GET", "/schemas/ids/1", "", http.StatusNotFound)
		release := c.net.isolate(4)
		c.await("node 4 is fenced, and so gets no place in the ISR", func() bool { return c.image().Broker(4).Fenced })
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(1), http.StatusOK)
		time.AfterFunc(500*time.Millisecond, release)
		c.expectOfRegistry(4, "GET", "/schemas/ids/1", "", http.StatusOK)
	})
}

func TestTheRegistryDoesNotWriteBesideAnother(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchRegistries(3)
		c.createCoordinators()
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(1), http.StatusOK)
		join := &kmsg.JoinGroupRequest{
			Group: "schema-registry", InstanceID: new("other"), SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 10_000,
			ProtocolType: "sr", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "v0"}},
		}
		c.await("the other registry has joined", func() bool {
			resp, err := join.RequestWith(c.t.Context(), route{c, c.leader("__consumer_offsets")})
			return err == nil && resp.ErrorCode == 0
		})
		for _, node := range c.ids() {
			c.expectOfRegistry(node, "POST", "/subjects/s/versions", numberedSchema(2), http.StatusUnprocessableEntity, "schema-registry")
			c.expectOfRegistry(node, "POST", "/subjects/s/versions", numberedSchema(1), http.StatusOK)
		}
		time.Sleep(15 * time.Second) // its session ends
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(2), http.StatusOK, `"id":2`)
	})
}

func TestTheRegistryDoesNotWriteToATopicWithRetention(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchRegistries(3)
		c.must(c.create(schemasTopic, nil))
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(1), http.StatusInternalServerError, "cleanup.policy=compact")
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, schemasTopic, "cleanup.policy", "compact"))
		c.heal()
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(1), http.StatusOK)
	})
}

// The broker removes the damaged batch, so that the next start finds only a gap.
func TestTheIDOfALostSchemaIsNotGivenAgain(t *testing.T) {
	guardtest.Require(t, guard.SkipRecord)
	simulate(t, 1, func(c *cluster) {
		c.launchRegistries(3)
		c.must(c.create(schemasTopic, []int32{1}, "cleanup.policy=compact", "min.insync.replicas=1", "segment.ms=3600000"))
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(1), http.StatusOK, `"id":1`)
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(2), http.StatusOK, `"id":2`)
		c.stop(1)
		c.damage(1, schemasTopic+"-0", ".log", func(data []byte) []byte {
			data[len(data)-10] ^= 1
			return data
		})
		c.start(1)
		c.await("the loss is recorded", func() bool {
			return c.askRegistry(1, "GET", "/subjects", "").status == http.StatusOK && len(c.image().Losses()) > 0
		})
		time.Sleep(10 * time.Second)
		c.stop(1)
		c.start(1)
		c.expectOfRegistry(1, "GET", "/quire/damaged-records", "", http.StatusOK, "may be lost")
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(3), http.StatusOK, `"id":3`)
	})
}

func TestNoIDIsGivenAfterALossOfUnknownSize(t *testing.T) {
	guardtest.Expect(t, guard.LogIncomplete, guard.LossReport, guard.SkipRecord)
	simulate(t, 1, func(c *cluster) {
		c.launchRegistries(3)
		c.must(c.create(schemasTopic, []int32{1}, "cleanup.policy=compact", "min.insync.replicas=1"))
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(1), http.StatusOK, `"id":1`)
		c.stop(1)
		c.must(c.hosts[1].fs.RemoveAll("data/" + schemasTopic + "-0"))
		c.heal()
		c.expectOfRegistry(2, "POST", "/subjects/s/versions", numberedSchema(2), http.StatusInternalServerError, "losses --acknowledge")
	})
}

// After a crash, the stored high watermark shows only the least that a log has lost.
func TestNoIDIsGivenAfterTheEndOfTheLogIsLost(t *testing.T) {
	guardtest.Expect(t, guard.SkipRecord)
	simulate(t, 1, func(c *cluster) {
		c.launchRegistries(3)
		c.must(c.create(schemasTopic, []int32{1}, "cleanup.policy=compact", "min.insync.replicas=1", "segment.ms=3600000"))
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(1), http.StatusOK, `"id":1`)
		c.stop(1)
		c.heal()
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(2), http.StatusOK, `"id":2`)
		c.kill(1)
		c.damage(1, schemasTopic+"-0", ".log", func([]byte) []byte { return nil })
		c.heal()
		c.await("the loss is recorded", func() bool { return len(c.image().Losses()) > 0 })
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(3), http.StatusInternalServerError, "losses --acknowledge")
	})
}

func TestTheIDOfASchemaThatRetentionDeletedIsNotGivenAgain(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchRegistries(3)
		c.must(c.configure(kmsg.ConfigResourceTypeBroker, "", config.ProtectSchemasKey, "false"))
		c.must(c.create(schemasTopic, []int32{1}, "cleanup.policy=compact", "min.insync.replicas=1", "retention.ms=1000"))
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(1), http.StatusOK, `"id":1`)
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, schemasTopic, "cleanup.policy", "delete"))
		c.awaitWithin(10*time.Minute, "retention has deleted the schema", func() bool {
			return c.replica(1, schemasTopic).Log().StartOffset() > 0
		})
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, schemasTopic, "cleanup.policy", "compact"))
		c.stop(1)
		c.start(1)
		c.expectOfRegistry(1, "POST", "/subjects/s/versions", numberedSchema(2), http.StatusOK, `"id":2`)
	})
}
