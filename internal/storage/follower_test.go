package storage

import (
	"errors"
	"io"
	"sync/atomic"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

// leaderBatches returns n batches of two records from offset from on.
func leaderBatches(from Offset, n int, epoch Epoch) (set []byte) {
	for i := range Offset(n) {
		b := batch(2, 1000)
		b.SetBaseOffset(from + 2*i)
		b.SetLeaderEpoch(epoch)
		set = append(set, b...)
	}
	return set
}

func TestFollowerTrimsAndSplits(t *testing.T) {
	cfg := testConfig()
	cfg.FlushMessages = 1
	l := openTest(t, newMem(t), cfg)
	defer l.Abandon()
	set := leaderBatches(0, 100, 1)
	for _, n := range []int{0, 5, 20, 70} {
		if a, err := l.AppendAsFollower(set[:n]); err != nil || a.LastOffset != -1 {
			t.Fatalf("%d bytes: %+v, %v", n, a, err)
		}
	}
	if a, err := l.AppendAsFollower(set[:len(set)-1]); err != nil || a.LastOffset != 197 || l.RecoveryPoint() != 198 {
		t.Fatalf("%+v, %v, flushed to %d", a, err, l.RecoveryPoint())
	}
	for _, s := range l.Segments() {
		if s.Bytes > int64(cfg.SegmentBytes) {
			t.Errorf("segment %+v exceeds segment.bytes", s)
		}
	}
	large := batch(500, 1000) // the leader took it under an earlier segment.bytes
	large.SetBaseOffset(198)
	must.Succeed(t, errOf(l.AppendAsFollower(large)))
	if got, err := Consume(l, false); err != nil || len(got) != 100 {
		t.Errorf("%d batches, %v", len(got), err)
	}
}

func TestFollowerOnFullDisk(t *testing.T) {
	for topic, accepted := range map[string]bool{
		"orders": false, "__orders": false, "__cluster_metadata": true,
		"__consumer_offsets": true, "__transaction_state": true, "__share_group_state": true, "__quire_mirror": true,
	} {
		mem := newMem(t)
		o := testOptions(mem, testConfig())
		o.Partition.Topic, o.Metadata, o.DiskFull = topic, topic == "__cluster_metadata", new(atomic.Bool)
		l, err := OpenLog(o)
		must.Succeed(t, err)
		mem.SetCapacity(0)
		if _, err := l.AppendAsFollower(leaderBatches(0, 1, 7)); !IsTemporary(err) || l.Epochs().Latest() != -1 {
			t.Errorf("refused append: %v, latest epoch %d", err, l.Epochs().Latest())
		}
		mem.SetCapacity(-1)
		o.DiskFull.Store(true)
		if _, err := l.AppendAsFollower(leaderBatches(0, 1, 7)); (err == nil) != accepted {
			t.Errorf("%s, below the watermark: %v", topic, err)
		}
		backlog := leaderBatches(l.EndOffset(), 1<<20/len(leaderBatches(0, 1, 7)), 7)
		if _, err := l.AppendAsFollower(backlog); (err == nil) != o.Metadata {
			t.Errorf("a backlog of %s, below the watermark: %v", topic, err)
		}
		l.Abandon()
	}
}

func TestTruncationAbortsRegions(t *testing.T) {
	l := openTest(t, newMem(t), testConfig())
	defer l.Abandon()
	must.Succeed(t, errOf(l.AppendAsFollower(leaderBatches(0, 5, 1))))
	read := func(limit Offset) vfs.Region {
		d, err := l.Read(0, ReadOptions{MaxBytes: 1 << 20, Limit: limit})
		must.Succeed(t, err)
		t.Cleanup(d.Release)
		return d.Regions[0]
	}
	regions := []vfs.Region{read(10), read(6), read(2)}
	must.Succeed(t, l.Truncate(6), l.Truncate(3), errOf(l.AppendAsFollower(leaderBatches(2, 5, 2))))
	for i, r := range append(regions, read(12)) {
		if _, err := r.WriteTo(io.Discard); i < 2 && !errors.Is(err, vfs.ErrTruncated) || i >= 2 && err != nil {
			t.Errorf("region %d: %v", i, err)
		}
	}
}

// A power cut during a truncation leaves a prefix of the log, and one after it leaves the truncated log.
func TestTruncationCrash(t *testing.T) {
	for n := 1; ; n++ {
		mem := newMem(t)
		l := openTest(t, mem, testConfig())
		must.Succeed(t, errOf(l.AppendAsFollower(leaderBatches(0, 80, 1))), l.Flush())
		mem.CrashAfter(n)
		done := l.Truncate(11) == nil
		l.Abandon()
		for seed := range uint64(6) {
			l := openTest(t, mem.AfterCrash(seed), testConfig())
			got, err := Consume(l, false)
			if end := l.EndOffset(); err != nil || Offset(2*len(got)) != end || end < 10 || done && end != 10 {
				t.Fatalf("step %d, seed %d: batches %v, end %d, %v", n, seed, got, end, err)
			}
			l.Abandon()
		}
		if done {
			return
		}
	}
}
