package cleaner

import (
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

func TestPreviewPredictsTheCleaning(t *testing.T) {
	reasons := map[string]int{}
	for seed := range uint64(3) {
		k := newKeyedLog(t, seed)
		for range 4 {
			k.write(30)
			v, err := viewOf(k.l, k.cleaned, k.l.EndOffset())
			storagetest.Must(t, err)
			now := k.now + 1000 // as clean sets it
			plan, predicted := planClean(now, v), []PreviewRecord{}
			for from := k.l.StartOffset(); from < k.l.EndOffset(); {
				p, err := newPreviewRound(t.Context(), k.l, now).preview(k.l, plan.First, plan.Limit, from, k.l.EndOffset(), 40)
				storagetest.Must(t, err)
				predicted, from = append(predicted, p.Records...), p.Next
			}
			storagetest.Must(t, k.clean(10_000))
			kept := map[Offset]bool{}
			storagetest.EachRecord(t, k.l, func(r *record.Record) { kept[r.Offset] = true })
			for _, r := range predicted {
				if reasons[r.Reason]++; r.Reason != "marker" && r.Drop == kept[r.Offset] {
					t.Fatalf("seed %d: the cleaning contradicts %+v", seed, r)
				}
			}
		}
		k.l.Abandon()
	}
	for _, reason := range []string{"latest", "superseded", "tombstone", "aborted", "uncleanable"} {
		if reasons[reason] == 0 {
			t.Errorf("no record was %s: %v", reason, reasons)
		}
	}
}
