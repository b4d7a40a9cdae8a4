package guard

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/quire-log/quire/internal/base/memory"
)

// attribute is the key that names the guard in a log line.
const attribute = "guard"

// Log fires the guard: it counts one action for the node that owns log, and logs the line. log may be nil.
func (g Guard) Log(log *slog.Logger, level slog.Level, message string, args ...any) {
	if c := counterOf(log); c != nil {
		c.add(g, message, args)
	}
	g.write(log, level, message, args)
}

// LogSometimes is Log for a guard that can fire for each request. A node logs such a line once a minute, and counts all.
func (g Guard) LogSometimes(log *slog.Logger, level slog.Level, message string, args ...any) {
	if c := counterOf(log); c != nil {
		c.add(g, message, args)
		if !c.tallies[g].lines.Allow() {
			return
		}
	}
	g.write(log, level, message, args)
}

func (g Guard) write(log *slog.Logger, level slog.Level, message string, args []any) {
	if log != nil {
		log.Log(context.Background(), level, message, append(slices.Clip(args), attribute, string(g))...)
	}
}

// Info is Log at that level.
func (g Guard) Info(log *slog.Logger, message string, args ...any) {
	g.Log(log, slog.LevelInfo, message, args...)
}

// Warn is Log at that level.
func (g Guard) Warn(log *slog.Logger, message string, args ...any) {
	g.Log(log, slog.LevelWarn, message, args...)
}

// Error is Log at that level.
func (g Guard) Error(log *slog.Logger, message string, args ...any) {
	g.Log(log, slog.LevelError, message, args...)
}

// WarnSometimes is LogSometimes at that level.
func (g Guard) WarnSometimes(log *slog.Logger, message string, args ...any) {
	g.LogSometimes(log, slog.LevelWarn, message, args...)
}

// NoteMemoryRefusal fires MemoryRefusal if err is a refusal of the memory budget. A request whose ctx was canceled was not refused:
// its client has left. The budget cannot fire the guard itself, because the nodes of a process share it.
func NoteMemoryRefusal(ctx context.Context, log *slog.Logger, err error) {
	refused := errors.Is(err, memory.ErrBusy) || errors.Is(err, memory.ErrTooLarge)
	if refused && !errors.Is(ctx.Err(), context.Canceled) {
		MemoryRefusal.WarnSometimes(log, "refused a request for lack of memory", "error", err)
	}
}
