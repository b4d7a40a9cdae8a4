package audit

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/time/rate"
	"gopkg.in/natefinch/lumberjack.v2"

	"github.com/quire-log/quire/internal/security/acl"
)

const (
	eventsPerSecond = 100 // of each rate-limited kind
	eventsBurst     = 1000
	textBytesMax    = 512
	fileMiB         = 100
	oldFiles        = 9
)

// A Log is safe for concurrent use.
type Log struct {
	// IsUser reports whether a name is that of an existing user. It is set before the first login.
	IsUser func(name string) bool

	streaks streaks

	out  slog.Handler
	file io.Closer    // nil if out is the node's log
	node *slog.Logger // also gets the events that cannot be written to the file

	logins, failedLogins, denials, failedChanges, unknownChanges, validations limiter
}

type limiter struct {
	*rate.Limiter
	omitted atomic.Int64
}

// Open returns a Log that appends JSON lines to a file and rotates it, or that writes to the node's log if path is empty.
func Open(path string, node *slog.Logger) (*Log, error) {
	l := &Log{out: node.Handler(), node: node}
	l.streaks.byKey = map[streakKey]*Streak{}
	for _, kind := range []*limiter{&l.logins, &l.failedLogins, &l.denials, &l.failedChanges, &l.unknownChanges, &l.validations} {
		kind.Limiter = rate.NewLimiter(eventsPerSecond, eventsBurst)
	}
	if path == "" {
		return l, nil
	}
	// The rotation would rename a directory or a device.
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	file := &lumberjack.Logger{Filename: path, MaxSize: fileMiB, MaxBackups: oldFiles}
	if _, err := file.Write(nil); err != nil {
		return nil, err
	}
	l.out, l.file = slog.NewJSONHandler(file, nil), file
	return l, nil
}

// Close closes the file.
func (l *Log) Close() error {
	if l == nil || l.file == nil {
		return nil
	}
	return l.file.Close()
}

// write records an event, unless its kind is over the rate. kind may be nil. keeps I3
func (l *Log) write(kind *limiter, event string, host netip.Addr, args ...any) {
	ctx := context.Background()
	if !l.out.Enabled(ctx, slog.LevelInfo) {
		return
	}
	args = append([]any{"event", event, "host", host.String()}, args...)
	if kind != nil {
		if !kind.Allow() {
			kind.omitted.Add(1)
			return
		}
		if n := kind.omitted.Swap(0); n > 0 {
			args = append(args, "omitted", n)
		}
	}
	r := slog.NewRecord(time.Now(), slog.LevelInfo, "audit", 0)
	r.Add(args...)
	if err := l.out.Handle(ctx, r); err != nil {
		l.node.Error("cannot write to the audit log", append(args, "error", err)...)
	}
}

// clip returns a bounded copy of a client's text. The handlers of log/slog escape it. keeps I1
func clip(text string) string {
	if len(text) > textBytesMax {
		return text[:textBytesMax] + "..."
	}
	return strings.Clone(text)
}

// An Attempt is a login, whether or not it succeeds.
type Attempt struct {
	Listener        string
	Host            netip.Addr
	Mechanism, User string
	ClientID        string // empty over HTTP, and in a TLS handshake
}

// Login records a login, or with err its failure.
func (l *Log) Login(a Attempt, err error) {
	if l == nil {
		return
	}
	args := []any{"listener", a.Listener, "mechanism", clip(a.Mechanism), "user", clip(a.User)}
	if err == nil {
		l.write(&l.logins, "login", a.Host, args...)
		return
	}
	l.write(&l.failedLogins, "login-failed", a.Host, append(args, "reason", clip(err.Error()))...)
	if a.User != "" || a.ClientID != "" { // a port scan or a health check has neither
		l.noteFailedLogin(a, err)
	}
}

// Denied records a refused operation.
func (l *Log) Denied(d acl.Denial) {
	if l == nil {
		return
	}
	l.write(&l.denials, "denied", d.Host, "principal", clip(d.Principal.String()), "clientId", clip(d.ClientID),
		"operation", d.Operation.String(), "resourceType", d.Resource.String(), "resource", clip(d.Name),
		"reason", clip(d.Decision.Reason()))
	l.noteDenial(d)
}

// Writes reports whether events go anywhere.
func (l *Log) Writes() bool { return l != nil && l.out != slog.DiscardHandler }

// Change records an administrative request and its outcome.
func (l *Log) Change(s acl.Session, req kmsg.Request, resp kmsg.Response) {
	if l == nil {
		return
	}
	outcome := summarizeResponse(resp)
	event, kind := "change", (*limiter)(nil)
	switch {
	case outcome.changed > 0 && validatesOnly(req):
		event, kind = "change-validated", &l.validations
	case outcome.changed > 0:
	case outcome.timedOut > 0: // the controller may have committed it
		event, kind = "change-unknown", &l.unknownChanges
	default:
		event, kind = "change-failed", &l.failedChanges
	}
	request, result := summarizeRequest(req, outcome.changed).String(), outcome.String()
	if kind != nil { // these need no permission, and long lines would rotate the changes out of the log
		request, result = clip(request), clip(result)
	}
	l.write(kind, event, s.Host, "principal", clip(s.Principal.String()), "clientId", clip(s.ClientID),
		"api", kmsg.NameForKey(req.Key()), "request", request, "result", result)
}
