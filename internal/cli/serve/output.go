package serve

import (
	"bytes"
	"fmt"
	"io"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/command"
)

// outputWaitMax is how long the node waits for whoever reads its output.
const outputWaitMax = time.Second

func withImpatientOutput(env command.Env) command.Env {
	env.Stdout, env.Stderr = &impatientWriter{out: env.Stdout}, &impatientWriter{out: env.Stderr}
	return env
}

// An impatientWriter keeps a pipe that nobody reads from stopping the node. It waits for each write, so a crash loses no line. Once a
// write has taken outputWaitMax, it drops the later ones until that has returned, and then says how many.
type impatientWriter struct {
	out io.Writer

	mu      lock.Mutex
	blocked chan error // gets the result of the write that took too long; nil if there is none
	dropped int
}

func (w *impatientWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.blocked != nil {
		select {
		case err := <-w.blocked:
			if w.blocked = nil; err != nil {
				return 0, err
			}
		default:
			w.dropped++
			return len(p), nil
		}
	}
	text := bytes.Clone(p)
	if w.dropped > 0 {
		text = fmt.Appendf(nil, "quire: %d messages were dropped, because nothing read this output\n%s", w.dropped, p)
		w.dropped = 0
	}
	done := make(chan error, 1)
	go func() {
		_, err := w.out.Write(text)
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil {
			return 0, err
		}
	case <-time.After(outputWaitMax):
		w.blocked = done
	}
	return len(p), nil
}
