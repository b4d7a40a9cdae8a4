package serve

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"

	"github.com/coreos/go-systemd/v22/journal"

	"github.com/quire-log/quire/internal/command"
)

// nodeOutput returns the streams and the log of a node. Lines that go to systemd's journal get their priority: that of their level in the
// log, info on Stdout, and err on Stderr.
func nodeOutput(env command.Env) (command.Env, *slog.Logger) {
	env = withImpatientOutput(env)
	var handler slog.Handler = slog.NewTextHandler(env.Stderr, nil)
	// After an error the stream is not known to be the journal.
	if isJournal, err := journal.StdoutIsJournalStream(); err == nil && isJournal {
		env.Stdout = priorityWriter{env.Stdout, journal.PriInfo}
	}
	if isJournal, err := journal.StderrIsJournalStream(); err == nil && isJournal {
		handler = newPriorityHandler(env.Stderr)
		env.Stderr = priorityWriter{env.Stderr, journal.PriErr}
	}
	return env, slog.New(handler)
}

// lineBytesMax is below journald's default LineMax of 48 KiB, at which it begins another message.
const lineBytesMax = 32 << 10

// A priorityWriter takes whole lines. It puts the priority wherever journald begins a message, so that no text can choose its own.
type priorityWriter struct {
	out      io.Writer
	priority journal.Priority
}

func (w priorityWriter) Write(p []byte) (int, error) {
	var text []byte
	for line := range bytes.FieldsFuncSeq(p, endsMessage) {
		for part := range slices.Chunk(line, lineBytesMax) {
			text = fmt.Appendf(text, "<%d>%s\n", w.priority, part)
		}
	}
	if _, err := w.out.Write(text); err != nil {
		return 0, err
	}
	return len(p), nil
}

func endsMessage(r rune) bool { return r == '\n' || r == 0 }

// A priorityHandler has a handler for each priority, and chooses by the level.
type priorityHandler map[journal.Priority]slog.Handler

func newPriorityHandler(out io.Writer) priorityHandler {
	h := priorityHandler{}
	for _, priority := range []journal.Priority{journal.PriErr, journal.PriWarning, journal.PriInfo, journal.PriDebug} {
		h[priority] = slog.NewTextHandler(priorityWriter{out, priority}, nil)
	}
	return h
}

func priorityOf(level slog.Level) journal.Priority {
	switch {
	case level >= slog.LevelError:
		return journal.PriErr
	case level >= slog.LevelWarn:
		return journal.PriWarning
	case level >= slog.LevelInfo:
		return journal.PriInfo
	}
	return journal.PriDebug
}

func (h priorityHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h[priorityOf(level)].Enabled(ctx, level)
}

func (h priorityHandler) Handle(ctx context.Context, r slog.Record) error {
	return h[priorityOf(r.Level)].Handle(ctx, r)
}

func (h priorityHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return h.derive(func(inner slog.Handler) slog.Handler { return inner.WithAttrs(slices.Clone(attrs)) })
}

func (h priorityHandler) WithGroup(name string) slog.Handler {
	return h.derive(func(inner slog.Handler) slog.Handler { return inner.WithGroup(name) })
}

func (h priorityHandler) derive(change func(slog.Handler) slog.Handler) priorityHandler {
	derived := priorityHandler{}
	for priority, inner := range h {
		derived[priority] = change(inner)
	}
	return derived
}
