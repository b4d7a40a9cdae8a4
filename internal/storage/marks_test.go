package storage

import (
	"errors"
	"io/fs"
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
)

var replicaMarks = []mark{lossMark, fsyncMark, cacheMark, doubtMark, tornMark}

func openForMarks(t *testing.T, fsys vfs.FS, dir string) *Log {
	o := testOptions(fsys, testConfig())
	o.Dir = dir
	l := must.Get(OpenLog(o))
	t.Cleanup(l.Abandon)
	return l
}

func wantMarks(t *testing.T, l *Log, want []mark) {
	t.Helper()
	for m := range markCount {
		if has := l.trust.has(m); has != slices.Contains(want, m) {
			t.Errorf("the log has %s: %v", markRules[m].file, has)
		}
	}
}

func markFiles(l *Log) (names []string) {
	for _, e := range must.Get(l.dir.FS.ReadDir(l.Dir())) {
		if _, isMark := markOfFile(e.Name()); isMark {
			names = append(names, e.Name())
		}
	}
	return names
}

func moveLog(t *testing.T, l *Log, dir string) {
	r := must.Get(l.BeginRewrite(t.Context()))
	defer r.End()
	copyFiles := func(View) error {
		err := l.dir.FS.MkdirAll(dir, 0o755)
		for _, name := range must.Get(r.Files()) {
			err = errors.Join(err, vfs.WriteFile(l.dir.FS, dir+"/"+name, must.Get(vfs.ReadFile(l.dir.FS, l.dir.Path(name)))))
		}
		return err
	}
	must.Succeed(t, r.Relocate(Relocation{Dir: dir, Prepare: copyFiles, Commit: func() error { return nil }}))
}

func TestWhatMarksSurvive(t *testing.T) {
	for event, want := range map[string][]mark{
		"a kill":         replicaMarks,
		"a power cut":    {lossMark, fsyncMark, doubtMark, tornMark},
		"a failed write": {lossMark, fsyncMark, doubtMark, tornMark},
		"a move":         {lossMark, doubtMark, tornMark},
		"a loss":         {lossMark, doubtMark, tornMark},
	} {
		t.Run(event, func(t *testing.T) {
			mem := newMem(t)
			l := openForMarks(t, mem, "/data/orders-3")
			for _, m := range replicaMarks {
				must.Succeed(t, l.trust.set(m, true))
			}
			switch event {
			case "a power cut":
				mem = mem.Synced()
			case "a failed write":
				l.Fail(errors.New("input/output error"))
			case "a move":
				moveLog(t, l, "/other/orders-3")
				wantMarks(t, l, want)
			case "a loss":
				must.Succeed(t, l.SetLossMark(true))
				wantMarks(t, l, want)
			}
			l.Abandon()
			l = openForMarks(t, mem, l.Dir())
			wantMarks(t, l, want)
			if files := markFiles(l); len(files) != len(want) {
				t.Errorf("the directory has %v, want %d marks", files, len(want))
			}
		})
	}
}

func TestMarksHaveTheFilesOf070(t *testing.T) {
	mem := newMem(t)
	l := openForMarks(t, mem, "/data/orders-3")
	released := map[mark]string{
		lossMark:    ".quire-lost-records",
		fsyncMark:   "09223372036854775807.fsynced.cleaned",
		cacheMark:   "09223372036854775807.cached-" + must.Get(mem.CacheID(l.Dir())) + ".cleaned",
		doubtMark:   "09223372036854775807.doubt.cleaned",
		tornMark:    "09223372036854775807.torn.cleaned",
		failureMark: ".quire-failed",
	}
	for m := range markCount {
		must.Succeed(t, l.trust.set(m, true))
		if files := markFiles(l); !slices.Equal(files, []string{released[m]}) {
			t.Errorf("the directory has %v, want %s", files, released[m])
		}
		must.Succeed(t, l.trust.set(m, false))
	}
	l.Abandon()
	for _, m := range replicaMarks {
		must.Get(logfile.Touch(mem, l.dir.Path(released[m])))
	}
	wantMarks(t, openForMarks(t, mem, l.Dir()), replicaMarks)
}

// After a downgrade, 0.7.0 would take the mark for proof that a power cut has cost the log nothing.
func TestTheIdleMarkOf070IsDurablyGoneBeforeAWrite(t *testing.T) {
	for _, clean := range []bool{true, false} {
		mem := newMem(t)
		o := testOptions(mem, testConfig())
		l := must.Get(OpenLog(o))
		must.Get(l.Append(batch(3, 1), AppendOptions{}))
		idleMark := l.dir.Path("09223372036854775807.idle.cleaned")
		must.Succeed(t, l.MarkCached(), l.Close(), errOf(logfile.Touch(mem, idleMark)), l.dir.Sync())

		o.Clean, o.RecoveryPoint = clean, 3
		l = must.Get(OpenLog(o))
		if _, err := mem.Synced().Stat(idleMark); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("clean %v: a power cut brings the idle mark back: %v", clean, err)
		}
		if l.EndOffset() != 3 || !l.Whole() {
			t.Errorf("clean %v: the log ends at %d, and is whole: %v", clean, l.EndOffset(), l.Whole())
		}
		wantMarks(t, l, []mark{cacheMark})
		l.Abandon()
	}
}
