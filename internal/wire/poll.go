package wire

import (
	"errors"
	"os"
	"runtime"

	"github.com/quire-log/quire/internal/base/lock"
)

// A poller lets one goroutine at a time wait until the Go runtime has polled the network.
//
// runtime.Gosched is no substitute. The runtime polls only when no goroutine is runnable, or every 10 ms, so a goroutine that
// yields that way runs again before the connections whose requests have arrived meanwhile.
type poller struct {
	r, w    *os.File   // a pipe
	closing lock.Mutex // Shutdown may be called twice at once
}

// await makes the pipe readable and waits for the runtime to notice.
func (p *poller) await() (err error) {
	if runtime.GOOS == "windows" { // pipes are not polled there
		runtime.Gosched()
		return nil
	}
	if p.r == nil {
		if p.r, p.w, err = os.Pipe(); err != nil {
			return err
		}
	}
	raw, err := p.r.SyscallConn()
	if err != nil {
		return err
	}
	var token [1]byte
	var written int
	waitErr := raw.Read(func(uintptr) (done bool) {
		if written > 0 {
			return true
		}
		written, err = p.w.Write(token[:])
		return err != nil
	})
	if written > 0 {
		_, err = p.r.Read(token[:])
	}
	return errors.Join(waitErr, err)
}

// close releases the pipe. Nobody may be waiting.
func (p *poller) close() error {
	p.closing.Lock()
	defer p.closing.Unlock()
	r, w := p.r, p.w
	if p.r, p.w = nil, nil; r == nil {
		return nil
	}
	return errors.Join(r.Close(), w.Close())
}
