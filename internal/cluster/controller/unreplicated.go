package controller

import (
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// Contacts is what an election knows of the brokers' processes, beyond the metadata.
type Contacts interface {
	Contact(*metadata.Broker) liveness.Contact
	Quiet(*metadata.Broker) bool
}

func (c *Controller) contacts() Contacts {
	if c.direct != nil {
		return c.direct
	}
	return c.options.Liveness
}

// A DirectLog is a metadata log that commits at once. It also stands in for the brokers' pings.
type DirectLog interface {
	Contacts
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
