package admin

import (
	"context"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
)

// pauseWatch notes when this process stands still. Other nodes cannot see that while it only delays the node's own clients.
type pauseWatch struct {
	mu     lock.Mutex
	pauses []findings.Pause // the oldest first
}

// WatchPauses runs until ctx ends.
func (a *Server) WatchPauses(ctx context.Context) {
	for {
		wait := timing.UntilTick(a.node.ID, findings.PauseMin)
		due := time.Now().Add(wait)
		if !timing.Sleep(ctx, wait) {
			return
		}
		if late := time.Since(due); late >= findings.PauseMin {
			a.checks.pauses.add(findings.Pause{Ended: time.Now(), Length: late})
		}
	}
}

func (w *pauseWatch) add(p findings.Pause) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pauses = append(slices.DeleteFunc(w.pauses, func(old findings.Pause) bool { return !old.IsRecent(p.Ended) }), p)
}

func (w *pauseWatch) list() []findings.Pause {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.pauses)
}
