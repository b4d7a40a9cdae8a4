package kafka07

import (
	"io"
	"sync"
)

// A sharedWriter is a writer for several goroutines. It discards writes after close, because a client does not wait for all of its
// own.
type sharedWriter struct {
	mu     sync.Mutex // guards the fields below, and is held over writes
	w      io.Writer
	closed bool
}

func (s *sharedWriter) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return len(p), nil
	}
	return s.w.Write(p)
}

func (s *sharedWriter) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}
