package controller

import (
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A DirectLog is a metadata log that commits at once.
type DirectLog interface {
	Image() *metadata.Image
	Commit([]kmeta.Record) error
}

// Unreplicated returns an active controller without a quorum, timers or goroutines, for deterministic tests. It decides
// each request on the caller's goroutine, and fences a broker only if a heartbeat asks for it.
func Unreplicated(o Options, log DirectLog) *Controller {
	c := &Controller{options: o, logger: o.Logger, direct: log}
	c.sessions = sessions{brokers: map[int32]session{}, changed: watch.New(struct{}{})}
	return c
}

func (c *Controller) writeDirect(decide func(draft) ([]kmeta.Record, error)) error {
	img := c.direct.Image()
	recs, err := decide(draft{img, img.Offset() + 1})
	if err != nil || len(recs) == 0 {
		return err
	}
	return c.direct.Commit(recs)
}
