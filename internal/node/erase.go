package node

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
)

// eraseAtStartMax bounds how long a start waits for the erasures that the broker has missed.
const eraseAtStartMax = 30 * time.Second

func (n *Node) eraseRequests(img *metadata.Image) *erasedkeys.Registry {
	return n.dynamic(img).erasures
}

func (n *Node) startEraser() {
	o := erase.Options{
		Image: n.published, Requests: n.eraseRequests, Replicas: n.replicas, Logs: n.logs, Strays: n.strays,
		Log: n.loggers.named(loggerStorage),
	}
	if n.tiered != nil {
		o.Remote = n.tiered
	}
	n.eraser = erase.New(n.running, o)
	n.background.Go(n.eraser.Run)
}

// awaitErasures lets a broker that was away erase before it serves. If that takes long, it goes on in the background.
func (n *Node) awaitErasures(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, eraseAtStartMax)
	defer cancel()
	if n.eraser.AwaitFirstRound(ctx) != nil {
		n.log.Warn("starting before all erase requests are carried out; until they are, reads leave the erased records out")
	}
}

// eraseAPI serves quire erase.
func (n *Node) eraseAPI() wire.API {
	return (&api.Erase{Node: n.apiNode(n.image), Eraser: n.eraser}).API()
}
