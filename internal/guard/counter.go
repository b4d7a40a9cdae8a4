package guard

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// A Counter counts the firings of one node. It is safe for concurrent use.
type Counter struct {
	tallies  map[Guard]*tally // never changes
	observer Observer
}

type tally struct {
	count atomic.Int64
	lines *rate.Limiter // of LogSometimes
}

// NewCounter returns a Counter that also passes each firing to observer, which may be nil.
func NewCounter(observer Observer) *Counter {
	c := &Counter{tallies: map[Guard]*tally{}, observer: observer}
	for _, d := range List {
		c.tallies[d.Guard] = &tally{lines: rate.NewLimiter(rate.Every(time.Minute), 1)}
	}
	return c
}

// Count returns how often a guard has fired.
func (c *Counter) Count(g Guard) int64 { return c.tallies[g].count.Load() }

func (c *Counter) add(g Guard, message string, args []any) {
	c.tallies[g].count.Add(1)
	if c.observer != nil {
		c.observer(Firing{g, fmt.Sprintf("%s %v", message, args)})
	}
}

// Logger returns a logger that writes to h. The guards that fire through it, or through a logger derived from it, count in c. keeps I2
func (c *Counter) Logger(h slog.Handler) *slog.Logger { return slog.New(handler{h, c}) }

// A handler carries a Counter.
type handler struct {
	slog.Handler
	counter *Counter
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(attrs), h.counter}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.counter}
}

// counterOf returns nil for a logger that belongs to no node.
func counterOf(log *slog.Logger) *Counter {
	if log != nil {
		if h, ok := log.Handler().(handler); ok {
			return h.counter
		}
	}
	return nil
}
