package guardtest

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/quire-log/quire/internal/guard"
)

// Output returns the standard error for one process or command whose guards t watches. It copies the output to the other writers.
func Output(t testing.TB, others ...io.Writer) io.Writer {
	return io.MultiWriter(&output{watcher: watcherOf(t)}, io.MultiWriter(others...))
}

type output struct {
	watcher *watcher

	mu      sync.Mutex // guards partial
	partial []byte     // a line whose end has not come yet
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.partial = append(o.partial, p...)
	end := bytes.LastIndexByte(o.partial, '\n') + 1
	o.watcher.observeLog(o.partial[:end])
	o.partial = o.partial[end:]
	return len(p), nil
}

// WatchFiles watches the processes that log to the files of a glob pattern. Call it before they start, and defer read.
func WatchFiles(t testing.TB, pattern string) (read func()) {
	w := watcherOf(t)
	return func() {
		names, err := filepath.Glob(pattern)
		if err != nil {
			t.Error(err)
		}
		for _, name := range names {
			log, err := os.ReadFile(name)
			if err != nil {
				t.Error(err)
			}
			w.observeLog(log)
		}
	}
}

func (w *watcher) observeLog(log []byte) {
	for _, f := range guard.InLog(string(log)) {
		w.observe(f)
	}
}
