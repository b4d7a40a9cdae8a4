package records

import (
	"bytes"
	"errors"
	"io"
	"os"
	"time"

	"github.com/quire-log/quire/internal/base/spool"
	"github.com/quire-log/quire/internal/serde/table"
)

const (
	// A pipe is read ahead of the writing for as long as each pipeInterval brings pipeBytesMin, up to pipeIntervalsMax.
	// That tells `zcat FILE`, which can be checked as a whole, from `tail -f FILE`, which never ends.
	pipeInterval     = time.Second
	pipeBytesMin     = 1 << 20
	pipeIntervalsMax = 10

	pipeChunkBytes = 64 << 10
)

// A pipe is an input that can be read only once, and whose end may never come. It keeps the start, so that this can be read again.
type pipe struct {
	chunks <-chan []byte
	err    error // why chunks is closed
	stop   chan struct{}

	start   spool.Spool
	ended   bool
	follows bool   // Read waits for the rest
	unread  []byte // of a chunk after the start
}

func isRegularFile(r io.Reader) bool {
	f, isFile := r.(*os.File)
	if !isFile {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular() // the reading meets a failure again
}

// newPipe starts a goroutine, which after close ends with its next read.
func newPipe(r io.Reader) *pipe {
	chunks := make(chan []byte)
	p := &pipe{chunks: chunks, stop: make(chan struct{})}
	go func() {
		defer close(chunks)
		for buffer := make([]byte, pipeChunkBytes); p.err == nil; {
			var n int
			n, p.err = r.Read(buffer)
			select {
			case chunks <- bytes.Clone(buffer[:n]):
			case <-p.stop:
				return
			}
		}
	}()
	return p
}

func (p *pipe) close() error {
	close(p.stop)
	return p.start.Close()
}

// readAhead waits for more input, and adds that to the start until the input ends or turns out to be slow.
func (p *pipe) readAhead() error {
	var ticks <-chan time.Time // nil until the first bytes come
	for intervals, recentBytes := 0, 0; ; {
		select {
		case chunk, isOpen := <-p.chunks:
			if p.ended = !isOpen; p.ended && errors.Is(p.err, io.EOF) {
				return nil
			} else if p.ended {
				return p.err
			}
			if _, err := p.start.Write(chunk); err != nil {
				return err
			}
			if recentBytes += len(chunk); ticks == nil {
				ticks = time.Tick(pipeInterval)
			}
		case <-ticks:
			if intervals++; recentBytes < pipeBytesMin || intervals == pipeIntervalsMax {
				return nil
			}
			recentBytes = 0
		}
	}
}

// fromStart reads the start again, and then goes on like Read.
func (p *pipe) fromStart() io.Reader { return io.MultiReader(p.start.Reader(), p) }

// Read reads what follows the start. Until follows is set, it returns table.ErrPaused for that.
func (p *pipe) Read(b []byte) (int, error) {
	if !p.ended && !p.follows {
		return 0, table.ErrPaused
	}
	for len(p.unread) == 0 {
		var isOpen bool
		if p.unread, isOpen = <-p.chunks; !isOpen {
			return 0, p.err
		}
	}
	n := copy(b, p.unread)
	p.unread = p.unread[n:]
	return n, nil
}
