package spool

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestAStreamIsReadAgain(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	for _, text := range []string{"", "short", strings.Repeat("0123456", MemoryBytesMax/3)} {
		var s Spool
		open := must.Get(s.Keep(io.LimitReader(strings.NewReader(text), int64(len(text)))))
		for range 2 {
			if got := must.Get(io.ReadAll(open())); string(got) != text || len(s.memory) > MemoryBytesMax {
				t.Errorf("%d of %d bytes were read, and %d are in memory", len(got), len(text), len(s.memory))
			}
		}
		must.Succeed(t, s.Close())
	}
	if left := must.Get(os.ReadDir(dir)); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
}

func TestAFileIsReadFromItsPositionToItsPresentEnd(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	must.Succeed(t, os.WriteFile(name, []byte("abc"), 0o600))
	f := must.Get(os.Open(name))
	defer f.Close()
	must.Get(f.Seek(1, io.SeekStart))
	open := must.Get(new(Spool).Keep(f))
	must.Succeed(t, os.WriteFile(name, []byte("abcd"), 0o600))
	if got := must.Get(io.ReadAll(open())); string(got) != "bc" {
		t.Errorf("it reads %q", got)
	}
}
