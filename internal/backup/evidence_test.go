package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/quiretest"
)

// sourceKinds are the brokers that give different evidence.
var sourceKinds = map[string]func(*Cluster) *Cluster{
	"this release": func(c *Cluster) *Cluster { return c }, "no revisions": withoutRevisions, "old Kafka": likeOldKafka,
}

// A disk is the directory of a site with one node.
type disk struct {
	*site
	dir string
}

func newDisk(t *testing.T, options ...quiretest.Option) disk {
	dir := t.TempDir()
	options = append(options, quiretest.OnDisk(dir), quiretest.With("log.index.size.max.bytes", "1200"))
	return disk{newSite(t, 1, options...), filepath.Join(dir, "1")}
}

// snapshot copies the disk of the stopped node, and returns the function that rolls back to it.
func (d disk) snapshot() (rollBack func()) {
	saved := d.t.TempDir()
	d.Stop(1)
	ok(d.t, os.CopyFS(saved, os.DirFS(d.dir)))
	d.Restart(1)
	return func() {
		d.Stop(1)
		guardtest.Expect(d.t, guardtest.LostWrites...)
		ok(d.t, os.RemoveAll(d.dir))
		ok(d.t, os.CopyFS(d.dir, os.DirFS(saved)))
		d.Restart(1)
	}
}

func (s *site) configure(topic, key, value string) {
	resp, err := s.admin.AlterTopicConfigs(s.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	ok(s.t, err)
	ok(s.t, resp[0].Err)
	time.Sleep(100 * time.Millisecond)
}

// replay writes batches whose bytes depend only on their values, as a mirror does.
func (s *site) replay(at time.Time, values ...string) {
	c := s.newClient(kgo.DisableIdempotentWrite())
	defer c.Close()
	for _, v := range values {
		ok(s.t, c.ProduceSync(s.t.Context(), &kgo.Record{Topic: "t", Value: []byte(v), Timestamp: at}).FirstErr())
	}
}

// After the rollback the log has the same leader epochs and sizes, and even the same last batch.
func TestRolledBackDiskIsCopiedAgain(t *testing.T) {
	for name, kind := range sourceKinds {
		for _, during := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/during a backup=", during), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					s, store, at := newDisk(t), Store{newMemory()}, time.Now()
					s.createTopic("t", 1)
					s.replay(at, "first")
					rollBack := s.snapshot()
					s.replay(at, "lost", "last")
					_, err := Create(t.Context(), kind(s.cluster()), store, small)
					ok(t, err)
					change, c := func() { rollBack(); s.replay(at, "kept", "last", "next") }, s.cluster()
					if during {
						s.replay(at, "more")
						c = s.hooked(before("Fetch", 1, change))
					} else {
						change()
					}
					_, err = Create(t.Context(), kind(c), store, small)
					ok(t, err)
					same(t, "the copy", s.copyOf(store, "", "t"), s.read("t"))
				})
			})
		}
	}
}

func TestTombstonePurgedEarlyIsNotMissed(t *testing.T) {
	for name, kind := range sourceKinds {
		for _, during := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/during a backup=", during), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					s, store := compactingSite(t), Store{newMemory()}
					s.configure("t", "delete.retention.ms", "86400000")
					produce(t, s.client, "t", 0, "k=deleted")
					for i := range 12 {
						produce(t, s.client, "t", 0, fmt.Sprintf("other%d=%0200d", i, 0))
					}
					purge := func() {
						produce(t, s.client, "t", 0, "k")
						s.configure("t", "delete.retention.ms", "1")
						s.compactUntilGone("k=")
						s.configure("t", "delete.retention.ms", "86400000")
					}
					c := s.cluster()
					if during {
						produce(t, s.client, "t", 0, "k=replaced", "last=1")
						c = s.hooked(before("Fetch", 2, purge))
					} else {
						_, err := Create(t.Context(), kind(c), store, small)
						ok(t, err)
						purge()
					}
					b, err := Create(t.Context(), kind(c), store, small)
					ok(t, err)
					same(t, "whether the key is back", slices.Contains(values(s.copyOf(store, "", "t")...), "k=deleted"), false)
					same(t, "the warnings", strings.Contains(fmt.Sprint(b.Warnings), "compacted"), false)
				})
			})
		}
	}
}

func TestEndlessCompactionEndsWithAWarning(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := compactingSite(t), Store{newMemory()}
		produce(t, s.client, "t", 0, "k=gap", "k=0")
		s.compactUntilGone("k=gap")
		version, fetched := 0, true
		b, err := Create(t.Context(), s.hooked(func(what string, call func() error) error {
			if what == "revisions" && fetched && version < 10 { // between any two rounds
				version++
				produce(t, s.client, "t", 0, fmt.Sprint("k=", version))
				s.compactUntilGone(fmt.Sprint("k=", version-1))
				time.Sleep(10 * time.Second)
			}
			fetched = what == "Fetch" || (fetched && what != "revisions")
			return call()
		}), store, small)
		ok(t, err)
		same(t, "the warning", strings.Contains(fmt.Sprint(b.Warnings), "compacted during each of 3 attempts"), true)
		kept := slices.ContainsFunc(values(s.copyOf(store, "", "t")...), func(v string) bool { return strings.HasPrefix(v, "k=") })
		same(t, "whether the key has a value", kept, true)
	})
}

func TestUnchangedLogIsNotReadAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 1)
		s.fill("t", 0, 30)
		first := s.backUp(store)
		s.trim("t", 0, 1) // inside the first extent
		s.fill("t", 0, 1)
		same(t, "the bytes compared after appends and retention", s.backUp(store).Compared, int64(0))
		s.Restart(1)
		b := s.backUp(store)
		same(t, "the bytes compared after a restart", b.Compared, first.Bytes())
		same(t, "whether any pack is new", slices.ContainsFunc(b.Packs, func(p Pack) bool { return packOwner(p.Name) == b.ID }), false)
		same(t, "the bytes compared after that", s.backUp(store).Compared, int64(0))
		for range 2 { // the first finds no topic id
			var err error
			b, err = Create(t.Context(), likeOldKafka(s.cluster()), store, small)
			ok(t, err)
		}
		extents := b.Topics[0].Partitions[0].Extents
		same(t, "the bytes compared with Kafka", b.Compared, int64(extents[len(extents)-1].Size))
	})
}

func TestTransactionStaysWholeWhenTopicsChangeBeforeThePause(t *testing.T) {
	changes := map[string]func(*site) (topic string, partition int32){
		"a new partition": func(s *site) (string, int32) {
			_, err := s.admin.CreatePartitions(s.t.Context(), 1, "t")
			ok(s.t, err)
			return "t", 1
		},
		"a new topic":       func(s *site) (string, int32) { s.createTopic("new", 1); return "new", 0 },
		"a recreated topic": func(s *site) (string, int32) { s.deleteTopic("other"); s.createTopic("other", 2); return "other", 1 },
		"a deleted topic":   func(s *site) (string, int32) { s.deleteTopic("other"); return "t", 0 },
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s, store := newSite(t, 1), Store{newMemory()}
				s.createTopic("t", 1)
				s.createTopic("other", 1)
				commit := func(topic string, partition int32) {
					c := s.newClient(kgo.TransactionalID("a"))
					ok(t, c.BeginTransaction())
					produce(t, c, "t", 0, "k=v")
					produce(t, c, topic, partition, "k=v")
					ok(t, c.EndTransaction(t.Context(), kgo.TryCommit))
				}
				commit("t", 0)
				b, err := Create(t.Context(), s.hooked(before("DescribeConfigs", 1, func() { commit(change(s)) })), store, small)
				ok(t, err)
				var got []string
				for _, topic := range b.Topics {
					got = append(got, values(s.copyOf(store, "", topic.Name)...)...)
				}
				same(t, "the records of two transactions", len(got), 4)
			})
		})
	}
}

// No local segment changes, since the erased record is only in remote storage.
func TestErasedRemoteRecordLeavesTheNextBackup(t *testing.T) {
	remote := t.TempDir()
	bubble(t, func(t *testing.T) {
		s := newDisk(t, quiretest.With("remote.log.storage.system.enable", "true"),
			quiretest.With("remote.log.storage.url", "file://"+remote),
			quiretest.With("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
			quiretest.With("log.retention.check.interval.ms", "10000"))
		store := Store{newMemory()}
		s.createTopic("t", 1, "remote.storage.enable=true", "segment.ms=1000", "local.retention.bytes=1")
		produce(t, s.client, "t", 0, "secret=1")
		for range 10 {
			time.Sleep(30 * time.Second)
			s.fill("t", 0, 1)
		}
		_, err := os.Stat(s.dir + "/t-0/00000000000000000000.log")
		same(t, "whether the first segment is only remote", os.IsNotExist(err), true)
		s.backUp(store)
		s.eraseKey("request", "secret")
		s.backUp(store)
		got := newSite(t, 1).restored(store, "t", map[string]string{"remote.storage.enable": "false"})
		same(t, "the copy in another cluster", got, s.read("t"))
		same(t, "whether it has the key", slices.Contains(values(got...), "secret=1"), false)
	})
}

func (s *site) restored(store Store, topic string, configs map[string]string) []contents {
	s.restore(store, RestoreOptions{Configs: configs})
	return s.read(topic)
}
