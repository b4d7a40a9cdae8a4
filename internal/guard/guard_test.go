package guard

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
)

func TestEachNodeCountsItsOwnFiringsWithoutLogOutput(t *testing.T) {
	first, second := NewCounter(nil), NewCounter(nil)
	Fence.Warn(first.Logger(slog.DiscardHandler).With("node", 1), "fenced")
	if first.Count(Fence) != 1 || first.Count(Unfit) != 0 || second.Count(Fence) != 0 {
		t.Errorf("counts are %d, %d and %d, want 1, 0 and 0", first.Count(Fence), first.Count(Unfit), second.Count(Fence))
	}
}

func TestInLogReadsBothFormats(t *testing.T) {
	var out strings.Builder
	for _, h := range []slog.Handler{slog.NewTextHandler(&out, nil), slog.NewJSONHandler(&out, nil)} {
		out.Reset()
		log := slog.New(h)
		log.Warn("closed a connection", "client.id", "x guard=fence")
		log.Warn("closed a connection", "client.id", `,"guard":"fence`)
		for _, d := range List {
			d.Guard.Info(log, "acted", "broker", 2)
		}
		found := InLog(out.String())
		if len(found) != len(List) {
			t.Fatalf("found %d firings, want %d:\n%s", len(found), len(List), &out)
		}
		for i, f := range found {
			if f.Guard != List[i].Guard {
				t.Errorf("found %s in %s", f.Guard, f.Line)
			}
		}
	}
}

func TestRateLimitDropsLinesButNoCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		c := NewCounter(nil)
		log := c.Logger(slog.NewTextHandler(&out, nil))
		for range 90 {
			ConnectionLimit.WarnSometimes(log, "busy")
			time.Sleep(time.Second)
		}
		SlowClient.WarnSometimes(log, "slow")
		if c.Count(ConnectionLimit) != 90 || len(InLog(out.String())) != 3 {
			t.Errorf("counted %d, want 90 and three lines:\n%s", c.Count(ConnectionLimit), &out)
		}
	})
}

func TestOnlyRefusalsOfTheBudgetAreMemoryRefusals(t *testing.T) {
	c := NewCounter(nil)
	log := c.Logger(slog.DiscardHandler)
	left, cancel := context.WithCancel(t.Context())
	cancel()
	NoteMemoryRefusal(left, log, memory.ErrBusy)
	for _, err := range []error{nil, io.EOF, memory.ErrBusy, memory.ErrTooLarge} {
		NoteMemoryRefusal(t.Context(), log, err)
	}
	if got := c.Count(MemoryRefusal); got != 2 {
		t.Errorf("counted %d, want 2", got)
	}
}
