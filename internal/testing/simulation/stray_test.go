package simulation

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica/stray"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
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
		resp, err := route{c, id}.Request(c.t.Context(), &private.Message{APIKey: private.EraseKey, Body: body})
		return err == nil && json.Unmarshal(resp.(*private.Message).Body, &a) == nil
	})
	return a.Strays
}

// plantStray durably writes a directory of a topic with one segment for each batch.
func (c *cluster) plantStray(id int32, topic string, batches ...record.Batch) (dir string) {
	guardtest.Expect(c.t, guard.StrayRemoval)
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

// plantStrays gives a broker a copy of a replica, the only copy of other records at the same offset and leader epoch,
// and a copy with later records of its own.
// The function that it returns checks I1 to I3 of package stray, in a healthy cluster.
func (s *schedule) plantStrays() (check func()) {
	id, first := s.brokers[len(s.brokers)-1], s.firstBatch("a")
	copied := s.plantStray(id, "a", first)
	only := s.plantStray(id, "a", s.otherBatch(0, first.LeaderEpoch(), time.Now()))
	const beyondEveryLog = 1 << 30
	longer := s.plantStray(id, "a", first, s.otherBatch(beyondEveryLog, first.LeaderEpoch(), time.Now()))
	return func() {
		s.await("a stray copy of a replica is removed", func() bool {
			// A broker keeps stray copies while a loss is not acknowledged, and can report one at any time.
			return s.settleLosses() == nil && !slices.Contains(s.leftovers(id), copied)
		})
		if left := s.leftovers(id); !slices.Contains(left, only) || !slices.Contains(left, longer) {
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
	guardtest.Require(t, guard.Stray, guard.StrayRemoval)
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
	guardtest.Expect(t, guard.Stray, guard.StrayRemoval)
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

// Only the end offset of the remaining replica says that it has the records.
func TestRemovedReplicaOutlivesACorruptCopy(t *testing.T) {
	for name, wasDown := range map[string]bool{"while it runs": false, "while it is down": true} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", "1"))
				c.must(c.reassign("t", A, B))
				c.awaitISR(A, A, B)
				c.put("a")
				c.put("b")
				c.await("the spare replica is deleted", func() bool { return !slices.ContainsFunc(c.strays(C), isKept) })
				if wasDown {
					c.stop(B)
				}
				f := must.Get(c.hosts[A].fs.OpenFile("data/t-0/"+logfile.Name(0, logfile.LogSuffix), os.O_RDWR, 0))
				must.Get(f.WriteAt([]byte{0xff}, record.HeaderSize+2))
				c.must(f.Close())
				c.must(c.reassign("t", A))
				c.awaitISR(A, A)
				if wasDown {
					c.start(B)
				}
				time.Sleep(severalSweeps)
				if left := c.strays(B); len(left) != 1 || !isKept(left[0]) {
					c.t.Fatalf("broker %d had the only intact copy, and now lists %+v", B, left)
				}
			})
		})
	}
}

func isKept(d stray.Directory) bool { return d.Kept }

func TestRemovedLeaderIsDeletedAfterAComparison(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", "1"))
		c.put("a", "b")
		c.must(c.reassign("t", B))
		c.awaitISR(B, B)
		c.await("the removed replicas are gone", func() bool { return len(c.leftovers(A))+len(c.leftovers(C)) == 0 })
		c.expect("a", "b")
	})
}

func TestExactRetentionCoversStrays(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.create("exact", []int32{A, B, C}, "retention.exact=true", "retention.ms=60000"))
		// A timestamp in the future counts from the last write.
		dir := c.plantStray(A, "exact", c.otherBatch(0, 0, time.Now().Add(-time.Hour)), c.otherBatch(1, 0, time.Now().Add(time.Hour)))
		time.Sleep(severalSweeps)
		entries, err := c.hosts[A].fs.ReadDir(dir)
		c.must(err)
		entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !logfile.HasRecords(e.Name()) })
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

// After a rollback of the metadata, the leader's log start offset may pass offsets that it gave to other records.
func TestLogStartOffsetAloneRemovesNoStray(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("a", "b")
		epoch := c.firstBatch("t").LeaderEpoch()
		c.deleteRecords("t", 2)
		only := c.plantStray(A, "t", c.otherBatch(0, epoch, time.Now()))
		c.plantStray(A, "t", c.otherBatch(0, epoch, time.Now().Add(-30*24*time.Hour))) // retention.ms has passed
		time.Sleep(severalSweeps)
		if got := c.leftovers(A); !slices.Equal(got, []string{only}) {
			c.t.Fatalf("SAFETY: stray I2: the broker has %v, want %s", got, only)
		}
	})
}

func TestRecordsThatWereDeletedAfterAMoveLeaveNoStray(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("a", "b")
		c.stop(C)
		c.must(c.reassign("t", A, B))
		c.awaitISR(A, A, B)
		c.deleteRecords("t", 2)
		later := c.plantStray(C, "t", c.otherBatch(0, c.partition("t").LeaderEpoch+1, time.Now())) // of a history that was lost
		c.start(C)
		time.Sleep(severalSweeps)
		if got := c.leftovers(C); !slices.Equal(got, []string{later}) {
			c.t.Fatalf("the broker has %v, want %s", got, later)
		}
	})
}

func (c *cluster) deleteRecords(topic string, before int64) {
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: before}}},
	}}
	var refusal error
	c.await("the leader takes the request", func() bool { // a preferred election can move it
		resp, err := req.RequestWith(c.t.Context(), route{c, c.leader(topic)})
		c.must(err)
		refusal = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		return !errors.Is(refusal, kerr.NotLeaderForPartition)
	})
	c.must(refusal)
}

// keeps erase I3
func TestEraseScanReportsWhatItCannotSearch(t *testing.T) {
	guardtest.Expect(t, guardtest.FailingDisk...)
	for want, prepare := range map[string]func(c *cluster){
		"is no replica, and cannot be opened": func(c *cluster) {
			c.must(c.hosts[C].fs.MkdirAll("data/t-7", 0o755))
			c.must(vfs.WriteFile(c.hosts[C].fs, "data/t-7/"+logfile.PartitionMetadata, []byte("garbage")))
		},
		"is missing from log.dirs": func(c *cluster) {
			c.hosts[C].properties["log.dirs"] = "data"
		},
		"is offline": func(c *cluster) {
			c.failEvery(C, syscall.EIO, func(_, name string) bool { return strings.Contains(name, "second") })
		},
	} {
		t.Run(want, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.put("a")
				c.stop(C)
				prepare(c)
				c.start(C)
				var a erase.Answer
				body, err := json.Marshal(erase.Query{Op: erase.OpVerify, TopicID: c.topicID("t")})
				c.must(err)
				c.await("the scan ends", func() bool {
					resp, err := route{c, C}.Request(c.t.Context(), &private.Message{APIKey: private.EraseKey, Body: body})
					return err == nil && json.Unmarshal(resp.(*private.Message).Body, &a) == nil && a.Done
				})
				reported := func(found erase.Copy) bool {
					return found.Place == erase.PlaceLogDirs && strings.Contains(found.Error, want)
				}
				if !slices.ContainsFunc(a.Copies, reported) {
					c.t.Fatalf("SAFETY: the scan found %+v", a.Copies)
				}
			}, "log.dirs=data,second")
		})
	}
}

// The controller's disk is rolled back, and a running broker gets a snapshot that lacks its newest replicas.
func TestSnapshotOfOlderMetadataDeletesNoReplica(t *testing.T) {
	guardtest.Expect(t, guardtest.LostWrites...)
	scenario(t, func(c *cluster) {
		c.must(c.create("moved", []int32{A}))
		c.stop(1)
		older := c.copyDisk(1)
		c.heal()
		c.must(c.reassign("moved", C))
		c.must(c.create("later", []int32{C}))
		for _, topic := range []string{"moved", "later"} {
			c.await(topic+" takes a write", func() bool { return errorOf(c.produce(C, topic, plain, "the only copy")) == nil })
		}
		c.stop(A, B, 1)
		reconnect := c.net.isolate(C)
		c.hosts[1].fs = older
		c.dropMetadata(A)
		c.dropMetadata(B)
		c.start(1, A, B)
		for i := range 60 {
			c.await("the metadata changes", func() bool {
				return c.configureVia(route{c, A}, kmsg.ConfigResourceTypeBroker, "", "log.retention.ms", fmt.Sprint(1_000_000_000+i)) == nil
			})
		}
		c.stop(1)
		c.start(1)
		time.Sleep(2 * time.Minute)
		reconnect()
		c.await("the broker has the snapshot", func() bool { return c.node(C).Image().Topic("later") == nil })
		time.Sleep(2 * time.Minute)
		if got := c.leftovers(C); len(got) != 2 {
			c.t.Fatalf("SAFETY: stray I2: the broker has %v, want the two logs that the metadata lost", got)
		}
	}, "metadata.max.retention.bytes=1", "metadata.log.max.record.bytes.between.snapshots=500")
}
