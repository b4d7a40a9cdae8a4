package lossreport

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/must"
)

// A controller stores what it is sent, unless it is down.
type controller struct {
	down   bool
	stored map[string]metadata.Loss
}

func (c *controller) open(t *testing.T, fsys vfs.FS) *Reporter {
	must.Succeed(t, fsys.MkdirAll("data", 0o755), fsys.SyncDir("."))
	return Open(Options{
		FS: fsys, Dirs: []string{"failed", "data"}, Log: slog.New(slog.DiscardHandler),
		Stored: func(id string) bool { return c.stored[id].Cause != "" },
		Send: func(_ context.Context, losses []metadata.Loss) error {
			if c.down {
				return errors.New("no controller is active")
			}
			for _, l := range losses {
				c.stored[l.ID()] = l
			}
			return nil
		},
	})
}

func gap(partition int32) metadata.Loss {
	return metadata.Loss{Topic: "orders", Partition: partition, From: 5, To: 9, Cause: metadata.LossGap, Certain: true}
}

func TestLossOutlivesACrash(t *testing.T) {
	for seed := range uint64(20) {
		c, mem := &controller{down: true, stored: map[string]metadata.Loss{}}, vfs.NewMem()
		r := c.open(t, mem)
		must.Succeed(t, r.Report(gap(0)), r.Report(gap(0)), r.Report(gap(1)))
		if r.deliver(t.Context()) == nil {
			t.Fatal("a delivery without a controller succeeded")
		}

		c.down, mem = false, mem.AfterCrash(seed)
		r = c.open(t, mem)
		if waiting := r.Waiting(); len(waiting) != 2 {
			t.Fatalf("seed %d: after the crash, %+v wait", seed, waiting)
		}
		must.Succeed(t, r.deliver(t.Context()), r.Report(gap(0)))
		if _, err := mem.Stat("data/" + FileName); len(c.stored) != 2 || len(r.Waiting()) > 0 || !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("seed %d: stored %+v, waiting %+v, file: %v", seed, c.stored, r.Waiting(), err)
		}
	}
}

func TestTornLineHidesNoLaterLoss(t *testing.T) {
	c, mem := &controller{}, vfs.NewMem()
	c.open(t, mem)
	must.Succeed(t, vfs.WriteFile(mem, "data/"+FileName, []byte(`{"topic":"ord`)))
	must.Succeed(t, c.open(t, mem).Report(gap(3)))
	if waiting := c.open(t, mem).Waiting(); len(waiting) != 1 || waiting[0].Partition != 3 {
		t.Errorf("%+v wait", waiting)
	}
}

func TestWaitingLossesAreBounded(t *testing.T) {
	c, mem := &controller{}, vfs.NewMem()
	r := c.open(t, mem)
	for partition := range int32(metadata.LossesMax + 5) {
		must.Succeed(t, r.Report(gap(partition)))
	}
	waiting := c.open(t, mem).Waiting()
	if len(waiting) != metadata.LossesMax+1 || waiting[metadata.LossesMax].Cause != metadata.LossUnlisted {
		t.Errorf("%d losses wait, and the last is %+v", len(waiting), waiting[len(waiting)-1])
	}
}
