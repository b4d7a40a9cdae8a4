package api

import (
	"context"
	"encoding/json"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/routeacl"
	"github.com/quire-log/quire/internal/wire"
)

// eraseTimeout is below the client's timeout, so that it gets the cause.
const eraseTimeout = 20 * time.Second

// Erase handles private.EraseKey, which changes nothing but removing stray directories.
// A request to erase is a change of configs; see controller/erase.go.
type Erase struct {
	*Node
	Eraser         *erase.Eraser
	CheckTombstone erase.TombstoneCheck
}

// API returns the row of the private API.
func (h *Erase) API() wire.API { return h.privateAPI(private.EraseKey, h.handle) }

func (h *Erase) handle(ctx context.Context, req *wire.Request) wire.Response {
	ctx, cancel := context.WithTimeout(ctx, eraseTimeout)
	defer cancel()
	req.Waits()
	allowed := func(topic string) bool {
		return routeacl.Needs(private.EraseKey, routeacl.Any).Check(req.Session(), routeacl.Subject{Topic: topic}) == nil
	}
	var q erase.Query
	var a erase.Answer
	err := json.Unmarshal(req.Body, &q)
	if err != nil {
		a.Code, a.Message = kerr.InvalidRequest.Code, err.Error()
	} else if a, err = h.Eraser.Answer(ctx, q, allowed, h.CheckTombstone); err != nil {
		a.Code, _ = errorCode(err)
		a.Message = err.Error()
	}
	body, err := json.Marshal(a)
	if err != nil {
		return wire.Close(err)
	}
	return wire.Reply(&private.Message{APIKey: private.EraseKey, Body: body})
}
