package storage

import (
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

// The metadata log opens without a stored start offset, so it takes every segment that a power cut brings back. keeps I41
func TestPowerCutAfterADeletionLeavesNoGapInTheMetadataLog(t *testing.T) {
	const segments = 5 // of two offsets each
	mem := newMem(t)
	o := testOptions(mem, testConfig())
	o.Metadata = true
	l := must.Get(OpenLog(o))
	for range segments {
		must.Succeed(t, l.Roll(), errOf(l.Append(batch(2, 1000), AppendOptions{})), l.Flush())
	}
	l.background.Stop()
	must.Succeed(t, errOf(l.DeleteRecords(2*segments-2)))
	if deleted := must.Get(l.DeleteOldSegments(2 * segments)); deleted != segments-1 {
		t.Fatalf("%d segments were deleted", deleted)
	}
	l.Abandon()
	for seed := range uint64(40) {
		o.FS = mem.AfterCrash(seed)
		after := must.Get(OpenLog(o))
		start, end, left := after.StartOffset(), after.EndOffset(), len(after.list())
		after.Abandon()
		if end != 2*segments || end-start != Offset(2*left) {
			t.Fatalf("seed %d: the log has the offsets %d to %d in %d segments", seed, start, end-1, left)
		}
	}
}
