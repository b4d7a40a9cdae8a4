package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/testing/rig"
)

const (
	storedSchemas     = 100_000
	lookupConnections = 16
	lookupTime        = 4 * time.Second
)

// BenchmarkSchemaRegistry serves 100,000 Avro schemas from one node's _schemas. If REGISTRY_BIN names the bin directory of Confluent's
// registry, that serves the same topic in turn.
func BenchmarkSchemaRegistry(b *testing.B) {
	c := newCluster(b, "quire", 1)
	own, other := fmt.Sprint("127.0.0.1:", c.port+30), fmt.Sprint("127.0.0.1:", c.port+31)
	c.set("schema.registry.listener=" + own + "\ngroup.initial.rebalance.delay.ms=0\n")
	c.start(0)
	c.storeSchemas()
	b.Run("quire", func(b *testing.B) {
		reportRounds(b, func() []figure {
			c.stop()
			began := time.Now()
			c.launch(0)
			return []figure{c.awaitRegistry(own, began), c.lookUpSchemas(own), {"MiB", c.residentMiB()}}
		})
	})
	b.Run("confluent", func(b *testing.B) {
		bin := os.Getenv("REGISTRY_BIN")
		if bin == "" {
			b.Skip("REGISTRY_BIN is not set")
		}
		settings := filepath.Join(c.dir, "registry.properties")
		text := fmt.Appendf(nil, "listeners=http://%s\nkafkastore.bootstrap.servers=%s\n", other, c.nodes[0].addr)
		c.must(os.WriteFile(settings, text, 0o600))
		registry := exec.CommandContext(b.Context(), filepath.Join(bin, "schema-registry-start"), settings)
		began := time.Now()
		rig.Launch(b, registry)
		start := c.awaitRegistry(other, began)
		for range 3 * *warmUps {
			c.lookUpSchemas(other)
		}
		reportRounds(b, func() []figure { return []figure{start, c.lookUpSchemas(other)} })
	})
}

// storeSchemas writes ten versions each of 10,000 subjects. A schema has 20 fields and about 1 KB.
func (c *cluster) storeSchemas() {
	cl := c.producer()
	defer cl.Close()
	c.createUnwritten("_schemas", 1, 0, "cleanup.policy=compact")
	acks := kgo.AbortingFirstErrPromise(cl)
	for n := range storedSchemas {
		subject, version := fmt.Sprintf("topic-%d-value", n/10), n%10+1
		var fields []string
		for f := range 20 {
			fields = append(fields, fmt.Sprintf(`{"name":"field_%d_%d","type":"long","default":0}`, f, version))
		}
		text := fmt.Sprintf(`{"type":"record","name":"Record%d","fields":[%s]}`, n/10, strings.Join(fields, ","))
		value, err := json.Marshal(map[string]any{"subject": subject, "version": version, "id": n + 1, "schema": text, "deleted": false})
		c.must(err)
		key := fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":%d,"magic":1}`, subject, version)
		cl.Produce(c.b.Context(), &kgo.Record{Topic: "_schemas", Key: key, Value: value}, acks.Promise())
	}
	c.must(acks.Err())
}

func getSchema(client *http.Client, address string, id int) error {
	resp, err := client.Get(fmt.Sprintf("http://%s/schemas/ids/%d", address, id))
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("schema %d: %s", id, resp.Status)
	}
	return errors.Join(err, resp.Body.Close())
}

// awaitRegistry returns the time until a registry has served the last schema.
func (c *cluster) awaitRegistry(address string, began time.Time) figure {
	c.await(func(context.Context) bool { return getSchema(http.DefaultClient, address, storedSchemas) == nil })
	return figure{"start s", time.Since(began).Seconds()}
}

func (c *cluster) lookUpSchemas(address string) figure {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: lookupConnections, DisableCompression: true}}
	defer client.CloseIdleConnections()
	var count atomic.Int64
	var clients errgroup.Group
	began := time.Now()
	for range lookupConnections {
		clients.Go(func() (err error) {
			for ; err == nil && time.Since(began) < lookupTime; count.Add(1) {
				err = getSchema(client, address, 1+rand.IntN(storedSchemas))
			}
			return err
		})
	}
	c.must(clients.Wait())
	return figure{"lookups/s", float64(count.Load()) / time.Since(began).Seconds()}
}
