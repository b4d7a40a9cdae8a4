package backup

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

func (s *site) compare(store Store, id string) []Comparison {
	s.t.Helper()
	m, err := store.Load(s.t.Context(), id)
	ok(s.t, err)
	all, err := store.Compare(s.t.Context(), s.cluster(), m, Transfer{})
	ok(s.t, err)
	return all
}

func (s *site) outcomes(store Store) (all []Outcome) {
	s.t.Helper()
	for _, c := range s.compare(store, "") {
		all = append(all, c.Outcome)
	}
	return all
}

func TestCompareWithLaterStatesOfTheCluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store, at := newDisk(t), Store{newMemory()}, time.Now()
		s.createTopic("t", 1)
		s.replay(at, "first")
		rollBack := s.snapshot()
		s.replay(at, "lost", "last")
		s.backUp(store)
		s.replay(at, "later")
		same(t, "after an append", s.compare(store, ""), []Comparison{{Topic: "t", Outcome: Equal, Records: 3}})
		target := newSite(t, 1)
		target.restore(store, RestoreOptions{})
		same(t, "with its restore", target.outcomes(store), []Outcome{Equal})
		s.trim("t", 0, 1)
		same(t, "after retention", s.compare(store, ""), []Comparison{{"t", 0, Removed, "the log has deleted offsets 0 to 0", 2, 0}})
		rollBack()
		same(t, "with a shorter log", s.outcomes(store), []Outcome{Different})
		s.replay(at, "kept", "last")
		same(t, "with other records", s.compare(store, "")[0].Detail, "the log has another record at offset 1")
		s.deleteTopic("t")
		s.createTopic("t", 1)
		s.replay(at, "first", "lost", "last")
		same(t, "with a recreated topic", s.outcomes(store), []Outcome{Removed})
	})
}

func TestCompareFindsAKeyThatWouldReturn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := compactingSite(t), Store{newMemory()}
		produce(t, s.client, "t", 0, "k=deleted", "other=1")
		c := s.newClient(kgo.TransactionalID("a"))
		ok(t, c.BeginTransaction())
		produce(t, c, "t", 0, "x=aborted")
		s.abort(c)
		first := s.backUp(store)
		produce(t, s.client, "t", 0, "k")
		s.compactUntilGone("k=deleted")
		same(t, "while the log has the tombstone", s.outcomes(store), []Outcome{Removed})
		s.compactUntilGone("k=")
		time.Sleep(time.Minute) // simulated; the cleaner finishes with the last record
		same(t, "when a gap may have held it", s.outcomes(store), []Outcome{Removed})

		// As release 0.3.0 did, join the first backup with what the log has after it.
		full, err := Create(t.Context(), s.cluster(), store, CreateOptions{Full: true, packBytes: 1})
		ok(t, err)
		same(t, "a backup of the compacted log", s.outcomes(store), []Outcome{Equal})
		old, joined := first.Topics[0].Partitions[0], full.Topics[0].Partitions[0]
		joined.Extents = slices.DeleteFunc(joined.Extents, func(e Extent) bool { return e.End <= old.End })
		for i := range joined.Extents {
			joined.Extents[i].Pack += int32(len(first.Packs))
		}
		joined.Extents, full.Packs = slices.Concat(old.Extents, joined.Extents), slices.Concat(first.Packs, full.Packs)
		all, err := store.Compare(t.Context(), s.cluster(), full.Manifest, Transfer{})
		ok(t, err)
		same(t, "the joined backup", all[0].Detail,
			"a restore would bring back values that the log has deleted, aborted or erased, such as that at offset 0")
	})
}

func TestCompareDoesNotDoubtWhatCompactionReplaced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := compactingSite(t), Store{newMemory()}
		produce(t, s.client, "t", 0, "a=1", "a=2", "a=3", "b=1", "c=1")
		s.backUp(store)
		s.compactUntilGone("a=2")
		same(t, "replaced within the backup", s.outcomes(store), []Outcome{Equal})
		produce(t, s.client, "t", 0, "b=2")
		c := s.newClient(kgo.TransactionalID("a"))
		ok(t, c.BeginTransaction())
		produce(t, c, "t", 0, "c=2")
		ok(t, c.EndTransaction(t.Context(), kgo.TryCommit))
		s.compactUntilGone("c=1")
		same(t, "replaced after the backup", s.compare(store, ""), []Comparison{{Topic: "t", Outcome: Equal, Records: 1, Replaced: 4}})
	})
}

func TestOnlyACommittedLaterRecordReplacesOne(t *testing.T) {
	plain, transactional := &transfer.RecordReader{Producer: -1}, &transfer.RecordReader{Producer: 7}
	marker := &transfer.RecordReader{Producer: 7, Control: true}
	r, p := &record.Record{Key: []byte("k")}, newReplacements()
	p.addLogRecord(plain, r)
	p.addBackupOnly(plain, r)
	p.addLogRecord(plain, &record.Record{Key: []byte("other")})
	p.addLogRecord(transactional, r)
	same(t, "while the transaction is open", p.count, int64(0))
	p.addLogRecord(marker, &record.Record{Key: []byte{0, 0, 0, 0}})
	same(t, "after its abort", p.count, int64(0))
	p.addLogRecord(plain, r)
	same(t, "after a later record", p.count, int64(1))
	same(t, "whether the log must be read on", p.undecided(), false)
}

func TestCompareDoesNotCallAnOfflinePartitionEqual(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 3), Store{newMemory()}
		topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: -1, ReplicationFactor: -1}
		for n := range int32(3) {
			one := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: n, Replicas: []int32{n + 1}}
			topic.ReplicaAssignment = append(topic.ReplicaAssignment, one)
		}
		req := &kmsg.CreateTopicsRequest{TimeoutMillis: 10000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
		_, err := req.RequestWith(t.Context(), s.client)
		ok(t, err)
		time.Sleep(time.Second)
		s.backUp(store)
		s.Stop(2)
		same(t, "the outcomes", s.outcomes(store), []Outcome{Equal, Unknown, Equal})
	})
}

func TestCompareNamesWhatTheBackupLacks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 2)
		commit := func(id string, partitions ...int32) {
			c := s.newClient(kgo.TransactionalID(id))
			ok(t, c.BeginTransaction())
			for _, partition := range partitions {
				produce(t, c, "t", partition, "k=v")
			}
			ok(t, c.EndTransaction(t.Context(), kgo.TryCommit))
			time.Sleep(time.Second)
		}
		commit("a", 0, 1)
		b := s.backUp(store)
		_, err := s.admin.CreatePartitions(t.Context(), 1, "t")
		ok(t, err)
		s.createTopic("later", 2)
		commit("b", 0, 2)
		same(t, "with a later partition and topic", s.outcomes(store), []Outcome{Equal, Equal, Absent, Absent})

		// Release 0.3.0 left out a partition that was added just before the point.
		b.Topics[0].Partitions = b.Topics[0].Partitions[:1]
		all, err := store.Compare(t.Context(), s.cluster(), b.Manifest, Transfer{})
		ok(t, err)
		same(t, "the outcomes", len(all), 4)
		same(t, "the partition with half of a transaction", all[1].Outcome, Different)
	})
}
