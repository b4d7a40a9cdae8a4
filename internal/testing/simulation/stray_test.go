package simulation

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica/erase"
	"github.com/quire-log/quire/internal/replica/stray"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/wire/peer"
)

// severalSweeps is long enough for a broker to have removed what it would.
const severalSweeps = 20 * time.Second

// leftovers returns the directories on a broker's disk that are no replica.
func (c *cluster) leftovers(id int32) (paths []string) {
	entries, err := c.hosts[id].fs.ReadDir("data")
	c.must(err)
	for _, e := range entries {
		if _, kind, ok := logfile.ParseDirName(e.Name()); ok && kind != logfile.DirLive {
			paths = append(paths, "data/"+e.Name())
		}
	}
	return paths
}

// strays removes directories as quire erase strays does, and returns those that the broker then lists.
func (c *cluster) strays(id int32, remove ...string) []stray.Directory {
	var a erase.Answer
	body, err := json.Marshal(erase.Query{Op: erase.OpStrays, Remove: remove})
	c.must(err)
	c.await("the broker lists its stray directories", func() bool {
		resp, err := route{c, id}.Request(c.t.Context(), &peer.Private{APIKey: peer.EraseKey, Body: body})
		return err == nil && json.Unmarshal(resp.(*peer.Private).Body, &a) == nil
	})
	return a.Strays
}

// plantStray durably writes a directory of a topic with one segment for each batch.
func (c *cluster) plantStray(id int32, topic string, batches ...record.Batch) (dir string) {
	files := c.hosts[id].fs
	dir = "data/" + logfile.FormatDirName(logfile.TopicPartition{Topic: topic}, logfile.DirStray)
	c.must(files.MkdirAll("planted", 0o755))
	meta := fmt.Sprintf("version: 0\ntopic_id: %s", kmeta.UUID(c.topicID(topic)))
	c.must(vfs.WriteFile(files, "planted/"+logfile.PartitionMetadata, []byte(meta)))
	for _, b := range batches {
		c.must(vfs.WriteFile(files, "planted/"+logfile.Name(b.BaseOffset(), logfile.LogSuffix), b))
	}
	c.must(files.SyncDir("planted"))
	c.must(files.Rename("planted", dir))
	c.must(files.SyncDir("data"))
	c.must(files.SyncDir("."))
	return dir
}

// firstBatch returns the first committed batch of a topic.
func (c *cluster) firstBatch(topic string) (first record.Batch) {
	c.await(topic+" has a batch", func() bool {
		r, err := c.fetch(c.leader(topic), topic, 0, nil)
		if err != nil {
			return false
		}
		e, err := record.FirstEntry(r.RecordBatches)
		first = record.Batch(e)
		return err == nil
	})
	return first
}

// otherBatch returns a batch that no producer has written.
func (c *cluster) otherBatch(offset record.Offset, epoch record.Epoch, at time.Time) record.Batch {
	b := record.NewBuilder()
	b.BaseOffset, b.LeaderEpoch = offset, epoch
	b.Add(record.Record{Value: []byte("the only copy"), Timestamp: at.UnixMilli()})
	batch, err := b.Batch(nil)
	c.must(err)
	return batch
}

// plantStrays gives a broker a copy of a replica, and the only copy of other records at the same offset and leader epoch.
// The function that it returns checks I1 to I3 of package stray, in a healthy cluster.
func (s *schedule) plantStrays() (check func()) {
	id, first := s.brokers[len(s.brokers)-1], s.firstBatch("a")
	copied := s.plantStray(id, "a", first)
	only := s.plantStray(id, "a", s.otherBatch(0, first.LeaderEpoch(), time.Now()))
	return func() {
		s.await("a stray copy of a replica is removed", func() bool { return !slices.Contains(s.leftovers(id), copied) })
		if !slices.Contains(s.leftovers(id), only) {
			s.t.Fatalf("SAFETY: stray I2: broker %d has removed the only copy of a record", id)
		}
		for _, id := range s.brokers {
			before := s.leftovers(id)
			listed := s.strays(id)
			for _, dir := range s.leftovers(id) {
				reported := slices.ContainsFunc(listed, func(d stray.Directory) bool { return d.Path == dir })
				if slices.Contains(before, dir) && !reported {
					s.t.Fatalf("SAFETY: stray I1: broker %d has %s, and lists %+v", id, dir, listed)
				}
			}
		}
	}
}

func TestReplicaThatMovedWhileItsBrokerWasDownIsRemoved(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("a", "b")
		c.stop(C)
		c.must(c.reassign("t", A, B))
		c.awaitISR(A, A, B)
		c.start(C)
		c.await("the stray is removed", func() bool { return len(c.leftovers(C)) == 0 })
	})
}

func TestTopicThatWasDeletedWhileItsBrokerWasDownIsRemoved(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("a", "b")
		c.stop(C)
		req := &kmsg.DeleteTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("t")}}}
		c.must(errorOf(req.RequestWith(c.t.Context(), route{c, A})))
		c.await("the topic is deleted", func() bool { return c.image().Topic("t") == nil })
		c.start(C)
		c.await("the stray is removed", func() bool { return len(c.leftovers(C)) == 0 })
	})
}

func TestStrayThatMayBeTheOnlyCopyWaitsForAnOperator(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("a")
		first := c.firstBatch("t")
		kept := []string{
			c.plantStray(A, "t", c.otherBatch(0, first.LeaderEpoch(), time.Now())),
			c.plantStray(A, "t", first, c.otherBatch(1, first.LeaderEpoch(), time.Now())),
			c.plantStray(A, "t", first, c.otherBatch(9, first.LeaderEpoch(), time.Now())),
			c.plantStray(A, "unknown", first),
		}
		slices.Sort(kept)
		c.plantStray(A, "t", first)
		time.Sleep(severalSweeps)
		if got := c.leftovers(A); !slices.Equal(got, kept) {
			c.t.Fatalf("the broker has %v, want %v", got, kept)
		}
		c.shows(A, "/health", "in the stray directory data/t-0.", "and 3 more", "quire erase strays")
		c.shows(A, "/metrics", `quire_findings{kind="stray_directories"} 1`, `quire_stray_bytes{kind="future"} 0`)
		if left := c.strays(A, kept[1], "data/t-0"); len(left) != 3 || len(c.leftovers(A)) != 3 {
			c.t.Fatalf("after one removal, the broker lists %+v", left)
		}
		c.expect("a")
	})
}

func TestExactRetentionCoversStrays(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.create("exact", []int32{A, B, C}, "retention.exact=true", "retention.ms=60000"))
		dir := c.plantStray(A, "exact", c.otherBatch(0, 0, time.Now().Add(-time.Hour)), c.otherBatch(1, 0, time.Now()))
		time.Sleep(severalSweeps)
		entries, err := c.hosts[A].fs.ReadDir(dir)
		c.must(err)
		entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !stray.HasRecords(e.Name()) })
		if len(entries) != 1 || entries[0].Name() != logfile.Name(1, logfile.LogSuffix) {
			c.t.Fatalf("the stray has %v, want only its young segment", entries)
		}
		c.await("the stray has expired", func() bool { return len(c.leftovers(A)) == 0 })
	})
}

func TestDecommissionedBrokerKeepsNoReplica(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.addBroker()
		c.put("private")
		only := c.plantStray(C, "unknown", c.otherBatch(0, 0, time.Now()))
		c.must(c.setDefault(metadata.DecommissionKey, C))
		c.awaitDecommissioned(C)
		<-c.node(C).Done()
		if strings.Contains(strings.Join(c.files(C, "data"), ""), "private") || !slices.Equal(c.leftovers(C), []string{only}) {
			c.t.Errorf("the broker has %v, want only %s", c.leftovers(C), only)
		}
	})
}
