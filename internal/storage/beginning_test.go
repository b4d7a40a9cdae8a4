package storage

import (
	"errors"
	"testing"

	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
)

// A replica that leads passes its log start offset on to the others, so damage must not raise it. keeps I35
func TestLosingTheListAndTheFirstSegmentDoesNotRaiseTheLogStart(t *testing.T) {
	for name, c := range map[string]struct {
		compact    bool
		start      Offset // of the log
		firstBatch Offset
	}{
		"from offset 0":            {},
		"after retention":          {start: 6, firstBatch: 6},
		"copy of a compacted log":  {compact: true, firstBatch: 6},
		"compacted, with no holes": {compact: true},
	} {
		t.Run(name, func(t *testing.T) {
			o := testOptions(newMem(t), testConfig())
			o.Config.Compact = c.compact
			l := must.Get(OpenLog(o))
			must.Succeed(t, l.TruncateFullyAndStartAt(c.start))
			for offset := c.firstBatch; offset < 12; offset += 2 {
				b := batch(2, 1000)
				b.SetBaseOffset(offset)
				b.SetLeaderEpoch(1)
				must.Succeed(t, errors.Join(errOf(l.AppendAsFollower(b)), l.Roll()))
			}
			must.Succeed(t, l.Close())
			must.Succeed(t, errors.Join(o.FS.RemoveAll(o.Dir+"/"+logfile.SegmentList), o.FS.Remove(segmentPath(o, c.start))))

			o.Clean = true
			l = must.Get(OpenLog(o))
			defer l.Abandon()
			if l.Whole() || l.StartOffset() != c.start {
				t.Errorf("whole %v, and the log starts at %d: want a damaged log that starts at %d", l.Whole(), l.StartOffset(), c.start)
			}
		})
	}
}

// Kafka drops a pending write of the leader epochs when it shuts down, so they can begin in a segment that its retention has deleted.
func TestStaleEpochsOfACleanShutdownByKafkaAreNoDamage(t *testing.T) {
	o := testOptions(newMem(t), testConfig())
	must.Succeed(t, fourSegments(t, o).Close())
	must.Succeed(t, errors.Join(o.FS.Remove(o.Dir+"/"+logfile.SegmentList), o.FS.Remove(segmentPath(o, 0))))
	o.Clean, o.Maintained = true, false
	l := must.Get(OpenLog(o))
	defer l.Abandon()
	if !l.Whole() || l.StartOffset() != 6 {
		t.Errorf("whole %v, and the log starts at %d: want a whole log that starts at 6", l.Whole(), l.StartOffset())
	}
}
