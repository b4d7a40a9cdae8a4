package guard

import (
	"context"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
)

// A Firing is one action of a guard.
type Firing struct {
	Guard Guard
	Line  string // what the node said, for people
}

// An Observer is called for each firing, from any goroutine and possibly under locks.
type Observer func(Firing)

type observerKey struct{}

// WithObserver returns a context for the start of a node, which then calls o for as long as it runs.
func WithObserver(ctx context.Context, o Observer) context.Context {
	return context.WithValue(ctx, observerKey{}, o)
}

// ObserverOf returns the observer of a context, or nil.
func ObserverOf(ctx context.Context) Observer {
	if o, ok := ctx.Value(observerKey{}).(Observer); ok {
		return o
	}
	return nil
}

// lastAttribute matches only at the end of a line, so that a quoted value cannot pass for the attribute.
var lastAttribute = lazy.Regexp(`(?: guard=([a-z-]+)|,"guard":"([a-z-]+)"})$`)

// InLog returns the firings in a node's log, in their order. The log has slog's text or JSON format.
func InLog(log string) (firings []Firing) {
	for line := range strings.Lines(log) {
		if !strings.Contains(line, attribute) {
			continue
		}
		line = strings.TrimSpace(line)
		if m := lastAttribute().FindStringSubmatch(line); m != nil {
			firings = append(firings, Firing{Guard(m[1] + m[2]), line})
		}
	}
	return firings
}
