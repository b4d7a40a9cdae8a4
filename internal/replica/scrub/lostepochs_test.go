package scrub

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// logOfEpochs returns a log with one closed segment for each list of leader epochs, and one offset for each epoch in it.
func logOfEpochs(t *testing.T, segments ...[]storage.Epoch) (*storage.Log, storage.LogOptions) {
	o := storagetest.Options(storagetest.NewMem(t), storagetest.Config())
	l := must.Get(storage.OpenLog(o))
	t.Cleanup(l.Abandon)
	for _, epochs := range segments {
		for _, epoch := range epochs {
			b := storagetest.Records(1, 0)
			b.SetBaseOffset(l.EndOffset())
			b.SetLeaderEpoch(epoch)
			must.Get(l.AppendAsFollower(b))
		}
		storagetest.Must(t, l.Roll())
	}
	return l, o
}

// reopenWithoutEpochs closes a log, and opens it without its leader epoch checkpoint and the given segments.
func reopenWithoutEpochs(t *testing.T, l *storage.Log, o storage.LogOptions, missing ...storage.Offset) *storage.Log {
	o.Clean, o.RecoveryPoint = true, l.EndOffset()
	storagetest.Must(t, l.Close(), o.FS.Remove(o.Dir+"/"+logfile.LeaderEpochs))
	for _, base := range missing {
		storagetest.Must(t, o.FS.Remove(o.Dir+"/"+logfile.Name(base, logfile.LogSuffix)))
	}
	l = must.Get(storage.OpenLog(o))
	t.Cleanup(l.Abandon)
	return l
}

func wantEpochs(t *testing.T, l *storage.Log, want string) {
	t.Helper()
	if got := fmt.Sprint(l.Epochs()); got != want {
		t.Errorf("the epochs are %s, want %s", got, want)
	}
}

// keeps storage I36
func TestARepairRestoresTheEpochsOfTheFirstSegments(t *testing.T) {
	segments := [][]storage.Epoch{{1, 1}, {1, 4}, {4, 5}}
	leader, _ := logOfEpochs(t, segments...)
	for _, order := range [][]storage.Offset{{0, 2}, {2, 0}} {
		follower, o := logOfEpochs(t, segments...)
		follower = reopenWithoutEpochs(t, follower, o, order...)
		wantEpochs(t, follower, "[{4 4} {5 5}]")
		for _, base := range order {
			storagetest.Must(t, Repair(t.Context(), follower, base, fetchFrom(leader)))
		}
		wantEpochs(t, follower, "[{1 0} {4 3} {5 5}]")
	}
}

// The last remote epoch would otherwise be taken for that of the missing segment.
func TestRemoteEpochsWaitForTheRepairOfTheFirstLocalSegment(t *testing.T) {
	segments := [][]storage.Epoch{{1, 1}, {4, 4}, {4, 5}}
	leader, _ := logOfEpochs(t, segments...)
	follower, o := logOfEpochs(t, segments...)
	remote := follower.Epochs().Below(2)
	storagetest.Must(t, follower.Close())
	o.Config.Tiered, o.Clean, o.RecoveryPoint = true, true, 6
	for _, name := range storagetest.FileNames(o.FS, o.Dir) { // the first segment, and the lists that name it
		if base, _, named := logfile.ParseName(name); !named || base < 2 || base > 6 {
			storagetest.Must(t, o.FS.Remove(o.Dir+"/"+name))
		}
	}
	follower = reopenWithoutEpochs(t, must.Get(storage.OpenLog(o)), o, 2)
	if start, local := follower.StartOffset(), follower.LocalStartOffset(); start != 0 || local != 2 {
		t.Fatalf("the log starts at %d, and on the disk at %d", start, local)
	}
	restore := func(locked storage.Locked) error { return locked.RestoreRemoteEpochs(remote) }

	storagetest.Must(t, follower.WithLock(restore), Repair(t.Context(), follower, 2, fetchFrom(leader)), follower.WithLock(restore))
	wantEpochs(t, follower, "[{1 0} {4 2} {5 5}]")
}

// The damaged batch hides where epoch 4 begins, so the cache calls the intact batch after it corrupt. keeps I12
func TestSalvageKeepsAnEpochThatAnInSyncReplicaConfirms(t *testing.T) {
	segments := [][]storage.Epoch{{1, 1, 4}, {4, 5}}
	leader, _ := logOfEpochs(t, segments...)
	errSilent := errors.New("no answer")
	for want, fetch := range map[error]Fetcher{
		errReplicaDiffers: fetchFrom(leader),
		errSilent: func(ctx context.Context, from storage.Offset) ([]byte, error) {
			if from == 2 {
				return nil, errSilent
			}
			return record.FirstEntry(must.Get(fetchFrom(leader)(ctx, from)))
		},
	} {
		follower, o := logOfEpochs(t, segments...)
		zeroBatches(t, follower, 1, 2)
		follower = reopenWithoutEpochs(t, follower, o)
		wantEpochs(t, follower, "[{1 0} {4 3} {5 4}]")

		err := Salvage(t.Context(), follower, 0, []Source{{Fetch: fetch, InSync: true}}, func(LostRange) error { return errLeaderDecides })
		if !errors.Is(err, want) || follower.Whole() {
			t.Errorf("got %v, want %v; whole: %v", err, want, follower.Whole())
		}
	}
}

// keeps I12
func TestSalvageCorrectsAnEpochThatNoInSyncReplicaConfirms(t *testing.T) {
	const lastByteOfEpoch = 15
	leader, _ := logOfEpochs(t, []storage.Epoch{1, 1})
	lacks := func(context.Context, storage.Offset) ([]byte, error) { return nil, ErrLacks }
	silent := func(context.Context, storage.Offset) ([]byte, error) { return nil, errors.New("no answer") }
	for name, sources := range map[string][]Source{
		"no replica":                   nil,
		"one that has the right epoch": {{Fetch: fetchFrom(leader), InSync: true}},
		"one that lacks the batch":     {{Fetch: lacks, InSync: true}},
		"a silent one outside the ISR": {{Fetch: silent}},
	} {
		l, _ := logOfEpochs(t, []storage.Epoch{1, 1})
		flipBits(t, l.LogSegments()[0], lastByteOfEpoch, 2)
		err := Salvage(t.Context(), l, 0, sources, func(LostRange) error { return errLeaderDecides })
		if err != nil || segmentBytes(t, l) != segmentBytes(t, leader) {
			t.Errorf("%s: the segment is not restored: %v", name, err)
		}
	}
}
