package findings

import (
	"cmp"
	"errors"
	"math"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

func wantKind(t *testing.T, name any, got []Finding, want Kind) {
	t.Helper()
	if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || got[0].Kind != want || got[0].Fix == "") {
		t.Errorf("%+v: got %+v, want %q", name, got, want)
	}
}

func TestPartitionRules(t *testing.T) {
	now := time.Now().UnixMilli()
	grown := Partition{Growth: history.Growth{At: now, From: 4, To: 8}}
	for name, tc := range map[string]struct {
		minutesOld                                         []int64
		bytes                                              int
		compact, keyless, transactional, exact, laterExact bool
		rolled                                             bool
		state                                              Partition
		stored                                             time.Duration // how long the records have been in the log; 0 if that is unknown
		want                                               Kind
	}{
		"empty":                  {},
		"within twice retention": {minutesOld: []int64{110, 0}},
		"held by a newer record": {minutesOld: []int64{130, 0}, want: RetentionOverdue},
		"waiting for the check":  {minutesOld: []int64{130}},
		"future":                 {minutesOld: []int64{-30}, want: FutureTimestamps},
		"future, never deleted":  {minutesOld: []int64{-30}, compact: true},
		"exact":                  {minutesOld: []int64{130, 0, -30}, exact: true},
		"exact, older segment":   {minutesOld: []int64{130, 0}, laterExact: true, want: RetentionOverdue},
		"exact, older replica":   {exact: true, state: Partition{OlderReplicas: []int32{2}}, want: RetentionIgnored},
		"older replica":          {state: Partition{OlderReplicas: []int32{2}}},
		"too large":              {minutesOld: []int64{0}, bytes: 2 << 20, want: RecordsTooLarge},
		"old active segment":     {minutesOld: []int64{2000, 0}, bytes: 600 << 10, compact: true, want: CompactionStalled},
		"young active segment":   {minutesOld: []int64{200, 0}, bytes: 600 << 10, compact: true},
		"cleaner fails":          {compact: true, state: Partition{CleanerErr: errors.New("crc")}, want: CompactionStalled},
		"cleaner is stuck": {
			minutesOld: []int64{0, 0}, bytes: 600 << 10, compact: true, rolled: true, stored: 2 * time.Hour, want: CompactionStalled,
		},
		"cleaner has cleaned": {
			minutesOld: []int64{0, 0}, bytes: 600 << 10, compact: true, rolled: true, stored: 2 * time.Hour, state: Partition{CleanedTo: 2},
		},
		"cleaner is due":          {minutesOld: []int64{0, 0}, bytes: 600 << 10, compact: true, rolled: true, stored: time.Minute},
		"grown with keys":         {minutesOld: []int64{1}, state: grown, want: KeysMoved},
		"grown without keys":      {minutesOld: []int64{1}, state: grown, keyless: true},
		"transaction in progress": {minutesOld: []int64{10}, transactional: true},
		"transaction hangs":       {minutesOld: []int64{20}, stored: 20 * time.Minute, transactional: true, want: HangingTransaction},
		"it hangs, dated now":     {minutesOld: []int64{0}, stored: 20 * time.Minute, transactional: true, want: HangingTransaction},
		"it copies old records":   {minutesOld: []int64{20}, stored: time.Second, transactional: true},
		"segment of old records":  {minutesOld: []int64{2000, 0}, stored: time.Minute, bytes: 600 << 10, compact: true},
	} {
		cfg, p := storage.DefaultConfig(), tc.state
		cfg.RetentionMs, cfg.Compact, cfg.Delete, cfg.IndexBytesMax = hourMs, tc.compact, !tc.compact, 1200
		cfg.RetentionExact = tc.exact
		p.Log, p.Now, p.TransactionMaxMs = storagetest.Open(t, storagetest.NewMem(t), cfg), now, 15*minuteMs
		for _, age := range tc.minutesOld {
			b, r := record.NewBuilder(), record.Record{Timestamp: now - age*minuteMs, Value: make([]byte, tc.bytes)}
			if !tc.keyless {
				r.Key = []byte("k")
			}
			if tc.transactional {
				b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Attributes = 7, 0, 0, record.AttrTransactional
			}
			b.Add(r)
			batch, err := b.Batch(nil)
			storagetest.Must(t, err)
			if _, err := p.Log.Append(batch, storage.AppendOptions{}); (err != nil) != (tc.want == RecordsTooLarge) {
				t.Fatalf("%s: %v", name, err)
			}
		}
		if tc.rolled {
			storagetest.Must(t, p.Log.Roll())
		}
		cfg.RetentionExact = tc.exact || tc.laterExact
		p.Log.SetConfig(cfg)
		storagetest.Must(t, p.Log.ExpireRecords(p.Log.EndOffset()))
		p.Bounds = p.Log.Bounds(p.Log.EndOffset)
		p.StoredFor = func(storage.Offset) (least, most time.Duration) { return tc.stored, cmp.Or(tc.stored, math.MaxInt64) }
		got, err := p.Check()
		storagetest.Must(t, err)
		wantKind(t, name, got, tc.want)
		p.Log.Abandon()
	}
}

func TestGroupRule(t *testing.T) {
	for p, want := range map[Position]Kind{
		{Committed: 50, LagMs: 70, RetentionMs: 100, RetentionBytes: -1}:       "",
		{Committed: 50, LagMs: 90, RetentionMs: 100, RetentionBytes: -1}:       GroupNearRetention,
		{Committed: 5, RetentionMs: -1, RetentionBytes: -1}:                    GroupNearRetention,
		{Committed: 15, LogBytes: 1000, RetentionMs: -1, RetentionBytes: 1000}: GroupNearRetention,
		{Committed: 15, LogBytes: 500, RetentionMs: -1, RetentionBytes: 1000}:  "",
		{Committed: 110}: "",
	} {
		p.LogStart, p.LogEnd = 10, 110
		wantKind(t, p, p.Check(), want)
	}
}

func TestDiskRule(t *testing.T) {
	for s, want := range map[logdir.DiskState]Kind{
		{DiskActivity: vfs.DiskActivity{Speed: vfs.Stalled}}:                         DiskUnavailable,
		{DiskActivity: vfs.DiskActivity{Refused: &vfs.Refusal{Err: syscall.EDQUOT}}}: DiskUnavailable,
		{DiskActivity: vfs.DiskActivity{Speed: vfs.Slow}}:                            DiskSlow,
		{DiskActivity: vfs.DiskActivity{Speed: vfs.Delayed}}:                         "",

		{}: "", {Full: true}: DiskUnavailable, {Filling: true, FullIn: time.Hour}: DiskFilling, {Filling: true, FullIn: 99 * time.Hour}: "",
	} {
		wantKind(t, s, Disk{DiskState: s}.Check(), want)
	}
}

func TestDescriptorRule(t *testing.T) {
	for connections, want := range map[int]Kind{0: "", vfs.ProcessBudget().Connections: Descriptors} {
		wantKind(t, connections, OpenFiles(1, vfs.CheckDescriptors(connections)), want)
	}
}

func TestMerge(t *testing.T) {
	got := Merge([]Finding{{Topic: "b"}, {Topic: "a"}, {Topic: "b"}, {}, {}})
	if len(got) != 4 || !strings.Contains(got[3].Text, "2 partitions") {
		t.Errorf("%+v", got)
	}
}

func TestSlowChecksHoldUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Cache
		defer c.Close()
		runs := 0
		slow := func() []Finding {
			time.Sleep(10 * time.Second)
			runs++
			return make([]Finding, runs)
		}
		for i, step := range []struct {
			after, wait time.Duration
			run         int
		}{{0, longWait, 0}, {0, longWait, 0}, {10 * time.Second, 0, 1}, {reuseMax, briefWait, 1}, {20 * time.Second, 0, 2}} {
			time.Sleep(step.after)
			began := time.Now()
			if got, ok := c.Get(false, slow); len(got) != step.run || ok != (step.run > 0) || time.Since(began) != step.wait {
				t.Errorf("step %d: run %d, %v after %v", i, len(got), ok, time.Since(began))
			}
		}
	})
}

func TestRemoteStorageAdvice(t *testing.T) {
	cfg := storage.DefaultConfig()
	cfg.Tiered, cfg.IndexBytesMax = true, 1200
	p := Partition{Log: storagetest.Open(t, storagetest.NewMem(t), cfg), Now: time.Now().UnixMilli()}
	defer p.Log.Abandon()
	for _, damaged := range []bool{false, true} {
		remotelog.Of(p.Log).NoteFailure(errors.New("failed"), damaged)
		if got, err := p.Check(); err != nil || len(got) != 1 || strings.Contains(got[0].Fix, "kafka-delete-records") != damaged {
			t.Errorf("damaged %v: %+v, %v", damaged, got, err)
		}
	}
}
