package wire

import (
	"log/slog"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/guard"
)

// faultsPerSecond bounds the log lines that clients can cause.
const faultsPerSecond = 10

// A faultLog logs client errors, up to faultsPerSecond.
type faultLog struct {
	log *slog.Logger // nil: nothing is logged

	// mu guards the fields below.
	mu      lock.Mutex
	second  time.Time // when the count began
	count   int
	dropped int
}

func (f *faultLog) report(message string, args ...any) {
	if f.log == nil || !f.allow(&args) {
		return
	}
	f.log.Warn(message, args...)
}

// fire is report for the action of a guard, which other faults must not crowd out of the log.
func (f *faultLog) fire(g guard.Guard, message string, args ...any) {
	if f.allow(&args) {
		g.Warn(f.log, message, args...)
	} else {
		g.WarnSometimes(f.log, message, args...)
	}
}

func (f *faultLog) allow(args *[]any) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := time.Now(); now.Sub(f.second) >= time.Second {
		if f.dropped > 0 {
			*args = append(*args, "lines left out before", f.dropped)
		}
		f.second, f.count, f.dropped = now, 0, 0
	}
	if f.count++; f.count > faultsPerSecond {
		f.dropped++
		return false
	}
	return true
}

// looksLike recognizes other protocols by the four bytes in place of the frame size.
func looksLike(b []byte) string {
	switch string(b) {
	case "GET ", "POST", "HEAD", "PUT ", "DELE", "OPTI", "PATC", "CONN", "TRAC":
		return "HTTP (this port serves the Kafka protocol)"
	case "PRI ":
		return "HTTP/2 (this port serves the Kafka protocol)"
	case "SSH-":
		return "SSH (this port serves the Kafka protocol)"
	}
	if b[0] == 0x16 && b[1] == 3 { // a TLS record of type handshake
		return "TLS (this listener is plaintext)"
	}
	return ""
}
