package tables_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/tables"
	"github.com/quire-log/quire/internal/tables/iceberg"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

func TestADayOfCommitsLeavesTensOfFiles(t *testing.T) {
	golden.SkipIfShort(t)
	golden.LeaveToCI(t)
	t.Parallel()
	w, b := newWorld(t, startCluster(t), "t"), newBucket()
	var lists []string // of each minute
	filesMax := 0
	for minute := range 24 * 60 {
		w.produce(slices.Repeat([]string{"key"}, 1+minute%7)...)
		w.catchUp(b)
		lists = append(lists, must.Get(b.current("t")))
		filesMax = max(filesMax, len(must.Get(b.files(lists[minute]))))
		if _, err := b.files(lists[max(minute-60, 0)]); err != nil { // it was replaced 59 minutes ago
			t.Fatalf("a query of an hour fails in minute %d: %v", minute, err)
		}
		w.wait(time.Minute)
	}
	w.checkComplete(b)
	busy := len(b.objects)
	w.wait(iceberg.Grace)
	w.catchUp(b)
	t.Logf("at most %d data files; %d objects at the end, and %d an hour later", filesMax, busy, len(b.objects))
	if filesMax > 40 || len(b.objects) > 50 {
		t.Error("these are too many")
	}
}

// keeps I5
func TestARowStaysForKeepAndLittleLonger(t *testing.T) {
	t.Parallel()
	w, b := newWorld(t, startCluster(t), "t"), newBucket()
	const hours = 100
	w.keep = hours * time.Hour
	for hour := range 2 * hours {
		w.produce(fmt.Sprint(hour))
		w.catchUp(b)
		rows := must.Get(b.rows(must.Get(b.current("t"))))
		for _, r := range w.committed[max(hour-hours+1, 0):] {
			if !slices.Contains(rows, r.String()) {
				t.Fatalf("in hour %d, the row %s is gone", hour, r)
			}
		}
		if len(rows) > hours*11/10 {
			t.Fatalf("in hour %d, there are %d rows", hour, len(rows))
		}
		w.wait(time.Hour)
	}
	if problems := w.problemsOf(b); len(problems) > 0 {
		t.Error(problems)
	}
	w.wait(w.keep)
	w.catchUp(b)
	w.erase("150") // its row has just expired, and an old snapshot still has it
	w.catchUp(b)
	for key := range b.objects {
		if strings.HasSuffix(key, ".parquet") {
			t.Errorf("%s is left", key)
		}
	}
}

func TestAShorterKeepAsksBeforeItRemovesRows(t *testing.T) {
	t.Parallel()
	w, b := newWorld(t, startCluster(t), "t"), newBucket()
	w.produce("ann", "bob")
	w.catchUp(b)
	w.wait(time.Hour)
	w.keep = 2 * time.Hour
	w.catchUp(b)
	w.keep = 30 * time.Minute
	if err := w.run(t.Context(), connection{bucket: b}); fmt.Sprint(err) != "With --keep 30m, remove 2 rows of table t now?" {
		t.Error("the question is", err)
	}
	w.checkComplete(b)
}

func TestAnErasureOfNoRowBreaksNoQuery(t *testing.T) {
	t.Parallel()
	w, b := newWorld(t, startCluster(t), "t"), newBucket()
	w.produce("ann")
	w.catchUp(b)
	running := must.Get(b.current("t"))
	w.produce("bob")
	w.catchUp(b)
	w.erase("cid")
	w.catchUp(b)
	if rows, err := b.rows(running); err != nil || len(rows) != 1 {
		t.Errorf("the query has %q: %v", rows, err)
	}
}

func TestATableNotesThatItMayHaveMissedATombstone(t *testing.T) {
	t.Parallel()
	w, b := newWorld(t, startCluster(t), "t"), newBucket()
	w.command("topic config t cleanup.policy=compact delete.retention.ms=1h --yes")
	missed := func() time.Time {
		w.catchUp(b)
		return must.Get(tables.Read(t.Context(), connection{bucket: b}, "t")).Status().TombstonesMissed
	}
	w.catchUp(b)
	w.produce("ann", "bob")
	w.erase("ann") // leaves a hole, as compaction would
	soon := missed()
	w.wait(2 * time.Hour)
	w.produce("cid", "dan")
	whole := missed()
	w.wait(2 * time.Hour)
	w.produce("eve", "fay")
	w.erase("eve")
	if late := missed(); !soon.IsZero() || !whole.IsZero() || w.now().Sub(late).Round(time.Hour) != 2*time.Hour {
		t.Errorf("after a short pause it is %v, without a hole %v, and with both %v", soon, whole, late)
	}
}

func TestAStoreWithoutConditionalWritesIsRefused(t *testing.T) {
	t.Parallel()
	w, b := newWorld(t, startCluster(t), "t"), newBucket()
	b.ignoresConditions = true
	if err := w.run(t.Context(), connection{bucket: b}); err == nil || b.newestVersion("t") > 0 {
		t.Errorf("the error is %v, and the store has %q", err, slices.Collect(maps.Keys(b.objects)))
	}
}

func TestVerifyFindsWhatIsWrong(t *testing.T) {
	t.Parallel()
	w, b := newWorld(t, startCluster(t), "t"), newBucket()
	for _, key := range []string{"ann", "bob"} {
		w.produce(key, key, key)
		w.catchUp(b)
	}
	table := must.Get(iceberg.Load(t.Context(), connection{bucket: b}, "t"))
	first, second := table.Files()[0], table.Files()[1]
	content, twin := b.objects["t/"+first.Key], first // it takes the place of the second
	twin.Order = second.Order
	must.Succeed(t, table.Upload(t.Context(), &twin, bytes.NewReader(content), objectstore.Checksum(0, content)))
	must.Succeed(t, table.Commit(t.Context(), iceberg.Change{
		State: table.State(), Schemas: table.Schemas(), Added: []iceberg.File{twin}, Removed: []iceberg.File{second},
	}))
	b.objects["t/metadata/version-hint.text"] = []byte("1")
	w.erase("cid")
	problems := strings.Join(w.problemsOf(b), "\n")
	for _, want := range []string{"0 of partition 2 is there twice", "1 of partition 2 has no row", "last commit", "1 erase request"} {
		if !strings.Contains(problems, want) {
			t.Errorf("%q is missing in:\n%s", want, problems)
		}
	}
}
