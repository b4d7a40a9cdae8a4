package node

import (
	"context"
	"maps"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/erase/erasure"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
)

// eraseAtStartMax bounds how long a start waits for the erasures that the broker has missed.
const eraseAtStartMax = 30 * time.Second

// erasures are the parsed erase requests of one state of the cluster's default configs.
type erasures struct {
	*erasure.Registry
	configs map[string]string
}

// parseErasures returns last, which may be nil, if the requests have not changed.
func (n *Node) parseErasures(defaults map[string]string, last *erasures) *erasures {
	configs := maps.Clone(defaults)
	maps.DeleteFunc(configs, func(key, _ string) bool { return !strings.HasPrefix(key, metadata.ErasePrefix) })
	if last != nil && maps.Equal(last.configs, configs) {
		return last
	}
	requests, err := erasure.Parse(metadata.ErasePrefix, configs)
	if err != nil {
		n.log.Error("this node cannot read an erase request, and does not carry it out", "error", err)
	}
	return &erasures{erasure.NewRegistry(requests), configs}
}

func (n *Node) eraseRequests(img *metadata.Image) *erasure.Registry {
	return n.dynamic(img).erasures.Registry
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
