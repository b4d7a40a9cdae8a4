package storage

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
)

// Java's producer retries the batches that waited at earlier leaders after it has sent many to the current one.
func TestTheWindowsOfEarlierLeadersSurviveARestart(t *testing.T) {
	for _, clean := range []bool{true, false} {
		o := testOptions(vfs.NewMem(), testConfig())
		l := must.Get(OpenLog(o))
		const perEpoch = 7
		for sequence := range int32(3 * perEpoch) {
			must.Get(l.Append(txnBatch(t, 7, 0, sequence), AppendOptions{LeaderEpoch: Epoch(sequence / perEpoch)}))
		}
		if o.Clean = clean; clean {
			must.Succeed(t, l.Close())
		} else {
			l.Abandon()
		}
		l = must.Get(OpenLog(o))
		for sequence := range int32(3 * perEpoch) {
			a, err := l.Append(txnBatch(t, 7, 0, sequence), AppendOptions{LeaderEpoch: 3})
			known := err == nil && a.Duplicate && a.BaseOffset == Offset(sequence)
			if want := sequence%perEpoch >= perEpoch-5; known != want || (!known && err == nil) {
				t.Errorf("clean=%v: the retry of sequence %d gives %+v, %v", clean, sequence, a, err)
			}
		}
		must.Succeed(t, l.Close())
	}
}

// A node that goes back to 0.8.0 reads only version 1 of the .window file, with up to five batches for each producer.
func TestTheWindowFileIsThatOfTheLastRelease(t *testing.T) {
	fsys := vfs.NewMem()
	o := testOptions(fsys, testConfig())
	l := must.Get(OpenLog(o))
	const batches = 12
	for sequence := range int32(batches) {
		must.Get(l.Append(txnBatch(t, 7, 0, sequence), AppendOptions{LeaderEpoch: Epoch(sequence / 6)}))
	}
	must.Succeed(t, l.Close())
	const header, entry, batch = 10, 11, 24
	content := must.Get(vfs.ReadFile(fsys, o.Dir+"/"+logfile.Name(batches, logfile.WindowSuffix)))
	if content[1] != 1 || len(content) != header+entry+5*batch {
		t.Fatalf("the file is %x", content)
	}

	earlier := o.Dir + "/" + logfile.Name(batches, logfile.EarlierWindowSuffix)
	must.Succeed(t, fsys.Rename(earlier, o.Dir+"/"+logfile.Name(3, logfile.EarlierWindowSuffix))) // 0.8.0 leaves old ones behind
	o.Clean = true
	l = must.Get(OpenLog(o))
	for sequence := range int32(batches) {
		a, err := l.Append(txnBatch(t, 7, 0, sequence), AppendOptions{LeaderEpoch: 2})
		if known := err == nil && a.Duplicate; known != (sequence >= batches-5) {
			t.Errorf("the retry of sequence %d gives %+v, %v", sequence, a, err)
		}
	}
	must.Get(l.Append(txnBatch(t, 7, 0, batches), AppendOptions{LeaderEpoch: 2}))
	must.Succeed(t, l.Close())
	if _, err := fsys.Stat(o.Dir + "/" + logfile.Name(3, logfile.EarlierWindowSuffix)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file without a snapshot: %v", err)
	}
}

// A clean stop forgets no batch of a window; a file that does not fit the log is not believed, and goes.
func TestWindowSurvivesCleanStop(t *testing.T) {
	fsys := vfs.NewMem()
	open := func(clean bool) *Log {
		o := testOptions(fsys, testConfig())
		o.Clean = clean
		l, err := OpenLog(o)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	known := func(l *Log) (n int) {
		for sequence := range int32(7) {
			if a, err := l.Append(txnBatch(t, 7, 0, sequence), AppendOptions{}); err == nil && a.Duplicate {
				n++
			}
		}
		return n
	}
	l := open(false)
	for n := range int32(7) {
		if _, err := l.Append(txnBatch(t, 7, 0, n), AppendOptions{Origin: FromCoordinator}); err != nil {
			t.Fatal(err)
		}
	}
	restart := func(what string, want int) {
		t.Helper()
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l = open(true)
		if got := known(l); got != want {
			t.Errorf("%s: %d batches known, want %d", what, got, want)
		}
	}
	restart("clean stop", 5)
	restart("nobody wrote", 5)
	const later = 1 << 40 // a snapshot has the marker's timestamp in place of the last batch's
	if _, err := l.Append(record.AppendEndTxnMarker(nil, 7, 0, true, 0, later), AppendOptions{Origin: FromCoordinator}); err != nil {
		t.Fatal(err)
	}
	restart("after a marker", 5)
	dir, end := l.Dir(), l.EndOffset()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	name := dir + "/" + logfile.Name(end, logfile.WindowSuffix)
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	elsewhere := vfs.NewMem()
	second := openTest(t, elsewhere, testConfig())
	must.Succeed(t, errOf(second.Append(txnBatch(t, 7, 0, 0), AppendOptions{})), errOf(second.Append(txnBatch(t, 7, 0, 1), AppendOptions{})), second.Close())
	other := []byte(get(t, elsewhere, dir+"/"+logfile.Name(2, logfile.WindowSuffix)))
	if err = f.Truncate(0); err == nil {
		_, err = f.WriteAt(other, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
	l = open(true)
	defer l.Close()
	if got := known(l); got != 1 {
		t.Errorf("of another log: %d batches known, want the snapshot's", got)
	}
	if _, err := fsys.Stat(name); err == nil {
		t.Error("a file that does not count is left")
	}
}

// The power fails at each disk operation of a roll and its flush. A truncation then goes back to the same snapshot.
func TestWindowSurvivesARollAndAPowerCut(t *testing.T) {
	const batches, operationsMax = 5, 50
	for seed := range uint64(4 * operationsMax) {
		fsys := newMem(t)
		l := openTest(t, fsys, testConfig())
		for sequence := range int32(batches) {
			must.Succeed(t, errOf(l.Append(txnBatch(t, 7, 0, sequence), AppendOptions{})))
		}
		must.Succeed(t, l.Flush())
		fsys.CrashAfter(1 + int(seed%operationsMax))
		rolled := errors.Join(l.Roll(), l.syncs.Do(true, l.sync))
		o := testOptions(fsys.AfterCrash(seed), testConfig())
		l.Abandon()
		o.Clean, o.RecoveryPoint = false, batches
		l, err := OpenLog(o)
		must.Succeed(t, err)
		for _, after := range []string{"the power cut", "a truncation"} {
			if a, err := l.Append(txnBatch(t, 7, 0, 0), AppendOptions{}); err != nil || !a.Duplicate {
				t.Fatalf("seed %d, roll error %v: the oldest batch is no duplicate after %s: %v", seed, rolled, after, err)
			}
			must.Succeed(t, errOf(l.Append(txnBatch(t, 7, 0, batches), AppendOptions{})), l.Truncate(batches))
		}
		l.Abandon()
	}
}
