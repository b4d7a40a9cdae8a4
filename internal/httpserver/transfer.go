package httpserver

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/guard"
)

// writeStepBytes is how much of a response counts as progress.
const writeStepBytes = 32 << 10

// A transfer reads a body or writes a response. Each step renews the server's timeout, so only a client that stalls is cut off.
type transfer struct {
	http.ResponseWriter
	body    io.Reader
	control *http.ResponseController
	moved   atomic.Bool // since the watcher last looked
}

func (t *transfer) Read(p []byte) (int, error) {
	if err := t.step(t.control.SetReadDeadline, readTimeout); err != nil {
		return 0, err
	}
	return t.body.Read(p)
}

func (t *transfer) Write(p []byte) (written int, _ error) {
	for part := range slices.Chunk(p, writeStepBytes) {
		if err := t.step(t.control.SetWriteDeadline, writeTimeout); err != nil {
			return written, err
		}
		n, err := t.ResponseWriter.Write(part)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

func (t *transfer) step(setDeadline func(time.Time) error, timeout time.Duration) error {
	t.moved.Store(true)
	if err := setDeadline(time.Now().Add(timeout)); !errors.Is(err, http.ErrNotSupported) { // a call within the process has none
		return err
	}
	return nil
}

// interruptIfStalled ends a transfer that makes no progress for memory.Patience while others lack its pool.
func (t *transfer) interruptIfStalled(pool *memory.Pool, setDeadline func(time.Time) error, log *slog.Logger) (stop func()) {
	running, cancel := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for movedAt := time.Now(); timing.Sleep(running, time.Second); {
			if t.moved.Swap(false) {
				movedAt = time.Now()
			} else if time.Since(movedAt) >= memory.Patience && pool.Scarce() && setDeadline(time.Now()) == nil {
				guard.SlowClient.WarnSometimes(log, "interrupted a stalled HTTP client while others lacked memory")
				return
			}
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}
