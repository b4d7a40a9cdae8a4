package webconsole_test

import (
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/inprocess"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// startTiered has offsets 0 and 1 of topic t only in remote storage, and offset 2 on its disk.
func startTiered(t *testing.T, store string, options ...quiretest.Option) console {
	n, c := start(t, append(options,
		quiretest.With("remote.log.storage.system.enable", "true"), quiretest.With("remote.log.storage.url", "file://"+store),
		quiretest.With("remote.log.manager.task.interval.ms", "10"), quiretest.With("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
		quiretest.With("log.retention.check.interval.ms", "10"), quiretest.With("log.initial.task.delay.ms", "0"), quiretest.With("log.segment.bytes", "1048576"))...)
	c.want(`POST /topics {"name":"t"}`, 200, "")
	c.want(`PATCH /topics/t/configs {"remote.storage.enable":"true","local.retention.bytes":"1"}`, 200, "")
	client := kafka(t, n.Addr(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 3 {
		must.Succeed(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 600_000)}).FirstErr())
	}
	c.await("GET /topics/t/partitions/0/retention", 200, `"localStartOffset":2`)
	return c
}

func TestSlowStoreIsNotTheEndOfTheData(t *testing.T) {
	t.Parallel()
	c := startTiered(t, t.TempDir(), quiretest.With("remote.log.manager.fetch.max.bytes.per.second", "1"))
	var asking sync.WaitGroup
	asking.Go(func() { c.want("GET /topics/t/partitions/0/records/1", 503, "remote storage has not answered") })
	asking.Go(func() {
		c.want("GET /topics/t/records?from=offset&at=1", 200, `"cursor":"0:1","scanned":0,"remaining":2`)
	})
	asking.Go(func() {
		c.want("GET /topics/t/records?cursor=0:2", 200, `not answered yet"],"records":[],"cursor":"0:2"`)
	})
	asking.Wait()
}

func TestMissingObjectIsNamed(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	c := startTiered(t, store, quiretest.With("remote.fetch.max.wait.ms", "1"))
	objects, err := filepath.Glob(store + "/*/*.log")
	must.Succeed(t, err)
	must.Succeed(t, os.Remove(objects[0]))
	c.want("GET /topics/t/partitions/0/records/1", 200, `"offset":1`)
	c.want("GET /topics/t/partitions/0/records/0", 503, "in remote storage: offsets 0 to 0 cannot be read")
	c.want("GET /topics/t/partitions/0/retention", 200, `"damaged":true`)
	c.want("GET /topics/t", 200, `"remoteBytes":12`)
	c.want(`PATCH /topics/t/configs {"remote.log.copy.disable":"true","local.retention.bytes":"-2"}`, 200, "")
	c.await("GET /topics/t/partitions/0/retention", 200, "uploads are off")
}

func TestFollowerWithAnotherStoreIsAFinding(t *testing.T) {
	t.Parallel()
	stores := map[int]string{1: t.TempDir(), 2: t.TempDir()}
	cluster := inprocess.Cluster(t, 2, io.Discard, func(id int) map[string]string {
		return map[string]string{
			"console.listener": "127.0.0.1:0", "log.segment.bytes": "1048576", "remote.log.manager.task.interval.ms": "10",
			"remote.log.storage.system.enable": "true", "remote.log.storage.url": "file://" + stores[id],
			"rlmm.config.remote.log.metadata.topic.num.partitions":     "1",
			"rlmm.config.remote.log.metadata.topic.replication.factor": "2",
		}
	})
	c := console{t: t, url: cluster.Node(1).ConsoleURL()}
	c.await(`POST /topics {"name":"t","partitions":1,"replicationFactor":2}`, 200, "")
	c.await(`PATCH /topics/t/configs {"remote.storage.enable":"true"}`, 200, "")
	client := kafka(t, cluster.Addr(1), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 2 {
		must.Succeed(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 600_000)}).FirstErr())
	}
	c.await("GET /findings", 200, "keeps its local segments: cannot find the copy of offsets 0 to 0")
}
