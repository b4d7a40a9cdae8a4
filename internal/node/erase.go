package node

import (
	"context"
	"errors"
	"time"

	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/replica/stray"
)

// eraseAtStartMax bounds how long a start waits for the erasures that the broker has missed.
const eraseAtStartMax = 30 * time.Second

func (b *replicaSet) startEraser(strays *stray.Sweeper) *erase.Eraser {
	o := erase.Options{
		Image: b.published, Requests: b.cfg.eraseRequests, Replicas: b.replicas, Logs: b.logs, Strays: strays,
		Log: b.loggers.named(loggerStorage),
	}
	if b.tiered != nil {
		o.Remote = b.tiered
	}
	eraser := erase.New(b.running, o)
	b.background.Go(eraser.Run)
	return eraser
}

// awaitErasures lets a broker that was away erase before it serves. If that takes long, it goes on in the background.
func (b *brokerRole) awaitErasures(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, eraseAtStartMax)
	defer cancel()
	if b.eraser.AwaitFirstRound(ctx) != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		b.log.Warn("starting before all erase requests are carried out; until they are, reads leave the erased records out")
	}
}
