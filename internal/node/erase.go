package node

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/erase"
)

// eraseAtStartMax bounds how long a start waits for the erasures that the broker has missed.
const eraseAtStartMax = 30 * time.Second

func (b *brokerRole) startEraser() {
	o := erase.Options{
		Image: b.published, Requests: b.cfg.eraseRequests, Replicas: b.replicas, Logs: b.logs, Strays: b.strays,
		Log: b.loggers.named(loggerStorage),
	}
	if b.tiered != nil {
		o.Remote = b.tiered
	}
	b.eraser = erase.New(b.running, o)
	b.background.Go(b.eraser.Run)
}

// awaitErasures lets a broker that was away erase before it serves. If that takes long, it goes on in the background.
func (b *brokerRole) awaitErasures(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, eraseAtStartMax)
	defer cancel()
	if b.eraser.AwaitFirstRound(ctx) != nil {
		b.log.Warn("starting before all erase requests are carried out; until they are, reads leave the erased records out")
	}
}
