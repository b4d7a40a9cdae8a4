package stray

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// batches makes a log from a text, with one batch of one record for each letter. A space is an offset without a batch, and "!" a
// corrupt copy of the batch "b". A digit is a batch of the next leader epoch.
func batches(text string) (log []record.Batch) {
	for offset, letter := range text {
		if letter == ' ' {
			continue
		}
		b := record.NewBuilder()
		b.BaseOffset, b.LeaderEpoch = record.Offset(offset), ownEpoch
		if letter >= '0' && letter <= '9' {
			b.LeaderEpoch++
		}
		b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(strings.ReplaceAll(string(letter), "!", "b"))})
		encoded := must.Get(b.Batch(nil))
		if letter == '!' {
			encoded[len(encoded)-2] ^= 1
		}
		log = append(log, encoded)
	}
	return log
}

// A leader answers Fetch and ListOffsets from its batches.
type leader struct {
	log                  []record.Batch
	start, highWatermark int64
	down                 bool
}

func (l *leader) Request(_ context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	if l.down {
		return nil, errors.New("connection refused")
	}
	fetch, ok := req.(*kmsg.FetchRequest)
	if !ok {
		found := []kmsg.ListOffsetsResponseTopicPartition{{Offset: l.start}}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Partitions: found}}}, nil
	}
	from := fetch.Topics[0].Partitions[0].FetchOffset
	answer := kmsg.FetchResponseTopicPartition{HighWatermark: l.highWatermark}
	if from < l.start {
		answer.ErrorCode = kerr.OffsetOutOfRange.Code
	}
	for _, b := range l.log {
		if answer.ErrorCode == 0 && int64(b.LastOffset()) >= from {
			answer.RecordBatches = append(answer.RecordBatches, b...)
		}
	}
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{answer}}}}, nil
}

// A strayCase is a stray directory of partition t-0, and what the cluster knows. Its zero value is a partition on brokers 2 and 3,
// which this broker has not seen taken from it.
type strayCase struct {
	name        string
	own, leader string // see batches
	uncommitted int64  // of the leader's last offsets
	start       int64  // the leader's log start offset
	leaderDown  bool
	isr         []int32
	removed     bool // this broker has replayed the removal of its replica, which was in sync and left one other
	otherTopic  bool
	idDamaged   bool
	compacted   bool
	age         time.Duration // retention.ms is an hour

	kept string // a part of the reason, or "" if the directory may be removed
}

// keeps I2 and I5
func TestWhichDirectoriesAreKept(t *testing.T) {
	for _, c := range []strayCase{
		{name: "it has no records", leaderDown: true},
		{name: "the leader has all its batches", own: "abc", leader: "abcd"},
		{name: "its topic is unknown", own: "abc", leader: "abc", otherTopic: true, kept: "does not know its partition"},
		{name: "only its batches show its topic", own: "abc", leader: "abc", idDamaged: true},
		{name: "a replica is out of sync", own: "abc", leader: "abc", isr: ids(2), kept: "not all replicas"},
		{name: "the leader is down", own: "abc", leaderDown: true, kept: "was not compared"},
		{name: "the leader is shorter", own: "abc", leader: "ab", kept: "not among the committed"},
		{name: "the leader has not committed its last batch", own: "abc", leader: "abc", uncommitted: 1, kept: "not among the committed"},
		{name: "the leader has reused its last offset", own: "abc", leader: "abx", kept: "not among the committed"},
		{name: "the leader lacks an earlier batch", own: "abc", leader: "a c", kept: "lacks its batch at offset 1"},
		{name: "the leader has compacted an earlier batch", own: "abc", leader: "a c", compacted: true},
		{name: "an earlier batch is corrupt on the leader", own: "abc", leader: "a!c", kept: "offset 1 is corrupt on the leader"},
		{name: "the leader has deleted an earlier batch", own: "abc", leader: " bc", start: 1},
		{name: "the leader has deleted all its offsets", own: "abc", leader: "   d", start: 3, kept: "may have had other records"},
		{name: "those offsets have expired too", own: "abc", leader: "   d", start: 3, age: 2 * time.Hour},
		{name: "those offsets have expired, but of which topic", own: "abc", leader: "   d", start: 3, age: 2 * time.Hour, idDamaged: true,
			kept: "may have had other records"},
		{name: "removed, with a batch that was never committed", own: "abc", leader: "ab1", removed: true},
		{
			name: "removed, but the leader differs in the same epoch", own: "abc", leader: "abx", removed: true,
			kept: "another batch at offset 2",
		},
		{name: "not removed, with a batch that was never committed", own: "abc", leader: "ab1", kept: "not among the committed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				err := c.whyKept(t)
				if (err == nil) != (c.kept == "") || (err != nil && !strings.Contains(err.Error(), c.kept)) {
					t.Errorf("it is kept because: %v; want %q", err, c.kept)
				}
			})
		})
	}
}

func (c strayCase) whyKept(t *testing.T) error {
	fsys := storagetest.NewMem(t)
	storagetest.Put(t, fsys, "/data/00000000000000000000.log", string(slices.Concat(batches(c.own)...)))
	l := logdir.Leftover{Partition: storage.TopicPartition{Topic: "t"}, TopicID: topicID, Dir: logfile.NewDir(fsys, "/data")}
	switch {
	case c.idDamaged:
		l.TopicID, l.IDDamaged = kmeta.UUID{}, true
	case c.otherTopic:
		l.TopicID = kmeta.UUID{2}
	}
	img, deletions := replay(t, partition(ids(2, 3), ids(2, 3)))
	switch {
	case c.removed:
		img, deletions = replay(t, partition(ids(1, 2), ids(1, 2)), reassigned(ids(2), ids(2)))
	case c.isr != nil:
		img, deletions = replay(t, partition(ids(2, 3), c.isr))
	}
	s := New(Options{
		NodeID: self, Deletions: deletions,
		Brokers: &leader{log: batches(c.leader), start: c.start, highWatermark: int64(len(c.leader)) - c.uncommitted, down: c.leaderDown},
		ConfigFor: func(*metadata.Image, string) storage.Config {
			return storage.Config{Compact: c.compacted, Delete: true, RetentionMs: time.Hour.Milliseconds()}
		},
	})
	time.Sleep(c.age)
	return s.whyKept(t.Context(), img, l, &content{dir: l.Dir, segments: must.Get(readSegments(t.Context(), l.Dir))})
}
